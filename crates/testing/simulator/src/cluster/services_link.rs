//! A breakable link from a node's Raft layer to the services above it.
//!
//! In production, the services and the Raft layer hold references to each other until the process exits. The simulator
//! does thousands of runs in one process, so it breaks this cycle at the end of each run.

use std::sync::{Arc, Mutex};

use conclave_core::machine::entry::Proposal;
use conclave_core::membership::claims::ClaimId;
use conclave_core::ports::BoxFuture;
use conclave_core::ports::eraser::ErasurePassReport;
use conclave_core::ports::replica::{ApplyObserver, MemberIncarnation, PeerSealHandler};
use conclave_core::state::digest::TouchedRecordKey;
use conclave_core::state::record_store::RecordsRead;

/// A breakable link from a node's Raft layer to its services. Clones share the link.
#[derive(Clone)]
pub(super) struct ServicesLink(Arc<Mutex<Option<LinkedServices>>>);

#[derive(Clone)]
struct LinkedServices {
    observer: Arc<dyn ApplyObserver>,
    seal: Arc<dyn PeerSealHandler>,
}

impl ServicesLink {
    pub(super) fn new(
        observer: Arc<dyn ApplyObserver>,
        seal: Arc<dyn PeerSealHandler>,
    ) -> ServicesLink {
        ServicesLink(Arc::new(Mutex::new(Some(LinkedServices { observer, seal }))))
    }

    /// Drops the services. Later callbacks from the Raft layer do nothing.
    pub(super) fn cut(&self) {
        let services = self.0.lock().unwrap().take();
        drop(services);
    }

    fn services(&self) -> Option<LinkedServices> {
        self.0.lock().unwrap().clone()
    }
}

impl ApplyObserver for ServicesLink {
    fn applied(&self, records: &dyn RecordsRead, index: u64, touched: &[TouchedRecordKey]) {
        if let Some(services) = self.services() {
            services.observer.applied(records, index, touched);
        }
    }

    fn installed(&self, records: &dyn RecordsRead, index: u64) {
        if let Some(services) = self.services() {
            services.observer.installed(records, index);
        }
    }
}

impl PeerSealHandler for ServicesLink {
    fn answer(&self, from: MemberIncarnation, message: Vec<u8>) -> BoxFuture<'_, Vec<u8>> {
        let services = self.services();
        Box::pin(async move {
            match services {
                Some(services) => services.seal.answer(from, message).await,
                None => Vec::new(),
            }
        })
    }

    fn is_sealed(&self) -> bool {
        self.services().is_none_or(|services| services.seal.is_sealed())
    }

    fn erasure_pass(&self) -> Option<ErasurePassReport> {
        self.services()?.seal.erasure_pass()
    }

    fn offsite_index(&self) -> Option<u64> {
        self.services()?.seal.offsite_index()
    }

    fn offsite_recipient(&self) -> Option<String> {
        self.services()?.seal.offsite_recipient()
    }

    fn offsite_claim(&self) -> Option<ClaimId> {
        self.services()?.seal.offsite_claim()
    }

    fn prove(&self, proposal: Proposal) -> BoxFuture<'_, Option<Proposal>> {
        let services = self.services();
        Box::pin(async move { services?.seal.prove(proposal).await })
    }

    fn refuses(&self, node_id: u32, certificate: &[u8; 32]) -> bool {
        self.services().is_some_and(|services| services.seal.refuses(node_id, certificate))
    }
}
