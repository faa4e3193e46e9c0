//! `GetInstanceReport`. A report is computed from the whole log, which a team must not read, so the node computes a team's.

use super::AuditService;
use conclave_core::access::roles::Action;
use conclave_core::ids::InstanceId;
use conclave_formats::Reason;
use conclave_formats::limits::MAX_INSTANCE_REPORT;
use conclave_proto::v1;
use conclave_report::collect::{Period, Source, collect};
use conclave_report::output::{Format, MemoryBudget, ReportError, Spool};
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::principals::Reach;
use conclave_service::request::read_point::ViewAndTime;
use conclave_service::request::validate;

static BUDGET: MemoryBudget = MemoryBudget::new(MAX_INSTANCE_REPORT);

impl AuditService {
    pub(super) async fn get_instance_report(
        &self,
        call: &CallContext,
        request: &v1::GetInstanceReportRequest,
    ) -> Result<v1::GetInstanceReportAnswer, ApiError> {
        validate::time("from", request.from)?;
        validate::time("before", request.before)?;
        let point = self.ctx.fresh(call).await?;
        let instance = match point.instances_with(call, Action::ReadAudit)? {
            Reach::Cluster => point.within(call)?,
            Reach::Instances(own) => point.own_instance(call, &own)?,
        };

        let _slot = self.ctx.instance_reports.acquire(instance).await.ok_or_else(|| {
            let message = "other reports of this instance are being computed";
            ApiError::new(Reason::RateLimited, message, "try again when they are done")
        })?;
        let source = OwnPages { service: self, call, point: &point, instance };
        let period = Period { since: request.from, until: request.before };
        let json = source.json(period).await.map_err(|Failure(error)| error)?;
        Ok(v1::GetInstanceReportAnswer { json })
    }
}

/// The pages of `ReadReportData`, which never leave the node.
struct OwnPages<'a> {
    service: &'a AuditService,
    call: &'a CallContext,
    point: &'a ViewAndTime,
    instance: InstanceId,
}

impl OwnPages<'_> {
    async fn json(&self, period: Period) -> Result<String, Failure> {
        let report = collect(self, period, Spool::in_memory(&BUDGET)).await?;

        let mut json = String::new();
        for chunk in report.render(Format::Json) {
            json += &chunk?;
            if json.len() > MAX_INSTANCE_REPORT {
                return Err(too_large());
            }
        }
        Ok(json)
    }
}

impl Source for OwnPages<'_> {
    type Error = Failure;

    async fn read(
        &self,
        request: v1::ReadReportDataRequest,
    ) -> Result<v1::ReadReportDataAnswer, Failure> {
        let page = self.service.report_page(self.call, self.point, Some(self.instance), &request);
        page.await.map_err(Failure)
    }
}

struct Failure(ApiError);

impl From<ReportError> for Failure {
    fn from(error: ReportError) -> Self {
        match error {
            ReportError::EmptyPeriod { .. } => Self(ApiError::field("from", error)),
            ReportError::TooLarge => too_large(),
            _ => Self(ApiError::alarm("the node cannot read its own report data")),
        }
    }
}

fn too_large() -> Failure {
    let message = format!("the report is larger than {} MiB", MAX_INSTANCE_REPORT >> 20);
    let next = "choose a shorter period, or ask an Auditor of the cluster for the report";
    Failure(ApiError::new(Reason::TooLarge, message, next))
}
