//! Recording that the cluster has off-site backups.

use super::RecordBucket;
use crate::limits;
use crate::machine::prelude::*;

impl CommandRules for RecordBucket {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster(CommandName::RecordBucket)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        LimitKind::FolderBytes.check(self.url.len(), limits::FOLDER_BYTES)?;

        let mut members = step.read().members();
        members.sites.get_or_insert_default().bucket = Some(self.url.clone());
        step.state.put_members(&members);
        Ok(Effect::Ticked { keys: 0, lapsed: 0 })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { url: record.fact("url", url) } = self);
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
