//! Audit records for calls that a node refuses locally. The state machine records the commands that it refuses.
//!
//! Any client can cause these records, so they go into a separate log that has a fixed share of the disk space.

use super::journal_writer::{AuditDraft, verdict};
use crate::access::client_identity::PeerIdentity;
use crate::error::ApiError;
use crate::request::call_context::{CallContext, RefusalAuditTarget};
use crate::request::node_context::NodeContext;
use conclave_core::audit::journal::{
    AuditOutcome, DataPlaneRecord, Operation, OptionalAuditFields,
};
use conclave_core::ids::PrincipalId;
use http::Extensions;
use tonic::Code;

impl AuditDraft {
    /// Adds what `call` knows of the caller and the key, when the operation has not succeeded. Returns the error for the
    /// caller.
    pub fn failed(&mut self, ctx: &NodeContext, call: &CallContext, error: ApiError) -> ApiError {
        ctx.attribute(call, &error, &mut self.recorded);
        if let Some(key) = self.recorded.key {
            call.is_about(RefusalAuditTarget::Key(key));
        }
        ctx.with_advice_values(call, error)
    }
}

impl NodeContext {
    /// Records that the RPC `name` was refused, unless the control-plane audit log already has the outcome.
    pub fn audit_refusal(&self, call: &CallContext, name: &str, error: &ApiError) {
        if call.is_in_chain() {
            return;
        }
        self.record_refusal(name, error, |refused| {
            refused.details.source = call.peer.address();
            self.attribute(call, error, refused);
        });
    }

    /// Records a refusal that occurred before the request's metadata was parsed.
    pub fn audit_early_refusal(&self, extensions: &Extensions, name: &str, error: &ApiError) {
        let source = extensions.get().and_then(PeerIdentity::address);
        self.record_refusal(name, error, |refused| refused.details.source = source);
    }

    /// Adds the caller, and the key or instance concerned, to the audit record of an unsuccessful call.
    pub(crate) fn attribute(
        &self,
        call: &CallContext,
        error: &ApiError,
        record: &mut DataPlaneRecord,
    ) {
        // Field validation runs before authentication, so the caller may still have to be identified here.
        let identified = || {
            if error.code() == Code::Unauthenticated {
                return None;
            }
            let point = self.local();
            Some(call.identify(&point.view, point.now.rights_ms()).ok()?.principal())
        };
        record.principal = call.principal().or_else(identified).unwrap_or(PrincipalId::NOBODY);
        match call.object() {
            _ if record.key.is_some() => {}
            Some(RefusalAuditTarget::Key(key)) => record.key = Some(key),
            Some(RefusalAuditTarget::Instance(instance)) => {
                record.details.instance = Some(instance)
            }
            None => {}
        }
    }

    fn record_refusal(
        &self,
        name: &str,
        error: &ApiError,
        complete: impl FnOnce(&mut DataPlaneRecord),
    ) {
        let Some(journal) = &self.config.audit.refusals else { return };
        if verdict(error) != AuditOutcome::Refused {
            return;
        }
        let mut refused = DataPlaneRecord {
            at_ms: self.clock.wall_ms(),
            index: self.view.load().index(),
            principal: PrincipalId::NOBODY,
            operation: Operation::Call,
            key: None,
            version: None,
            verdict: AuditOutcome::Refused,
            reason: Some(DataPlaneRecord::reason_of(name, error.reason_text()).into()),
            request: None,
            bytes: 0,
            details: OptionalAuditFields::default(),
        };
        complete(&mut refused);
        // Ignore write errors: the audit log reports them itself, and the refused call had no effect.
        let _ = journal.append(&[refused]);
    }
}
