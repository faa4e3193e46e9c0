//! Accepting a wall clock jump automatically after the machines were powered off.

use super::accept_time::follow;
use crate::access::Authenticated;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Advances cluster time to the wall clocks. Proposed when most machines have rebooted since the last entry, so that
/// none could measure the downtime, and their wall clocks have agreed for a while.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SettleTime;

impl CommandRules for SettleTime {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster("SettleTime")
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        if !step.time.is_held() {
            return Err(Refusal::NotDue);
        }
        let ahead_ms = step.time.ahead_ms.unwrap_or(0);
        Ok(follow(step, ahead_ms))
    }
}
