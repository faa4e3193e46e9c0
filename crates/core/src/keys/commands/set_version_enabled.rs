//! Enabling or disabling a key version.

use crate::access::Authenticated;
use crate::access::roles::Action;
use crate::audit::facts::AuditFacts;
use crate::ids::KeyId;
use crate::keys::history::EventKind;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, ObjectKind, Refusal, VersionProblem};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Enables or disables one version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetVersionEnabled {
    /// The key that the version belongs to.
    #[n(0)]
    pub key: KeyId,
    /// The version number.
    #[n(1)]
    pub version: u32,
    /// Whether to enable (true) or disable (false) the version.
    #[n(2)]
    pub enabled: bool,
}

impl CommandRules for SetVersionEnabled {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key(
            "SetVersionEnabled",
            if self.enabled { Action::EnableKey } else { Action::DisableKey },
            self.key,
        )
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("version", self.version).and("enabled", self.enabled)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::SwitchVersion, step.now_ms)?;
            let (version, enabled) = (self.version, self.enabled);
            let found = step.read().version(key.id, version);
            let mut record = found.ok_or(Refusal::NotFound { what: ObjectKind::Version })?;
            let refused = |problem| Err(Refusal::VersionSwitch { version, problem });
            if version == key.primary_version && !enabled {
                return refused(VersionProblem::Newest);
            }
            if record.enabled == enabled {
                return refused(if enabled {
                    VersionProblem::AlreadyEnabled
                } else {
                    VersionProblem::AlreadyDisabled
                });
            }
            record.enabled = enabled;
            record.changed_at = step.index;
            step.state.put_version(key.id, &record);
            if !enabled {
                step.raise(key, step.now_ms, EventKind::VersionDisabled { version });
            }
            Ok(next)
        })
    }
}
