//! Documenting the removal of a purged key's audit records, and removing those that the state holds.

use super::DropHistory;
use crate::audit::removal::RemovedRun;
use crate::limits;
use crate::machine::prelude::*;

impl CommandRules for DropHistory {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster(CommandName::DropHistory)
    }

    /// A refusal is not audited, so every record of this action in the audit log stands for an accepted list.
    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let has_dropped = step.read().erasure_log().is_some_and(|it| it.latest_history_drop > 0);
        if !has_dropped || self.0.runs.len() > limits::REMOVED_RUNS_PER_RECORD {
            return Err(Refusal::NotDue);
        }
        let mut removed = Vec::new();
        for run in self.0.runs.iter().filter(|_| self.0.journal.is_none()) {
            if run.count != 1 || run.first >= step.machine.next_audit {
                return Err(Refusal::NotDue);
            }
            let found = step.read().audit(run.first, 1).pop();
            let Some(record) = found.filter(|record| record.seq == run.first) else { continue };
            let may_go = record.is_removed() || step.read().drops_change(&record);
            if !may_go || *run != RemovedRun::at(record.seq, &record.prev) {
                return Err(Refusal::NotDue);
            }
            removed.push(record.emptied());
        }
        for record in removed {
            step.state.replace_audit_record(step.machine, record);
        }
        Ok(Effect::HistoryDropped)
    }

    fn declare(&self, record: &mut Declaration) {
        let Self(removed) = self;
        for (name, value) in &removed.facts().0 {
            record.since(1, name, value);
        }
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
