//! Lets root work in a data directory as the node's user.
//!
//! A copied token usually belongs to root, so the command has to start as root. Giving up those rights creates files that
//! the node can read, and keeps a link that the node has planted from redirecting a write by root.

use conclave_cli::offline::OfflineResult;
use conclave_client::{Error, Reason};
use conclave_config::Config;
use conclave_node::data_dir::IDENTITY_FILE;
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};
use std::io;
use std::os::unix::fs::MetadataExt;
use tokio::sync::oneshot;

/// The account under which a node runs.
#[derive(Clone, Copy)]
pub(super) struct NodeUser {
    uid: Uid,
    gid: Gid,
}

impl NodeUser {
    /// Returns the node's user, if this process is root and the node is not.
    pub(super) fn of(config: &Config) -> Option<Self> {
        let data_dir = &config.node.data_dir;
        let owned = data_dir.join(IDENTITY_FILE).symlink_metadata().ok().or_else(|| {
            // The node has never run. It must be able to write the directory, and to read its TLS key.
            let directory = data_dir.ancestors().find_map(|path| path.metadata().ok());
            directory.into_iter().chain(config.tls.key.metadata()).find(|file| file.uid() != 0)
        })?;

        let user = Self { uid: Uid::from_raw(owned.uid()), gid: Gid::from_raw(owned.gid()) };
        (geteuid().is_root() && !user.uid.is_root()).then_some(user)
    }

    /// Linux keeps credentials for each thread, and a new thread inherits those of its creator.
    fn take_over_thread(self) -> io::Result<()> {
        set_thread_groups(&[])?;
        set_thread_gid(self.gid)?;
        Ok(set_thread_uid(self.uid)?)
    }
}

/// Runs `work` as `user`, or as the current user.
pub(super) async fn run_as(
    user: Option<NodeUser>,
    work: impl AsyncFnOnce() -> OfflineResult + Send + 'static,
) -> OfflineResult {
    let Some(user) = user else { return work().await };
    let failed = move |cause: io::Error| {
        let message =
            format!("cannot act as the node's user, whose ID is {}: {cause}", user.uid.as_raw());
        Error::new(
            Reason::LocalFile,
            message,
            "run the command as that user, and pass the token with --join-token-file - <FILE",
        )
    };

    let (sender, receiver) = oneshot::channel();
    let thread = std::thread::Builder::new().spawn(move || {
        let runtime = user
            .take_over_thread()
            .and_then(|()| tokio::runtime::Builder::new_current_thread().enable_all().build());
        // The receiver is gone if the command was interrupted.
        let _ = sender.send(runtime.map_err(failed).and_then(|runtime| runtime.block_on(work())));
    });
    thread.map_err(failed)?;

    receiver.await.map_err(|error| failed(io::Error::other(error)))?
}
