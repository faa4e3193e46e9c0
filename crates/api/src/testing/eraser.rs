//! An eraser that takes as long as a test wants, and the job that runs it.

use super::FakeNode;
use conclave_core::ports::BoxFuture;
use conclave_core::ports::eraser::{
    ErasedFiles, ErasureActivity, ErasureHooks, ErasureProgress, FileEraser,
};
use conclave_service::erasure::{OtherFiles, OtherFilesReport};
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// An eraser whose copy of the state advances once a minute. Its other steps take no time.
#[derive(Clone, Copy, Default)]
pub struct SlowEraser {
    /// How long the copy takes.
    pub minutes: u64,
    /// The minute after which the copy stops advancing.
    pub hangs_after: Option<u64>,
    /// The minute after which every attempt is interrupted.
    pub interrupted_after: Option<u64>,
}

impl SlowEraser {
    pub fn taking(minutes: u64) -> Self {
        Self { minutes, ..Self::default() }
    }
}

impl FakeNode {
    /// Runs this node's erasure passes in a task. The first call sets the eraser.
    pub fn spawn_erasure_job(self: &Arc<Self>, eraser: SlowEraser) -> JoinHandle<Infallible> {
        self.eraser.get_or_init(|| Box::new(eraser));
        let node = self.clone();
        tokio::spawn(async move { node.services().keep_erasing(&NoOtherFiles, &node.alarms).await })
    }
}

impl FileEraser for SlowEraser {
    fn drop_history<'a>(&'a self, _: &'a dyn ErasureHooks) -> ErasedFiles<'a> {
        nothing()
    }

    fn rewrite_state<'a>(&'a self, hooks: &'a dyn ErasureHooks) -> ErasedFiles<'a> {
        Box::pin(async move {
            for minute in 1..=self.minutes {
                sleep(Duration::from_secs(60)).await;
                hooks.progress().advance(ErasureActivity::CopyState, minute, self.minutes);
                if self.hangs_after == Some(minute) {
                    std::future::pending::<()>().await;
                }
                if self.interrupted_after == Some(minute) {
                    return Err(io::ErrorKind::Interrupted.into());
                }
            }
            Ok(Vec::new())
        })
    }

    fn erase_log<'a>(&'a self, _: &'a dyn ErasureHooks) -> ErasedFiles<'a> {
        nothing()
    }

    fn erase_snapshots<'a>(&'a self, _: &'a dyn ErasureHooks) -> ErasedFiles<'a> {
        nothing()
    }
}

fn nothing<'a>() -> ErasedFiles<'a> {
    Box::pin(async { Ok(Vec::new()) })
}

struct NoOtherFiles;

impl OtherFiles for NoOtherFiles {
    fn erase(&self, _: Arc<dyn ErasureProgress>) -> BoxFuture<'_, io::Result<OtherFilesReport>> {
        Box::pin(async { Ok(OtherFilesReport::default()) })
    }
}
