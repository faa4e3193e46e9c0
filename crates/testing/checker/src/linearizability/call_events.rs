//! The invocations and returns of a history as a time-ordered linked list, from which the linearizability search
//! removes calls and restores them when it backtracks.

use super::TimedCall;
use crate::history::Micros;

/// Position of the sentinel before the first entry.
const HEAD: usize = 0;

/// A linked list with two entries for each completed call: its invocation and its return. Calls with an unknown outcome
/// have no entries.
pub(super) struct CallEventList {
    /// The entries in time order. Position `n` is at index `n - 1`, because the head has no entry.
    entries: Vec<CallEvent>,
    next: Vec<usize>,
    prev: Vec<usize>,
    /// For each call, the positions of its invocation and its return.
    places: Vec<(usize, usize)>,
    /// For each call, whether it is currently removed from the list.
    lifted: Vec<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct CallEvent {
    at: Micros,
    // Invocations sort before returns, so that calls touching in the same microsecond are concurrent.
    is_return: bool,
    call: usize,
}

/// Compact identifier of the set of removed calls: the first remaining position, and a removal bitmap of the calls
/// invoked before that position's call returns. No later call can have been removed.
pub(super) type LinearizedCallSet = (usize, Vec<u64>);

impl CallEventList {
    pub(super) fn new<Op>(calls: &[TimedCall<Op>]) -> CallEventList {
        let mut entries = Vec::new();
        for (call, TimedCall { invoked, returned, .. }) in calls.iter().enumerate() {
            if let Some(returned) = *returned {
                assert!(*invoked <= returned, "call {call} returned before it was invoked");
                entries.push(CallEvent { at: *invoked, is_return: false, call });
                entries.push(CallEvent { at: returned, is_return: true, call });
            }
        }
        entries.sort_unstable();
        let mut places = vec![(HEAD, HEAD); calls.len()];
        for (place, entry) in (1..).zip(&entries) {
            let of = &mut places[entry.call];
            *(if entry.is_return { &mut of.1 } else { &mut of.0 }) = place;
        }
        let tail = entries.len() + 1;
        CallEventList {
            next: (0..=tail).map(|place| (place + 1).min(tail)).collect(),
            prev: (0..=tail).map(|place| place.saturating_sub(1)).collect(),
            lifted: vec![false; calls.len()],
            entries,
            places,
        }
    }

    pub(super) fn first(&self) -> usize {
        self.next[HEAD]
    }

    /// Returns the position after `place`. For a removed entry, this is its successor at the time of removal.
    pub(super) fn after(&self, place: usize) -> usize {
        self.next[place]
    }

    pub(super) fn before(&self, place: usize) -> usize {
        self.prev[place]
    }

    /// Returns the position of a call's invocation.
    pub(super) fn place_of(&self, call: usize) -> usize {
        self.places[call].0
    }

    /// Returns the call invoked at `place`, or `None` at a return entry or the end of the list.
    pub(super) fn invoked_at(&self, place: usize) -> Option<usize> {
        let entry = self.entries.get(place - 1)?;
        (!entry.is_return).then_some(entry.call)
    }

    /// Returns the calls that can be linearized next: those invoked before the first remaining return.
    pub(super) fn candidates(&self) -> impl Iterator<Item = usize> {
        self.ahead().map_while(|(call, is_return)| (!is_return).then_some(call))
    }

    /// Returns the earliest return time among the remaining calls, or `None` if the list is empty.
    pub(super) fn first_return(&self) -> Option<Micros> {
        let call = self.ahead().find(|(_, is_return)| *is_return)?.0;
        Some(self.entries[self.places[call].1 - 1].at)
    }

    /// Iterates over the remaining entries in time order, as `(call, is_return)`.
    pub(super) fn ahead(&self) -> impl Iterator<Item = (usize, bool)> {
        let places = std::iter::successors(Some(self.first()), |place| Some(self.after(*place)));
        let entries = places.map_while(|place| self.entries.get(place - 1));
        entries.map(|entry| (entry.call, entry.is_return))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first() > self.entries.len()
    }

    /// Removes both entries of a call from the list.
    pub(super) fn lift(&mut self, call: usize) {
        let (invoked, returned) = self.places[call];
        for place in [invoked, returned] {
            self.next[self.prev[place]] = self.next[place];
            self.prev[self.next[place]] = self.prev[place];
        }
        self.lifted[call] = true;
    }

    /// Restores `call`, which must be the most recently removed call.
    pub(super) fn unlift(&mut self, call: usize) {
        let (invoked, returned) = self.places[call];
        for place in [returned, invoked] {
            self.next[self.prev[place]] = place;
            self.prev[self.next[place]] = place;
        }
        self.lifted[call] = false;
    }

    pub(super) fn emptied(&self) -> LinearizedCallSet {
        let first = self.first();
        let Some(call) = self.invoked_at(first) else { return (first, Vec::new()) };
        let window = &self.entries[first - 1..self.places[call].1 - 1];
        let mut bits = Vec::new();
        for (number, entry) in window.iter().filter(|entry| !entry.is_return).enumerate() {
            if number % 64 == 0 {
                bits.push(0);
            }
            bits[number / 64] |= u64::from(self.lifted[entry.call]) << (number % 64);
        }
        (first, bits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(calls: &[(Micros, Option<Micros>)]) -> CallEventList {
        let call = |&(invoked, returned)| TimedCall { op: (), invoked, returned, rank: None };
        CallEventList::new(&calls.iter().map(call).collect::<Vec<_>>())
    }

    fn candidates(entries: &CallEventList) -> Vec<usize> {
        entries.candidates().collect()
    }

    #[test]
    fn candidates_were_invoked_before_the_first_return() {
        let mut entries = entries(&[(0, Some(10)), (5, Some(30)), (10, Some(20)), (11, Some(12))]);
        assert_eq!((candidates(&entries), entries.first_return()), (vec![0, 1, 2], Some(10)));
        entries.lift(0);
        assert_eq!((candidates(&entries), entries.first_return()), (vec![1, 2, 3], Some(12)));
        entries.lift(3);
        entries.lift(1);
        assert_eq!((candidates(&entries), entries.first_return()), (vec![2], Some(20)));
        entries.lift(2);
        assert!(entries.is_empty() && candidates(&entries).is_empty());
        assert_eq!(entries.first_return(), None);
        for call in [2, 1, 3, 0] {
            entries.unlift(call);
        }
        assert_eq!((candidates(&entries), entries.first_return()), (vec![0, 1, 2], Some(10)));
    }

    #[test]
    fn a_call_that_never_returned_has_no_entries() {
        let mut entries = entries(&[(0, None), (5, Some(6)), (7, None)]);
        assert_eq!(candidates(&entries), [1]);
        entries.lift(1);
        assert!(entries.is_empty());
    }

    #[test]
    fn emptied_differs_exactly_where_other_calls_are_gone() {
        let calls: Vec<_> = (0..70).map(|call| (call, Some(100 + call))).collect();
        let mut entries = entries(&calls);
        let mut seen = std::collections::BTreeSet::from([entries.emptied()]);
        for call in 0..70 {
            entries.lift(call);
            assert!(seen.insert(entries.emptied()), "only {call} is gone");
            entries.unlift(call);
        }
        for (one, other) in [(0, 1), (0, 69), (3, 66)] {
            entries.lift(one);
            entries.lift(other);
            let gone = entries.emptied();
            entries.unlift(other);
            entries.unlift(one);
            entries.lift(other);
            entries.lift(one);
            assert_eq!(entries.emptied(), gone, "the order does not matter");
            assert!(seen.insert(gone), "{one} and {other} are gone");
            entries.unlift(one);
            entries.unlift(other);
        }
    }
}
