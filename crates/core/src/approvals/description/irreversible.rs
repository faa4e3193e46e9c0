//! Tells approvers what a command does that no later command can undo.
//!
//! An effect is listed if it loses or discloses key material, loses records or backups, removes or restricts something
//! permanently, or shortens the time in which such a loss can be prevented. Replaceable things, such as a token or an
//! empty key ring, are not listed.

use super::NameResolver;
use super::format_values::{counted, duration};
use crate::ids::{InstanceId, KeyId};
use crate::keys::lifecycle::DeletionPolicy;
use crate::keys::model::KeyRecord;
use crate::keys::timers;
use crate::keys::transit::TransitChange;
use crate::limits;
use crate::machine::command::*;
use crate::state::State;

const DATA_LOST: &str = "data encrypted with it can never be decrypted again";
const DATA_OF_SEVERAL_LOST: &str = "data encrypted with them can never be decrypted again";
const NEVER_EXPORTED: &str = "can never be exported, not even to move it to another system";
const KEY_POLICY_STAYS: &str = "An approval policy on a key can never be removed or weakened.";

/// Describes the irreversible effects that `command` would have at `now_ms`, in whole sentences; `None` if it has none.
///
/// The text contains no user input. The match has no wildcard, so a new command does not compile until it is decided here.
pub fn irreversible_effects(
    command: &Command,
    state: &State<'_>,
    now_ms: u64,
    names: &dyn NameResolver,
) -> Option<String> {
    let effects = EffectDescriber { state, now_ms, names };
    let always = |text: &str| Some(text.to_owned());
    match command {
        Command::DeleteKey(command) => effects.delete_key(command),
        Command::ReplaceKey(command) => effects.replace_key(command),
        Command::LockKeyExport(LockKeyExport { key }) => {
            (!effects.key(*key)?.is_export_locked()).then(|| format!("The key {NEVER_EXPORTED}."))
        }
        Command::DeleteNow(DeleteNow { key }) => Some(effects.deletion(&effects.key(*key)?, 0)),
        Command::PurgeKey(PurgeKey { key }) => effects.purge_key(*key),
        Command::RotateKey(command) => effects.import_lost_version(command.key, command.version),
        Command::TrimKey(command) => effects.trim_key(command),
        Command::SetKeyExpiry(command) => effects.set_key_expiry(command),
        Command::SetKeyPolicy(command) => effects.set_key_policy(command),
        Command::UseKey(UseKey { purpose, .. }) => matches!(purpose, KeyUsePurpose::Export { .. })
            .then(|| {
                "The requester will get the key material. The copy cannot be recalled, and it keeps working after the key is \
                 disabled or deleted."
                    .to_owned()
            }),

        Command::SetInstancePolicy(command) => effects.set_instance_policy(command),
        Command::CloseInstance(command) => Some(effects.close_instance(command)),
        Command::DeleteInstance(command) => Some(effects.delete_instance(command.instance)),
        Command::SetDeletionFloor(command) => effects.set_deletion_floor(command),
        Command::SetApprovalPolicy(SetApprovalPolicy { scope, policy, existing_keys }) => {
            let is_on_keys = matches!(scope, Scope::Key(_)) || *existing_keys == Some(true);
            (is_on_keys && policy.is_some()).then(|| KEY_POLICY_STAYS.to_owned())
        }
        Command::DisablePrincipal(_) => always("A disabled principal can never be enabled again."),

        Command::DisableAutoUnseal(_) => always(
            "Every node will erase its stored keys. If the custodians have lost their shares, a restarted cluster can never \
             be unsealed again.",
        ),
        Command::StartRenewal(StartRenewal { shares }) => shares.as_ref().and(always(
            "Once the new shares are verified, the current shares can never unseal this cluster again.",
        )),
        Command::EndRenewal(EndRenewal { accept_epoch, .. }) => accept_epoch.and(always(
            "The current shares can never unseal this cluster again, although some of the new ones may be lost.",
        )),
        Command::AddMember(AddMember { replaces, .. }) => replaces.as_ref().and(always(
            "The node's former member will leave permanently. Its use records will be lost, and it can never attest an erasure.",
        )),
        Command::ChangeMember(ChangeMember { to, .. }) => match to {
            MemberChange::Removed => always(
                "The node's ID can never be used again. Its use records will be lost, and it can never attest an erasure.",
            ),
            MemberChange::Voter | MemberChange::Leader | MemberChange::Learner => None,
        },
        Command::RevokeCertificate(_) => always("A revoked certificate can never be reinstated."),
        Command::AcceptTime(_) => always(
            "Cluster time can never be set back. Keys that are due to expire, or to be destroyed, erased or purged, by the \
             new time will be so immediately.",
        ),
        Command::ConfirmRestore(_) => Some(format!(
            "The windows of destroyed keys and closed instances will start over. When they end, the keys will be erased: \
             {DATA_OF_SEVERAL_LOST}."
        )),
        Command::ScheduleBackups(command) => effects.schedule_backups(command),
        Command::ChangeSites(ChangeSites::InviteWitness(it)) => {
            Some(format!("node ID {} can never be used for a node that holds keys", it.node_id))
        }
        Command::ChangeSites(_) => None,

        // Another command reverses these, or replaces what they remove.
        Command::CreateKey(_)
        | Command::EnableKey(_)
        | Command::DisableKey(_)
        | Command::UpdateKey(_)
        | Command::SetVersionEnabled(_)
        | Command::SetVersionLimit(_)
        | Command::SetPublication(_)
        | Command::SetCacheAge(_)
        | Command::UpdateObject(_)
        | Command::SetCertificate(_)
        | Command::CancelDeletion(_)
        | Command::RestoreKey(_)
        | Command::SyncKey(_)
        | Command::SetAlias(_)
        | Command::RegisterResource(_)
        | Command::UnregisterResource(_)
        | Command::CreateImportParams(_)
        | Command::TakeImportParams(_)
        | Command::CreateInstance(_)
        | Command::SetQuota(_)
        | Command::ReopenInstance(_)
        | Command::CreateRing(_)
        | Command::DeleteRing(_)
        | Command::AcceptApprovers(_)
        | Command::CreatePrincipal(_)
        | Command::SetMail(_)
        | Command::SetGroupMember(_)
        | Command::SetHomeRing(_)
        | Command::CreateToken(_)
        | Command::RevokeToken(_)
        | Command::AddCredential(_)
        | Command::RevokeCredential(_)
        | Command::AddIssuer(_)
        | Command::RemoveIssuer(_)
        | Command::BindRole(_)
        | Command::UnbindRole(_)
        | Command::PutAccessDocument(_)
        | Command::RemoveAccessDocument(_)
        | Command::AddSubscription(_)
        | Command::RemoveSubscription(_)
        | Command::Seal(_)
        | Command::InviteMember(_)
        // These never wait for an approver.
        | Command::InitializeSeal(_)
        | Command::RecordShare(_)
        | Command::CompleteUnseal(_)
        | Command::Tick(_)
        | Command::ScheduledRotation(_)
        | Command::RaiseFeatureLevel(_)
        | Command::Approve(_)
        | Command::RejectApproval(_)
        | Command::WithdrawApproval(_)
        | Command::RenewToken(_)
        | Command::SettleMember(_)
        | Command::AdmitMember(_)
        | Command::ReadmitMember(_)
        | Command::RecordAutoUnseal(_)
        | Command::SettleTime(_)
        | Command::AnchorAudit(_)
        | Command::CountUses(_)
        | Command::NoteBackup(_)
        | Command::AttestErasure(_)
        | Command::DropHistory(_)
        | Command::NoteDeliveries(_)
        | Command::AnnounceDeadlines(_)
        | Command::TellAlarms(_)
        | Command::SignIn(_)
        | Command::SignOut(_)
        | Command::RetireGrant(_)
        | Command::ProveShare(_)
        | Command::StageRenewal(_)
        | Command::AdvanceRenewal(_)
        | Command::StopRecovery(_)
        | Command::CompleteRecovery(_)
        | Command::ReserveUses(_)
        | Command::RotateAtLimit(_) => None,
    }
}

/// Describes the effects that depend on the state.
struct EffectDescriber<'a> {
    state: &'a State<'a>,
    now_ms: u64,
    names: &'a dyn NameResolver,
}

impl EffectDescriber<'_> {
    fn key(&self, id: KeyId) -> Option<KeyRecord> {
        timers::as_of(&self.state.key(id)?, self.now_ms)
    }

    fn delete_key(&self, command: &DeleteKey) -> Option<String> {
        let key = self.key(command.key)?;
        Some(self.deletion(&key, key.policy.grace_ms.max(command.min_grace_ms.unwrap_or(0))))
    }

    fn replace_key(&self, ReplaceKey { key, successor }: &ReplaceKey) -> Option<String> {
        let key = self.key(*key)?;
        let deletion = self.deletion(&key, key.policy.grace_ms);
        let locks =
            key.is_export_locked() && self.key(*successor).is_some_and(|it| !it.is_export_locked());
        Some(if locks {
            format!("{deletion} The key that replaces it {NEVER_EXPORTED}.")
        } else {
            deletion
        })
    }

    /// Describes the destruction of `key` after `grace_ms`.
    fn deletion(&self, key: &KeyRecord, grace_ms: u64) -> String {
        let grace = match grace_ms {
            0 => "The key will be destroyed immediately.".to_owned(),
            ms => format!(
                "The key will be destroyed after {}, unless the deletion is cancelled.",
                duration(ms)
            ),
        };
        let (destroyed_ms, window_ms) =
            (self.now_ms.saturating_add(grace_ms), key.policy.restore_window_ms);
        // An expired key cannot be restored.
        let expiry_ms = key.expires_at_ms.filter(|at| *at < destroyed_ms.saturating_add(window_ms));
        let restore = match expiry_ms {
            Some(at_ms) if at_ms > destroyed_ms => format!(
                "can be restored only until it expires at {}. After that,",
                self.names.time(at_ms)
            ),
            None if window_ms > 0 => {
                format!("can be restored for {}. After that,", duration(window_ms))
            }
            _ => "cannot be restored:".to_owned(),
        };
        format!("{grace} Once destroyed, the key {restore} {DATA_LOST}.{}", history_loss(key))
    }

    fn purge_key(&self, id: KeyId) -> Option<String> {
        let history = history_loss(&self.key(id)?);
        Some(format!("The key will be removed immediately: {DATA_LOST}.{history}"))
    }

    /// Any other new version can be superseded by the next one.
    fn import_lost_version(&self, key: KeyId, version: u32) -> Option<String> {
        self.key(key)?.can_reimport(version).then(|| {
            format!(
                "This supplies the lost version {version}, whose material can never be replaced. If the material is wrong, \
                 the data of that version stays unreadable."
            )
        })
    }

    fn trim_key(
        &self,
        TrimKey { key, min_available_version, cancels: _ }: &TrimKey,
    ) -> Option<String> {
        let key = self.key(*key)?;
        // A lower version takes a pending trim back.
        (*min_available_version > key.transit().min_available_version.max(1)).then(|| {
            let when = match time_to_loss_ms(&key.policy) {
                0 => "immediately".to_owned(),
                ms => format!("after {}, unless the trim is cancelled", duration(ms)),
            };
            format!("The versions below {min_available_version} will be erased {when}. After that, {DATA_OF_SEVERAL_LOST}.")
        })
    }

    fn set_key_expiry(&self, SetKeyExpiry { key, expires_at_ms }: &SetKeyExpiry) -> Option<String> {
        let key = self.key(*key).filter(|key| key.material_expires.is_none())?;
        let present_ms = key.expires_at_ms.unwrap_or(u64::MAX);
        let at = self.names.time(expires_at_ms.filter(|at_ms| *at_ms < present_ms)?);
        Some(format!(
            "From {at} on, the key can never encrypt or sign again, its expiry cannot be changed, and it cannot be restored \
             after a deletion."
        ))
    }

    fn set_key_policy(&self, command: &SetKeyPolicy) -> Option<String> {
        let SetKeyPolicy { key, rotation: _, windows, usage_limit: _, extras, transit } = command;
        let TransitChange {
            exportable,
            allow_plaintext_backup,
            deletion_allowed: _,
            min_encryption_version: _,
            min_decryption_version: _,
        } = transit.unwrap_or_default();
        let key = self.key(*key)?;
        let changed = KeyRecord { policy: windows.of(&key.policy), ..key.clone() };
        let mut effects = weakened_protections(&key.policy, &changed.policy);
        let moves_trims = self.state.machine().feature_level() < crate::feature_levels::DATED_TRIMS;
        if let Some(due_ms) =
            changed.trim_due_ms().filter(|ms| moves_trims && Some(*ms) < key.trim_due_ms())
        {
            let at = self.names.time(due_ms.max(self.now_ms));
            effects.push(format!("The trimmed versions will be erased earlier, at {at}."));
        }
        if exportable && !key.origin().exportable {
            effects.push("The key will stay exportable permanently unless it is locked, and exported material cannot be recalled.".to_owned());
        }
        if allow_plaintext_backup && !key.transit().allow_plaintext_backup {
            effects.push("Plaintext backups of the key can be forbidden again only by locking it against export.".to_owned());
        }
        if extras.as_ref().is_some_and(|it| it.changes(key.approvals.as_ref())) {
            effects.push(KEY_POLICY_STAYS.to_owned());
        }
        (!effects.is_empty()).then(|| effects.join(" "))
    }

    fn set_instance_policy(&self, command: &SetInstancePolicy) -> Option<String> {
        let present = self.state.instance(command.instance)?.policy;
        let effects = weakened_protections(&present, &command.policy.of(&present));
        (!effects.is_empty())
            .then(|| format!("{} This applies to keys created afterwards.", effects.join(" ")))
    }

    fn close_instance(
        &self,
        CloseInstance { instance: _, only_destroyed }: &CloseInstance,
    ) -> String {
        let window = duration(limits::REOPEN_MS.max(self.state.machine().deletion_floor_ms));
        let longer = if *only_destroyed == Some(true) {
            ", or until its last key is due to be purged"
        } else {
            ""
        };
        format!(
            "The instance can be reopened for {window}{longer}. After that, all of its keys will be purged: {DATA_OF_SEVERAL_LOST}."
        )
    }

    fn delete_instance(&self, id: InstanceId) -> String {
        let removed = "The instance will be removed permanently, with its key rings, policies and role bindings.";
        match self.state.counts(id).keys.iter().sum::<u64>() {
            0 => removed.to_owned(),
            _ => format!(
                "{removed} Its destroyed keys will be purged immediately: {DATA_OF_SEVERAL_LOST}."
            ),
        }
    }

    fn set_deletion_floor(
        &self,
        SetDeletionFloor { floor_ms }: &SetDeletionFloor,
    ) -> Option<String> {
        let present_ms = self.state.machine().deletion_floor_ms;
        (*floor_ms < present_ms).then(|| {
            let (new, old) = (duration(*floor_ms), duration(present_ms));
            format!(
                "A deletion policy can then make deletions permanent after {new} instead of {old}."
            )
        })
    }

    fn schedule_backups(&self, ScheduleBackups { schedule }: &ScheduleBackups) -> Option<String> {
        let (new, present) = (schedule.as_ref()?, self.state.machine().backups);
        // Another folder may hold the backups of an earlier schedule.
        let keeps_all = present.is_some_and(|it| it.folder == new.folder && it.keep <= new.keep);
        (!keeps_all).then(|| {
            let kept = counted(new.keep.into(), "backup");
            format!("Each node will keep {kept} in the folder, and permanently delete older ones.")
        })
    }
}

/// The time from a deletion or a trim until the material is erased.
fn time_to_loss_ms(policy: &DeletionPolicy) -> u64 {
    policy.grace_ms.saturating_add(policy.restore_window_ms)
}

fn history_loss(key: &KeyRecord) -> &'static str {
    match key.policy.drops_history {
        Some(true) => " The purge will also remove the key's audit records.",
        _ => "",
    }
}

/// One sentence for each way in which `new` makes a deletion permanent sooner, or lose more, than `present` does.
fn weakened_protections(present: &DeletionPolicy, new: &DeletionPolicy) -> Vec<String> {
    let shortened = |effect: &str, of: fn(&DeletionPolicy) -> u64| {
        (of(new) < of(present)).then(|| {
            format!("{effect} {} instead of {}.", duration(of(new)), duration(of(present)))
        })
    };
    let drops_history = new.drops_history == Some(true) && present.drops_history != Some(true);
    let effects = [
        shortened("A deletion can be cancelled for", |it| it.grace_ms),
        shortened("A destroyed key can be restored for", |it| it.restore_window_ms),
        shortened("A destroyed key can be purged after", |it| it.purge_floor_ms),
        shortened("A destroyed key will be purged automatically after", |it| it.auto_purge_ms),
        shortened("A deletion will become permanent after", time_to_loss_ms),
        (new.delete_now && !present.delete_now)
            .then(|| "The grace period can be skipped.".to_owned()),
        drops_history.then(|| "A purge will also remove the key's audit records.".to_owned()),
    ];
    effects.into_iter().flatten().collect()
}
