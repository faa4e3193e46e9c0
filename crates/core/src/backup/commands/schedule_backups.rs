//! Configuring scheduled backups.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::audit::facts::AuditFacts;
use crate::machine::context::ApplyContext;
use crate::machine::model::BackupSchedule;
use crate::machine::outcome::{Effect, LimitKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::{feature_levels, limits};
use minicbor::{Decode, Encode};

/// Sets how often nodes write backups, and to which directory.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ScheduleBackups {
    /// The new schedule; `None` disables scheduled backups.
    #[n(0)]
    pub schedule: Option<BackupSchedule>,
}

impl CommandRules for ScheduleBackups {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("ScheduleBackups", Action::ManageMembers, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        match &self.schedule {
            Some(BackupSchedule { every_ms, keep, folder }) => {
                AuditFacts::one("every_s", every_ms / 1_000).and("keep", keep).and("folder", folder)
            }
            None => AuditFacts::one("schedule", "off"),
        }
    }

    fn facts_since(&self) -> u32 {
        feature_levels::TRACKED_BACKUPS
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let folder = self.schedule.as_ref().map_or(0, |schedule| schedule.folder.len());
        LimitKind::FolderBytes.check(folder, limits::FOLDER_BYTES)?;
        step.machine.backups.clone_from(&self.schedule);
        Ok(Effect::BackupsScheduled)
    }
}
