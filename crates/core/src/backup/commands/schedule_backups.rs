//! Configuring scheduled backups.

use super::ScheduleBackups;
use crate::machine::model::BackupSchedule;
use crate::machine::prelude::*;
use crate::{feature_levels, limits};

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
