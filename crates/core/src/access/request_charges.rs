//! What one request of a front end has been charged, so that each rate limit counts it once, however many calls it makes.

use crate::ids::{InstanceId, PrincipalId};
use parking_lot::Mutex;
use std::time::Duration;

/// A rate limit that a request can meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RateLimit {
    /// The limit for the client's address.
    Source,
    /// The limit for a principal.
    Principal(PrincipalId),
    /// The quota of an instance.
    Instance(InstanceId),
}

/// The decisions of the rate limits on one request. Its first call that meets a limit decides for all later ones.
#[derive(Default)]
pub struct RequestCharges(Mutex<Charges>);

#[derive(Default)]
struct Charges {
    /// The number of items, if the request is a batch.
    items: u32,
    has_changed: bool,
    /// For each limit, the units that were paid, or how long the client must wait.
    decisions: Vec<(RateLimit, Result<u32, Duration>)>,
    metered: Vec<InstanceId>,
}

impl RequestCharges {
    /// Notes that the request is a batch, which costs one unit per item. Repeating the batch costs nothing.
    pub fn note_batch(&self, items: usize) {
        let mut charges = self.0.lock();
        charges.items = charges.items.max(u32::try_from(items).unwrap_or(u32::MAX));
    }

    /// Notes that the request has changed something. No limit refuses it from now on, or it would end half done.
    pub fn note_change(&self) {
        self.0.lock().has_changed = true;
    }

    /// Whether the request has changed something.
    pub fn has_changed(&self) -> bool {
        self.0.lock().has_changed
    }

    /// Returns the decision of `limit`. If the request still owes units, `pay` decides, given the units that were paid
    /// and the whole cost.
    ///
    /// # Errors
    /// The limit has refused the request; the error is the time to wait.
    pub fn charge(
        &self,
        limit: RateLimit,
        pay: impl FnOnce(u32, u32) -> Result<(), Duration>,
    ) -> Result<(), Duration> {
        let mut charges = self.0.lock();
        if charges.has_changed {
            return Ok(());
        }
        let earlier = charges.decisions.iter().find(|it| it.0 == limit);
        let (paid, cost) = (earlier.map_or(Ok(0), |it| it.1)?, charges.items.max(1));
        if paid == cost {
            return Ok(());
        }
        let decision = pay(paid, cost);
        charges.decisions.retain(|it| it.0 != limit);
        charges.decisions.push((limit, decision.map(|()| cost)));
        decision
    }

    /// Notes that the request is in the metric of `instance`, and returns whether it was not before.
    pub fn meter(&self, instance: InstanceId) -> bool {
        let metered = &mut self.0.lock().metered;
        let is_new = !metered.contains(&instance);
        metered.extend(is_new.then_some(instance));
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE: Duration = Duration::from_secs(1);

    #[test]
    fn a_limit_is_charged_only_for_the_unpaid_part_of_a_request() {
        let (charges, mut asked) = (RequestCharges::default(), Vec::new());
        for items in [0, 0, 1, 5, 5, 2] {
            charges.note_batch(items);
            let pay = |paid, cost| {
                asked.push((paid, cost));
                Ok(())
            };
            charges.charge(RateLimit::Source, pay).unwrap();
        }
        assert_eq!(asked, [(0, 1), (1, 5)]);
    }

    #[test]
    fn a_refusal_holds_for_all_calls_unless_the_request_has_changed_something() {
        let (charges, other) =
            (RequestCharges::default(), RateLimit::Principal(PrincipalId::NOBODY));
        assert_eq!(charges.charge(RateLimit::Source, |_, _| Err(PAUSE)), Err(PAUSE));
        assert_eq!(charges.charge(RateLimit::Source, |_, _| Ok(())), Err(PAUSE));
        charges.note_change();
        assert_eq!(charges.charge(other, |_, _| Err(PAUSE)), Ok(()));
    }
}
