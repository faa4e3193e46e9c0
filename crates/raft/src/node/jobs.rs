//! Supervises the member's background jobs. They outlive the node's other jobs, because draining requests needs Raft.

use super::NodeParts;
use conclave_storage::FatalHook;
use futures::future::BoxFuture;
use tracing::Instrument;

impl NodeParts {
    /// Spawns a job that must run until the member stops. If it ends earlier, the fatal hook stops the process.
    pub(super) fn spawn_job(
        &self,
        name: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        let local = self.local.clone();
        tokio::spawn(supervise(name, Box::pin(work), local.deps.fatal.clone(), move || {
            local.is_stopping()
        }));
    }
}

async fn supervise(
    name: &'static str,
    work: BoxFuture<'static, ()>,
    fatal: FatalHook,
    is_stopping: impl FnOnce() -> bool,
) {
    work.instrument(tracing::error_span!("job", job = name)).await;

    if !is_stopping() {
        fatal.raise(&format!("the background job {name} has ended"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_job_that_ends_is_fatal_unless_the_member_is_stopping() {
        for is_stopping in [false, true] {
            let fatal = FatalHook::new(|reason, _| {
                assert_eq!(reason, "the background job ticks has ended")
            });

            supervise("ticks", Box::pin(async {}), fatal.clone(), || is_stopping).await;

            assert_eq!(fatal.raised(), !is_stopping);
        }
    }
}
