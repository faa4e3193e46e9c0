//! Configuring scheduled backups.

use super::ScheduleBackups;
use crate::approvals::description::format_values::{self, counted};
use crate::machine::model::BackupSchedule;
use crate::machine::prelude::*;
use crate::{feature_levels, limits};

impl CommandRules for ScheduleBackups {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::ScheduleBackups, Action::ManageMembers, Scope::Cluster)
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

    fn describe(&self, _: &CommandDescriber) -> String {
        let Self { schedule } = self;
        match schedule {
            Some(schedule) => format_values::backups(schedule),
            None => "turn scheduled backups off".to_owned(),
        }
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        let Self { schedule } = self;

        let new = schedule.as_ref()?;
        let present = effects.state.machine().backups;

        // Another folder may hold the backups of an earlier schedule.
        let keeps_all = present.is_some_and(|old| old.folder == new.folder && old.keep <= new.keep);
        (!keeps_all).then(|| {
            let kept = counted(new.keep.into(), "backup");
            format!("Each node will keep {kept} in the folder, and permanently delete older ones.")
        })
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
