//! Lets long work run in short steps, so that it cannot delay the other calls on its thread.
//!
//! A thread runs one step in each pass of its scheduler, however many wait. Instances take turns, and within each its principals.

use super::fair_queue::FairQueue;
use conclave_core::ids::{InstanceId, PrincipalId};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::oneshot;

/// For whom a step runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tenant {
    pub(crate) instance: Option<InstanceId>,
    pub(crate) principal: PrincipalId,
}

/// The steps that wait on one thread. `None` while no step has run in the last pass.
#[derive(Default)]
pub(crate) struct Turns(Mutex<Option<WaitingSteps>>);

/// The queues have no limit of their own, because the connections limit the calls.
struct WaitingSteps {
    /// Has an instance once for each of its steps.
    instances: FairQueue<Option<InstanceId>, Option<InstanceId>>,
    steps: BTreeMap<Option<InstanceId>, FairQueue<PrincipalId, oneshot::Sender<()>>>,
}

impl Turns {
    /// Waits until the next step of `tenant` may run. The step ends where its task next waits.
    pub(crate) async fn take(self: &Arc<Self>, tenant: Tenant) {
        let (sender, turn) = oneshot::channel();
        let was_idle = match &mut *self.0.lock() {
            Some(waiting) => {
                waiting.push(tenant, sender);
                false
            }
            idle => {
                let instances = FairQueue::new(usize::MAX);
                *idle = Some(WaitingSteps { instances, steps: BTreeMap::new() });
                true
            }
        };

        if was_idle {
            tokio::spawn(Dispatcher(self.clone()).run());
        } else {
            // Without a dispatcher, the step goes ahead.
            let _ = turn.await;
        }
    }
}

/// Hands out the turns until no step waits, or its runtime ends.
struct Dispatcher(Arc<Turns>);

impl Dispatcher {
    async fn run(self) {
        loop {
            // The runtime comes back after it has run all ready tasks, and has looked for input.
            tokio::task::yield_now().await;

            let mut steps = std::iter::from_fn(|| self.0.0.lock().as_mut()?.pop());
            if !steps.any(|step| step.send(()).is_ok()) {
                return;
            }
        }
    }
}

impl Drop for Dispatcher {
    fn drop(&mut self) {
        self.0.0.lock().take();
    }
}

impl WaitingSteps {
    fn push(&mut self, Tenant { instance, principal }: Tenant, step: oneshot::Sender<()>) {
        self.instances.push(instance, instance);
        self.steps
            .entry(instance)
            .or_insert_with(|| FairQueue::new(usize::MAX))
            .push(principal, step);
    }

    fn pop(&mut self) -> Option<oneshot::Sender<()>> {
        self.steps.get_mut(&self.instances.pop()?)?.pop()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::join_all;
    use uuid::Uuid;

    fn tenant(instance: u128, principal: u128) -> Tenant {
        let instance = Some(InstanceId(Uuid::from_u128(instance)));
        Tenant { instance, principal: PrincipalId(Uuid::from_u128(principal)) }
    }

    #[tokio::test]
    async fn instances_take_turns_and_then_their_principals() {
        let (turns, order) = (Arc::<Turns>::default(), Mutex::new(Vec::new()));
        turns.take(tenant(1, 1)).await;
        assert!(turns.take(tenant(1, 9)).now_or_never().is_none(), "this one is cancelled");

        let steps = [(1, 1), (1, 1), (1, 2), (2, 3), (2, 3)].map(async |(instance, principal)| {
            turns.take(tenant(instance, principal)).await;
            order.lock().push(principal);
        });
        join_all(steps).await;
        assert_eq!(*order.lock(), [1, 3, 2, 3, 1]);
    }

    #[tokio::test]
    async fn another_task_waits_for_one_step_however_many_are_ready() {
        let (turns, steps) = (Arc::<Turns>::default(), Arc::new(Mutex::new(0)));
        for _ in 0..100 {
            let (turns, steps) = (turns.clone(), steps.clone());
            tokio::spawn(async move {
                turns.take(tenant(1, 1)).await;
                *steps.lock() += 1;
            });
        }

        while *steps.lock() < 100 {
            let before = *steps.lock();
            tokio::task::yield_now().await;
            assert!(*steps.lock() - before <= 2);
        }
    }
}
