//! The current addresses of the other members, which may differ from those in the Raft membership.
//!
//! The membership keeps the addresses with which a member joined. Changing them there would take a quorum, which a cluster
//! whose nodes have all moved does not have. Instead, every member announces its addresses in its introduction, and each
//! peer stores them. A member can announce only its own.

use crate::adapter::types::io_error;
use crate::transport::messages::{
    InstallSnapshotResponse, PeerRequest, PeerResponse, SnapshotHeaderFrame,
};
use crate::transport::{AppendResponseStream, PeerTarget, PeerTransport, TransportError};
use conclave_core::codec::{self, Encodable};
use conclave_core::ports::replica::{BoxFuture, Member};
use conclave_storage::{LogFile, MetaKey, SnapshotFile};
use futures::stream::BoxStream;
use minicbor::{Decode, Encode};
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Log metadata key for the announced addresses.
const ADDRESSES: MetaKey = MetaKey::new("addresses");

/// The members that have moved, by member id, as they last introduced themselves.
#[derive(Default, Encode, Decode)]
#[cbor(transparent)]
struct MovedMembers(#[n(0)] BTreeMap<u64, Member>);

impl Encodable for MovedMembers {}

/// The durable record of the members that have moved.
pub(crate) struct AddressBook {
    log: LogFile,
    moved: RwLock<MovedMembers>,
}

impl AddressBook {
    pub(crate) fn open(log: LogFile) -> io::Result<Self> {
        let stored = log.meta(ADDRESSES).map(|bytes| codec::decode(&bytes)).transpose();
        Ok(Self { moved: RwLock::new(stored.map_err(io_error)?.unwrap_or_default()), log })
    }

    /// Returns a member of the Raft membership with its current addresses.
    pub(crate) fn current(&self, member: &Member) -> Member {
        match self.moved.read().0.get(&member.member) {
            Some(moved) => with_addresses_of(member, moved),
            None => member.clone(),
        }
    }

    /// Returns all members that have moved.
    pub(crate) fn moved(&self) -> Vec<Member> {
        self.moved.read().0.values().cloned().collect()
    }

    /// Durably stores the addresses in `announced`, unless `member` is known to have them. The caller must have
    /// authenticated the announcement as that member's own.
    pub(crate) async fn learn(&self, member: &Member, announced: &Member) -> io::Result<()> {
        let now = with_addresses_of(member, announced);
        if self.current(member) == now {
            return Ok(());
        }
        tracing::info!(node = now.node_id, peer = now.peer, api = now.api, "a member has moved");
        let bytes = {
            let mut moved = self.moved.write();
            moved.0.insert(now.member, now);
            codec::encode(&*moved)
        };
        self.log.write_meta(vec![(ADDRESSES, Some(bytes))]).await.map_err(io_error)
    }

    /// Wraps a transport, so that a request to a member goes to its current address.
    pub(crate) fn redirect(
        self: Arc<Self>,
        inner: Arc<dyn PeerTransport>,
    ) -> Arc<dyn PeerTransport> {
        Arc::new(RedirectingTransport { book: self, inner })
    }

    fn resolve(&self, mut to: PeerTarget) -> PeerTarget {
        let moved = self.moved.read();
        if let Some(moved) = to.member.and_then(|member| moved.0.get(&member)) {
            to.address.clone_from(&moved.peer);
        }
        to
    }
}

/// Returns `member` with the addresses of `other`.
pub(super) fn with_addresses_of(member: &Member, other: &Member) -> Member {
    Member { peer: other.peer.clone(), api: other.api.clone(), ..member.clone() }
}

struct RedirectingTransport {
    book: Arc<AddressBook>,
    inner: Arc<dyn PeerTransport>,
}

impl PeerTransport for RedirectingTransport {
    fn call(
        &self,
        to: PeerTarget,
        request: PeerRequest,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<PeerResponse, TransportError>> {
        self.inner.call(self.book.resolve(to), request, timeout)
    }

    fn append(
        &self,
        to: PeerTarget,
        requests: BoxStream<'static, Vec<u8>>,
        idle: Duration,
    ) -> BoxFuture<'static, Result<AppendResponseStream, TransportError>> {
        self.inner.append(self.book.resolve(to), requests, idle)
    }

    fn snapshot(
        &self,
        to: PeerTarget,
        head: SnapshotHeaderFrame,
        file: SnapshotFile,
        idle: Duration,
    ) -> BoxFuture<'static, Result<InstallSnapshotResponse, TransportError>> {
        self.inner.snapshot(self.book.resolve(to), head, file, idle)
    }

    fn removal_notice(&self, to: PeerTarget) -> BoxFuture<'static, Option<Uuid>> {
        self.inner.removal_notice(self.book.resolve(to))
    }
}
