//! Human-readable descriptions of commands, for the people who approve or sign them.
//!
//! Nodes and offline verifiers use the same description and differ only in their [`NameResolver`]. Every pattern below names
//! all fields of its command, so a new command or field does not compile until it is described.

mod format_values;

use super::entitlement::Entitlement;
use crate::codec::hex;
use crate::events::model::NotificationDestination;
use crate::ids::{InstanceId, KeyId, PrincipalId, RingId};
use crate::keys::model::ImportExportFlags;
use crate::machine::command::*;
use crate::membership::RevokedCertificate;
use crate::ports::replica::Member;
use format_values::{counted, duration, list, quoted};

/// Resolves ids to names in command descriptions. The defaults print ids, as an offline verifier must.
pub trait NameResolver {
    /// Formats a time given in milliseconds since the Unix epoch.
    fn time(&self, at_ms: u64) -> String;

    /// Names a key, without the word "key".
    fn key(&self, id: KeyId) -> String {
        id.to_string()
    }

    /// Names an instance, without the word "instance".
    fn instance(&self, id: InstanceId) -> String {
        id.to_string()
    }

    /// Names a key ring, without the words "key ring".
    fn ring(&self, id: RingId) -> String {
        id.to_string()
    }

    /// Names a principal.
    fn principal(&self, id: PrincipalId) -> String {
        id.to_string()
    }
}

/// Describes a command with all parameters that affect what it does, as an imperative phrase in lower case.
///
/// Free text appears in double quotes. Wrapped material and hashes of secrets are left out.
pub fn describe(command: &Command, names: &dyn NameResolver) -> String {
    let words = CommandDescriber(names);
    match command {
        Command::CreateKey(command) => words.create_key(command),
        Command::RotateKey(RotateKey { key, version, material: _, imported }) => {
            let material = if *imported == Some(true) { "imported" } else { "generated" };
            format!("rotate {} to version {version}, with {material} material", words.key(key))
        }
        Command::EnableKey(EnableKey { key }) => format!("enable {}", words.key(key)),
        Command::DisableKey(DisableKey { key }) => format!("disable {}", words.key(key)),
        Command::UpdateKey(command) => words.update_key(command),
        Command::SetVersionEnabled(SetVersionEnabled { key, version, enabled }) => {
            let verb = if *enabled { "enable" } else { "disable" };
            format!("{verb} version {version} of {}", words.key(key))
        }
        Command::DeleteKey(DeleteKey { key, force, aliases, min_grace_ms }) => {
            let after = min_grace_ms.map_or_else(String::new, |ms| format!(" after at least {}", duration(ms)));
            let despite = if *force { ", even if resources are registered" } else { "" };
            let aliases = match aliases {
                None => String::new(),
                Some(AliasRelease::Free) => ", and free its aliases".to_owned(),
                Some(AliasRelease::MoveTo(to)) => format!(", and move its aliases to {}", words.key(to)),
            };
            format!("delete {}{after}{despite}{aliases}", words.key(key))
        }
        Command::TrimKey(TrimKey { key, min_available_version }) => {
            format!("delete the versions of {} below {min_available_version}", words.key(key))
        }
        Command::SetKeyExpiry(SetKeyExpiry { key, expires_at_ms }) => match expires_at_ms {
            Some(at_ms) => format!("let {} expire {}", words.key(key), words.0.time(*at_ms)),
            None => format!("remove the expiry date of {}", words.key(key)),
        },
        Command::CancelDeletion(CancelDeletion { key }) => {
            format!("cancel the deletion of {}", words.key(key))
        }
        Command::DeleteNow(DeleteNow { key }) => {
            format!("destroy {} now, skipping the rest of its grace period", words.key(key))
        }
        Command::RestoreKey(RestoreKey { key }) => format!("restore {}", words.key(key)),
        Command::SyncKey(SyncKey { key }) => format!("notify the subscribers of {} again", words.key(key)),
        Command::PurgeKey(PurgeKey { key }) => format!("purge {}", words.key(key)),
        Command::SetAlias(SetAlias { key, alias, present, release }) => match (present, release) {
            (true, _) => format!("add the alias {alias} to {}", words.key(key)),
            (false, Some(AliasRelease::MoveTo(to))) => {
                format!("move the alias {alias} from {} to {}", words.key(key), words.key(to))
            }
            (false, _) => format!("remove the alias {alias} from {}", words.key(key)),
        },
        Command::SetKeyPolicy(SetKeyPolicy { key, rotation, windows, usage_limit, extras, transit }) => {
            let mut changes = format_values::deletion_policy(windows);
            changes.extend(rotation.map(format_values::rotation));
            changes.extend(usage_limit.map(format_values::usage_limit));
            changes.extend(transit.iter().flat_map(|it| it.describe()));
            changes.extend(extras.iter().flat_map(format_values::extras));
            format!("change the policy of {}: {}", words.key(key), list(changes, "no change"))
        }
        Command::RegisterResource(RegisterResource {
            key,
            resource,
            description,
            prevent_deletion,
        }) => {
            let retention = if *prevent_deletion { "with" } else { "without" };
            let (resource, key) = (quoted(resource), words.key(key));
            let description = match description.as_str() {
                "" => String::new(),
                text => format!(", described as {}", quoted(text)),
            };
            format!("register {resource} for {key}, {retention} retention{description}")
        }
        Command::UnregisterResource(UnregisterResource { key, resource }) => {
            format!("unregister {} from {}", quoted(resource), words.key(key))
        }
        Command::UseKey(UseKey { key, purpose }) => purpose.describe(&words.key(key)),
        Command::CreateImportParams(CreateImportParams {
            instance,
            id,
            public: _,
            private: _,
            nonce: _,
            life_ms,
            retrievals,
        }) => {
            let (instance, life) = (words.instance(instance), duration(*life_ms));
            let limit =
                retrievals.map(|most| format!(" and {}", counted(most.into(), "retrieval")));
            let limit = limit.unwrap_or_default();
            format!("create the import parameters {id} in {instance}, valid for {life}{limit}")
        }
        Command::TakeImportParams(TakeImportParams { instance, id }) => {
            format!("retrieve the import parameters {id} of {}", words.instance(instance))
        }

        Command::CreateInstance(CreateInstance { id: _, name, policy, annotations: _ }) => {
            let policy = list(format_values::deletion_policy(policy), "the default");
            format!("create instance {name} with this deletion policy: {policy}")
        }
        Command::SetInstancePolicy(SetInstancePolicy { instance, policy, rules, extras }) => {
            let mut changes = format_values::deletion_policy(policy);
            changes.extend(rules.iter().flat_map(format_values::rules));
            changes.extend(extras.iter().flat_map(format_values::extras));
            let what = if rules.is_some() || extras.is_some() { "policies" } else { "deletion policy" };
            format!("change the {what} of {}: {}", words.instance(instance), list(changes, "no change"))
        }
        Command::SetQuota(SetQuota { instance, keys, calls_per_second }) => {
            let changes = format_values::quota(*keys, *calls_per_second);
            format!("change the quota of {}: {changes}", words.instance(instance))
        }
        Command::CloseInstance(CloseInstance { instance, only_destroyed: Some(true) }) => {
            format!("close {}, whose keys are all destroyed", words.instance(instance))
        }
        Command::CloseInstance(CloseInstance { instance, only_destroyed: _ }) => {
            let instance = words.instance(instance);
            format!("close {instance}: its keys will stop working immediately and will be purged later")
        }
        Command::ReopenInstance(ReopenInstance { instance }) => {
            format!("reopen {}", words.instance(instance))
        }
        Command::DeleteInstance(DeleteInstance { instance }) => {
            format!("delete {} and purge its destroyed keys", words.instance(instance))
        }
        Command::CreateRing(CreateRing { id: _, instance, name }) => {
            format!("create key ring {name} in {}", words.instance(instance))
        }
        Command::DeleteRing(DeleteRing { instance, ring, force }) => {
            let moves =
                if *force { ", and move its destroyed keys to the default ring" } else { "" };
            format!("delete {}{moves}", words.scope(&Scope::Ring(*instance, *ring)))
        }
        Command::SetDeletionFloor(SetDeletionFloor { floor_ms }) => {
            format!("set the deletion floor of the cluster to {}", duration(*floor_ms))
        }
        Command::SetApprovalPolicy(SetApprovalPolicy { scope, policy, existing_keys }) => {
            let existing = if *existing_keys == Some(true) { " and its existing keys" } else { "" };
            let scope = format!("{}{existing}", words.scope(scope));
            match policy {
                Some(policy) => format_values::approval_policy(policy, &scope),
                None => format!("remove the approval policy of {scope}"),
            }
        }
        Command::AcceptApprovers(AcceptApprovers { scope, entitlements }) => {
            let each = entitlements.iter().map(|Entitlement { principal, index, kind }| {
                format!("{kind} of {} (log index {index})", words.principal(principal))
            });
            format!("let the following count for approvals in {}: {}", words.scope(scope), list(each, "nothing"))
        }

        Command::CreatePrincipal(CreatePrincipal { id: _, name, certificate, mail }) => {
            let certificate =
                certificate.iter().map(|uri| format!("the certificate name {}", quoted(uri)));
            let mail = mail.iter().map(|address| format!("the email address {address}"));
            let details = list(certificate.chain(mail), "no credential");
            format!("create the principal {name} with {details}")
        }
        Command::DisablePrincipal(DisablePrincipal { principal }) => {
            format!("disable {}", words.principal(principal))
        }
        Command::SetMail(SetMail { principal, mail }) => match mail {
            Some(mail) => {
                format!("set the email address of {} to {mail}", words.principal(principal))
            }
            None => format!("remove the email address of {}", words.principal(principal)),
        },
        Command::SetGroupMember(SetGroupMember { group, principal, member }) => match member {
            true => format!("add {} to the group {group}", words.principal(principal)),
            false => format!("remove {} from the group {group}", words.principal(principal)),
        },
        Command::CreateToken(CreateToken {
            token,
            principal,
            hash: _,
            ttl_ms,
            bound_certificate,
            access_key,
        }) => {
            let bound = bound_certificate.map_or_else(String::new, |sha256| {
                format!(", bound to the certificate with SHA-256 {}", hex(&sha256))
            });
            let (owner, life) = (words.principal(principal), duration(*ttl_ms));
            let kind = access_key.as_ref().map_or("a token".to_owned(), |it| {
                format!("an access key in {}", words.scope(&Scope::Instance(it.instance)))
            });
            format!("create {kind} for {owner} with ID {token}, valid for {life}{bound}")
        }
        Command::RevokeToken(RevokeToken { token }) => format!("revoke the token {token}"),
        Command::AddCredential(AddCredential { principal, credential }) => {
            let credential = quoted(&credential.id());
            format!("add the credential {credential} to {}", words.principal(principal))
        }
        Command::RevokeCredential(RevokeCredential { credential }) => {
            format!("revoke the credential {}", quoted(credential))
        }
        Command::AddIssuer(AddIssuer { issuer }) => format_values::issuer(issuer),
        Command::RemoveIssuer(RemoveIssuer { name }) => {
            format!("stop trusting OIDC issuer {name}")
        }
        Command::BindRole(BindRole { grant: Grant { role, subject, scope }, id: _, until_ms }) => {
            let until =
                until_ms.map_or_else(String::new, |at| format!(" until {}", names.time(at)));
            let (subject, scope) = (words.subject(subject), words.scope(scope));
            format!("bind the role {role} to {subject} in {scope}{until}")
        }
        Command::UnbindRole(UnbindRole { grant: Grant { role, subject, scope } }) => {
            let (subject, scope) = (words.subject(subject), words.scope(scope));
            format!("unbind the role {role} from {subject} in {scope}")
        }
        Command::AddSubscription(AddSubscription { id: _, name, to, topics }) => {
            let events = list(topics.iter().map(|topic| topic.name().to_owned()), "all events");
            let to = match to {
                NotificationDestination::Webhook { host, wrapped: _ } => format!("a webhook on {host}"),
                NotificationDestination::Mail(address) => address.clone(),
            };
            format!("add the subscription {name}, which sends {events} to {to}")
        }
        Command::RemoveSubscription(RemoveSubscription { name, id: _ }) => {
            format!("remove the subscription {name}")
        }

        Command::Seal(Seal) => "seal the cluster".to_owned(),
        Command::DisableAutoUnseal(_) => {
            "disable auto-unseal: custodians will have to unseal restarted nodes".to_owned()
        }
        Command::StartRenewal(StartRenewal { shares }) => match shares {
            Some(shares) => format_values::rekey(shares),
            None => "start a wrapping key rotation".to_owned(),
        },
        Command::EndRenewal(EndRenewal { renewal, accept_epoch }) => match accept_epoch {
            Some(epoch) => format!(
                "complete the ceremony {renewal} and switch to the shares of epoch {epoch}, although not all have been verified"
            ),
            None => format!("cancel the ceremony {renewal}"),
        },
        Command::AddMember(AddMember { member }) => format!("add {} to the cluster", node(member)),
        Command::InviteMember(InviteMember { node_id, hash: _ }) => {
            format!("let a new node {node_id} join the cluster with a join token")
        }
        Command::ChangeMember(ChangeMember { member, to }) => match to {
            MemberChange::Voter => format!("promote {} to a voter", node(member)),
            MemberChange::Removed => format!("permanently remove {}", node(member)),
            MemberChange::Leader => format!("transfer leadership to {}", node(member)),
        },
        Command::RevokeCertificate(RevokeCertificate {
            certificate: RevokedCertificate { sha256, over_ms },
        }) => {
            let (sha256, until) = (hex(sha256), names.time(*over_ms));
            format!("refuse certificates whose public key has SHA-256 {sha256} until {until}")
        }
        Command::AcceptTime(AcceptTime { ahead_ms }) => format!(
            "move cluster time forward by {} h: timers that are due by then will run immediately and may destroy keys",
            ahead_ms / crate::limits::HOUR_MS
        ),
        Command::ConfirmRestore(ConfirmRestore) => {
            "confirm the restore: destroyed keys and closed instances will be purged when their windows expire".to_owned()
        }
        Command::ScheduleBackups(ScheduleBackups { schedule }) => match schedule {
            Some(schedule) => format_values::backups(schedule),
            None => "turn scheduled backups off".to_owned(),
        },

        // No approval policy can cover these: they come from the cluster or from custodians, or need no role.
        Command::InitializeSeal(_)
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
        | Command::TellAlarms(_)
        | Command::SignIn(_)
        | Command::SignOut(_)
        | Command::ProveShare(_)
        | Command::StageRenewal(_)
        | Command::AdvanceRenewal(_)
        | Command::StopRecovery(_)
        | Command::CompleteRecovery(_)
        | Command::ReserveUses(_)
        | Command::RotateAtLimit(_) => format!("run {command}, which never needs approvals"),
    }
}

/// Builds the phrases of a command description from [`NameResolver`].
struct CommandDescriber<'a>(&'a dyn NameResolver);

impl CommandDescriber<'_> {
    fn key(&self, id: &KeyId) -> String {
        format!("key {}", self.0.key(*id))
    }

    fn instance(&self, id: &InstanceId) -> String {
        format!("instance {}", self.0.instance(*id))
    }

    fn principal(&self, id: &PrincipalId) -> String {
        format!("the principal {}", self.0.principal(*id))
    }

    fn scope(&self, scope: &Scope) -> String {
        match scope {
            Scope::Cluster => "the cluster".to_owned(),
            Scope::Instance(id) => self.instance(id),
            Scope::Ring(instance, ring) => {
                format!("key ring {} of {}", self.0.ring(*ring), self.instance(instance))
            }
            Scope::Key(id) => self.key(id),
        }
    }

    fn subject(&self, subject: &Subject) -> String {
        match subject {
            Subject::Principal(id) => self.principal(id),
            Subject::Group(group) => format!("the group {}", quoted(group)),
        }
    }

    fn create_key(&self, command: &CreateKey) -> String {
        let CreateKey {
            key,
            instance,
            ring,
            alias,
            algorithm,
            description,
            labels,
            expires_at_ms,
            rotate_every_ms,
            material: _,
            origin,
            options,
        } = command;
        let ImportExportFlags { imported, exportable } = origin.unwrap_or_default();
        let mut details = vec![format!("algorithm {}", algorithm.name())];
        details.extend(alias.iter().map(|alias| format!("alias {alias}")));
        details.extend(imported.then(|| "imported material".to_owned()));
        details.extend(exportable.then(|| "exportable".to_owned()));
        details.extend(expires_at_ms.map(|at| format!("expires {}", self.0.time(at))));
        details
            .extend(rotate_every_ms.map(|ms| format_values::rotation(RotationChange::Every(ms))));
        if !description.is_empty() {
            details.push(format!("description {}", quoted(description)));
        }
        details
            .extend(labels.iter().map(|(name, value)| format!("label {name}={}", quoted(value))));
        if let Some(KeyOptions {
            more_aliases,
            no_default_rotation,
            extras,
            transit,
            awaits_import,
        }) = options.as_deref()
        {
            details.extend(more_aliases.iter().map(|alias| format!("alias {alias}")));
            details.extend(no_default_rotation.then(|| "no default rotation".to_owned()));
            details.extend(format_values::extras(extras));
            details.extend(awaits_import.map(|_| "unusable until material is imported".to_owned()));
            details.extend(transit.map(|_| "transit key, which can be made exportable".to_owned()));
        }
        let ring = self.scope(&Scope::Ring(*instance, *ring));
        format!("create key {key} in {ring}: {}", details.join(", "))
    }

    fn update_key(&self, command: &UpdateKey) -> String {
        let UpdateKey { key, description, set_labels, remove_labels, ring } = command;
        let ring = ring.iter().map(|ring| format!("move it to key ring {}", self.0.ring(*ring)));
        let description =
            description.iter().map(|text| format!("set the description to {}", quoted(text)));
        let set =
            set_labels.iter().map(|(name, value)| format!("set label {name}={}", quoted(value)));
        let removed = remove_labels.iter().map(|name| format!("remove label {name}"));
        let changes = list(ring.chain(description).chain(set).chain(removed), "no change");
        format!("update {}: {changes}", self.key(key))
    }
}

fn node(member: &Member) -> String {
    let Member { member, node_id, api, peer, node_key, voter: _ } = member;
    let (api, peer, key) = (quoted(api), quoted(peer), hex(node_key));
    format!("node {node_id} (member {member:016x}, API {api}, peer {peer}, node key {key})")
}
