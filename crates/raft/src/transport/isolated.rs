//! The transport of a rehearsal, which sends nothing.

use super::messages::{InstallSnapshotResponse, PeerRequest, PeerResponse, SnapshotHeaderFrame};
use super::{AppendResponseStream, PeerTarget, PeerTransport, TransportError};
use conclave_core::ports::replica::BoxFuture;
use conclave_storage::SnapshotFile;
use futures::stream::BoxStream;
use std::time::Duration;

/// Reports every peer as unreachable.
pub(crate) struct IsolatedTransport;

impl PeerTransport for IsolatedTransport {
    fn call(
        &self,
        _: PeerTarget,
        _: PeerRequest,
        _: Duration,
    ) -> BoxFuture<'static, Result<PeerResponse, TransportError>> {
        not_sent()
    }

    fn append(
        &self,
        _: PeerTarget,
        _: BoxStream<'static, Vec<u8>>,
        _: Duration,
    ) -> BoxFuture<'static, Result<AppendResponseStream, TransportError>> {
        not_sent()
    }

    fn snapshot(
        &self,
        _: PeerTarget,
        _: SnapshotHeaderFrame,
        _: SnapshotFile,
        _: Duration,
    ) -> BoxFuture<'static, Result<InstallSnapshotResponse, TransportError>> {
        not_sent()
    }
}

fn not_sent<T: 'static>() -> BoxFuture<'static, Result<T, TransportError>> {
    Box::pin(async { Err(TransportError::NotSent("a rehearsal contacts no peer".to_owned())) })
}
