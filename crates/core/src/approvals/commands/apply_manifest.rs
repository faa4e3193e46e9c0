//! Applying a manifest.

use crate::approvals::description::parts::describe_all;
use crate::approvals::manifest::{judge, makers};
use crate::limits;
use crate::machine::command::{ApplyManifest, Command, CommandKind};
use crate::machine::consequences::Consequences;
use crate::machine::parts;
use crate::machine::prelude::*;
use conclave_formats::values::counted;

impl CommandRules for ApplyManifest {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::ApplyManifest, self.action(), self.scope)
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        LimitKind::ManifestParts.check(self.parts.len(), limits::MANIFEST_PARTS)?;
        if !self.is_well_formed() {
            return Err(Refusal::WrongCaller);
        }
        let makers = makers::of_parts(step, who, self)?;
        let (requester, approvers) = (step.principal, step.approved_by.clone());

        parts::all_or_none(step, &|step| {
            let accepted = step.accepted;
            let mut missing = Consequences::default();
            let result =
                parts::run(step, CommandName::ApplyManifest, &self.parts, &mut |step, at| {
                    let (maker, part) = (&makers[at], &self.parts[at]);
                    step.approved_by =
                        approvers.iter().copied().filter(|it| *it != maker.id()).collect();

                    // The caller learns all consequences at once.
                    while let Err(refusal) = maker.run(step, part) {
                        let Refusal::Unaccepted { missing: more } = refusal else {
                            return Err(refusal);
                        };
                        missing = missing.iter().chain(more.iter()).collect();
                        step.accepted = accepted.iter().chain(missing.iter()).collect();
                    }
                    Ok(())
                });

            (step.principal, step.approved_by, step.key) = (requester, approvers.clone(), None);
            result?;
            missing.stored().map_or(Ok(()), |missing| Err(Refusal::Unaccepted { missing }))
        })?;
        Ok(Effect::Manifest)
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                scope: record.fact("scope", scope),
                parts: {
                    record.fact("parts", &(parts.len() as u64));
                    record.secret(parts);
                },
                proposes: record.flag("proposes", *proposes),
                // It would confirm a guess of the labels of a purged key.
                digest: record.secret(digest),
            } = self
        );

        record.text(&|words| {
            format!(
                "{}: {}",
                self.summary(&words.scope(scope)),
                describe_all(parts, words.names).join("; ")
            )
        });
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        parts::irreversible_effects(&self.parts, effects)
    }

    fn on_restore(&self) -> RestoreRule {
        use ReappliedChange::*;
        RestoreRule::Holds(&[
            DisabledKeys,
            KeyPolicies,
            ExportLocks,
            InstancePolicies,
            ApprovalPolicies,
            Groups,
            Roles,
            Credentials,
            Issuers,
            Recipients,
        ])
    }
}

impl ApplyManifest {
    /// The commands that a manifest can have. None destroys a key, issues a token or ends a suspension.
    pub const PARTS: [CommandKind; 29] = {
        use CommandKind::*;
        [
            AddCredential,
            AddIssuer,
            AddSubscription,
            BindRole,
            CreateInstance,
            CreateKey,
            CreatePrincipal,
            CreateRing,
            LockKeyExport,
            OnboardTeam,
            RemoveSubscription,
            RevokeCredential,
            ScheduleBackups,
            SetAlias,
            SetApprovalPolicy,
            SetCacheAge,
            SetGroupMember,
            SetHomeRing,
            SetInstancePolicy,
            SetKeyExpiry,
            SetKeyPolicy,
            SetMail,
            SetMessageFormat,
            SetPublication,
            SetQuota,
            SetRingDefaults,
            SetVersionLimit,
            UnbindRole,
            UpdateKey,
        ]
    };

    /// The action that the caller needs on the whole scope. Each part is also authorized by itself.
    pub fn action(&self) -> Action {
        if self.proposes { Action::Propose } else { Action::ListAccess }
    }

    /// Says that a manifest has more changes than one request takes.
    pub fn excess() -> String {
        let (parts, mib, pairs) =
            (limits::MANIFEST_PARTS, limits::MANIFEST_BYTES >> 20, limits::MANIFEST_KEY_PAIRS);
        format!(
            "one request takes up to {parts} changes within {mib} MiB, with at most {pairs} new key pairs, and the manifest has more"
        )
    }

    /// Describes the command without its parts. `scope` names its scope.
    pub fn summary(&self, scope: &str) -> String {
        let kind = if self.proposes { "proposed manifest" } else { "manifest" };
        format!("apply a {kind} with {} to {scope}", counted(self.parts.len() as u64, "change"))
    }

    fn is_well_formed(&self) -> bool {
        let is_part = |part: &Command| {
            let has_people = matches!(part, Command::OnboardTeam(team) if !team.people.is_empty());
            Self::PARTS.contains(&part.kind()) && !has_people
        };
        matches!(self.scope, Scope::Cluster | Scope::Instance(_))
            && !self.parts.is_empty()
            && self.parts.iter().all(is_part)
            && self.parts.is_sorted_by_key(judge::is_policy)
    }
}
