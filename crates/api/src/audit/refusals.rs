//! Audit records of the calls that a node refuses by itself. The state machine records the commands that it refuses.
//!
//! Anybody can cause these records, so they go into a journal of their own, which has a fixed share of the disk space.

use crate::call::{Call, Object};
use crate::error::ApiError;
use crate::gate::Gate;
use crate::identity::PeerIdentity;
use conclave_core::ids::PrincipalId;
use conclave_core::journal::{Details, Operation, Use, Verdict};
use conclave_formats::Reason;
use http::Extensions;
use tonic::Code;

impl Gate {
    /// Records the refusal of the call `name`, unless the audit chain has it.
    pub(crate) fn note_refusal(&self, call: &Call, name: &str, error: &ApiError) {
        if call.is_in_chain() {
            return;
        }
        self.record_refusal(name, error, |refused| {
            refused.details.source = call.peer.address();
            self.attribute(call, error, refused);
        });
    }

    /// Records a refusal that came before the metadata of the request was read.
    pub(crate) fn note_early_refusal(&self, extensions: &Extensions, name: &str, error: &ApiError) {
        let source = extensions.get().and_then(PeerIdentity::address);
        self.record_refusal(name, error, |refused| refused.details.source = source);
    }

    /// Adds the caller and the object to the record of a call that did not succeed.
    pub(crate) fn attribute(&self, call: &Call, error: &ApiError, record: &mut Use) {
        // Fields are validated before the caller is identified.
        let identified = || {
            if error.code() == Code::Unauthenticated {
                return None;
            }
            let point = self.local();
            let caller = call.credential().ok()?.identify(call, &point.view, point.now.rights_ms());
            Some(caller.ok()?.principal())
        };
        record.principal = call.principal().or_else(identified).unwrap_or(PrincipalId::NOBODY);
        match call.object() {
            _ if record.key.is_some() => {}
            Some(Object::Key(key)) => record.key = Some(key),
            Some(Object::Instance(instance)) => record.details.instance = Some(instance),
            None => {}
        }
    }

    fn record_refusal(&self, name: &str, error: &ApiError, complete: impl FnOnce(&mut Use)) {
        let Some(journal) = &self.config.audit.refusals else { return };
        if verdict(error) != Verdict::Refused {
            return;
        }
        let mut refused = Use {
            at_ms: self.clock.wall_ms(),
            index: self.view.load().index(),
            principal: PrincipalId::NOBODY,
            operation: Operation::Call,
            key: None,
            version: None,
            verdict: Verdict::Refused,
            reason: Some(Use::reason_of(name, error.reason_text()).into()),
            request: None,
            bytes: 0,
            details: Details::default(),
        };
        complete(&mut refused);
        // A journal that cannot be written reports that itself, and the call had no effect.
        let _ = journal.append(&[refused]);
    }
}

/// Whether the caller was denied something, or the node could not serve the call.
pub(crate) fn verdict(error: &ApiError) -> Verdict {
    match error.code() {
        Code::Unavailable | Code::DeadlineExceeded | Code::Internal => Verdict::Failed,
        _ => Verdict::Refused,
    }
}

/// Whether a caller without any right can cause this record of a failed use, which then must not displace real uses.
pub(crate) fn is_unprivileged(record: &Use, error: &ApiError) -> bool {
    use Reason::{PermissionDenied, TokenExpired, Unauthenticated};
    // Without an index the call ended before its credential was checked.
    record.index == 0
        || record.principal == PrincipalId::NOBODY
        || matches!(error.reason(), Some(Unauthenticated | TokenExpired | PermissionDenied))
}
