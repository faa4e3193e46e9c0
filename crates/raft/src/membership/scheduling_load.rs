//! Tells from late timers whether this machine is overloaded.

use std::time::Duration;

/// A timer that fires this late has waited for a processor.
const LATE: Duration = Duration::from_millis(30);
/// What a late timer adds to the score. Every punctual one takes 1 off, so the score rises if more than 1 % are late.
const LATE_SCORE: u32 = 100;
/// The score from which the machine counts as overloaded, until the score is back at 0. One long pause does not reach it.
const OVERLOADED_SCORE: u32 = 600;

/// The recent punctuality of a periodic timer.
#[derive(Default)]
pub(super) struct SchedulingLoad {
    score: u32,
    is_overloaded: bool,
}

impl SchedulingLoad {
    pub(super) fn is_overloaded(&self) -> bool {
        self.is_overloaded
    }

    pub(super) fn note_wakeup(&mut self, delay: Duration) {
        self.score = match delay >= LATE {
            true => (self.score + LATE_SCORE).min(OVERLOADED_SCORE),
            false => self.score.saturating_sub(1),
        };
        if self.score == OVERLOADED_SCORE && !self.is_overloaded {
            tracing::info!("the machine is overloaded: waiting twice as long for a silent leader");
            self.is_overloaded = true;
        } else if self.score == 0 && self.is_overloaded {
            tracing::info!("the machine is no longer overloaded");
            self.is_overloaded = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequent_delays_are_overload_but_rare_pauses_are_not() {
        let mut load = SchedulingLoad::default();
        for (every, delay, expected) in
            [(150, 100 * LATE, false), (20, LATE, true), (1, LATE / 2, false)]
        {
            for wakeup in 0..1_000 {
                load.note_wakeup(if wakeup % every == 0 { delay } else { Duration::ZERO });
            }
            assert_eq!(load.is_overloaded(), expected, "{every}");
        }
    }
}
