//! Turning alarms into notification events.

use super::TellAlarms;
use crate::keys::history::EventKind;
use crate::limits;
use crate::machine::prelude::*;

impl CommandRules for TellAlarms {
    fn about(&self) -> CommandSpec {
        let acts_on = CommandTarget::Place(Scope::Cluster);
        CommandSpec { name: CommandName::TellAlarms, given_by: RequiredCaller::Cluster, acts_on }
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let standing = &self.standing[..self.standing.len().min(limits::ALARMS_PER_ENTRY)];
        let mut told = step.read().told_alarms();
        let news = told.news(standing, step.now_ms);
        told.tell(&news, step.now_ms);
        step.state.put_notified_alarms(&told);
        for alarm in news.raised {
            step.announce(None, EventKind::AlarmRaised { alarm });
        }
        for alarm in news.over {
            step.announce(None, EventKind::AlarmOver { alarm });
        }
        Ok(Effect::Ticked { keys: 0, lapsed: 0 })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self { standing: record.exempt(standing, "alarms leave events, and no record") } = self
        );
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
