//! Configuring scheduled backups.

use super::ScheduleBackups;
use crate::approvals::description::format_values::{self, counted};
use crate::feature_levels::TRACKED_BACKUPS;
use crate::limits;
use crate::machine::model::BackupSchedule;
use crate::machine::prelude::*;

impl CommandRules for ScheduleBackups {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::ScheduleBackups, Action::ManageMembers, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let folder = self.schedule.as_ref().map_or(0, |schedule| schedule.folder.len());
        LimitKind::FolderBytes.check(folder, limits::FOLDER_BYTES)?;
        step.machine.backups.clone_from(&self.schedule);
        Ok(Effect::BackupsScheduled)
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                schedule: match schedule {
                    Some(schedule) => schedule.declare(record),
                    None => record.since(TRACKED_BACKUPS, "schedule", &"off"),
                }
            } = self
        );

        record.text(&|_| match schedule {
            Some(schedule) => format_values::backups(schedule),
            None => "turn scheduled backups off".to_owned(),
        });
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

impl BackupSchedule {
    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                every_ms: record.seconds(TRACKED_BACKUPS, "every_s", Some(*every_ms)),
                keep: record.since(TRACKED_BACKUPS, "keep", keep),
                folder: record.since(TRACKED_BACKUPS, "folder", folder)
            } = self
        );
    }
}
