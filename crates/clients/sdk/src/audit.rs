//! Audit log calls.

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;
use crate::transport::retry::RetryKind;

/// Calls of `conclave.v1.Audit`.
impl Client {
    /// Lists the newest audit records from all nodes, including refused operations. For the next page, set `before` to
    /// this response's `looked_back_to`.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
    pub async fn list_audit(
        &self,
        request: v1::ListAuditRequest,
    ) -> Result<v1::ListAuditAnswer, Error> {
        self.call_as::<rpc::ListAudit>(RetryKind::LongRead, request).await
    }

    /// Reads audit records in the order they were written. To continue, set `after` to the last response's `next`.
    ///
    /// # Errors
    /// As for [`Client::list_audit`].
    pub async fn read_audit(
        &self,
        request: v1::ReadAuditRequest,
    ) -> Result<v1::ReadAuditAnswer, Error> {
        self.call_as::<rpc::ReadAudit>(RetryKind::LongRead, request).await
    }

    /// Reads one page of the data for an auditor's report. To continue, set `after` to the last response's `next`.
    ///
    /// # Errors
    /// As for [`Client::list_audit`].
    pub async fn read_report_data(
        &self,
        request: v1::ReadReportDataRequest,
    ) -> Result<v1::ReadReportDataAnswer, Error> {
        self.call_as::<rpc::ReadReportData>(RetryKind::LongRead, request).await
    }

    /// Has a node compute the report of the client's instance, for which the role Auditor on that instance is enough.
    ///
    /// # Errors
    /// As for [`Client::list_audit`].
    pub async fn get_instance_report(
        &self,
        request: v1::GetInstanceReportRequest,
    ) -> Result<v1::GetInstanceReportAnswer, Error> {
        self.call_as::<rpc::GetInstanceReport>(RetryKind::LongRead, request).await
    }
}
