//! Configuring scheduled backups.

use crate::access::Authenticated;
use crate::facts::Facts;
use crate::features;
use crate::grant::Scope;
use crate::limits;
use crate::model::BackupSchedule;
use crate::outcome::{Bounded, Effect, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Sets how often nodes write backups, and to which directory.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ScheduleBackups {
    /// The new schedule; `None` disables scheduled backups.
    #[n(0)]
    pub schedule: Option<BackupSchedule>,
}

impl Rules for ScheduleBackups {
    fn about(&self) -> About {
        About::of_place("ScheduleBackups", Action::ManageMembers, Scope::Cluster)
    }

    fn facts(&self) -> Facts {
        match &self.schedule {
            Some(BackupSchedule { every_ms, keep, folder }) => {
                Facts::one("every_s", every_ms / 1_000).and("keep", keep).and("folder", folder)
            }
            None => Facts::one("schedule", "off"),
        }
    }

    fn facts_since(&self) -> u32 {
        features::TRACKED_BACKUPS
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        let folder = self.schedule.as_ref().map_or(0, |schedule| schedule.folder.len());
        Bounded::FolderBytes.check(folder, limits::FOLDER_BYTES)?;
        step.machine.backups.clone_from(&self.schedule);
        Ok(Effect::BackupsScheduled)
    }
}
