//! The download of the auditor's report.

use super::fields;
use crate::display::sentence;
use crate::error::{ConsoleError, PageError, PageResult};
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::{Place, Viewer};
use conclave_core::access::roles::Action;
use conclave_front::InProcessClient;
use conclave_proto::{rpc, v1};
use conclave_report::collect::{Period, Source, collect};
use conclave_report::output::{Format, MemoryBudget, ReportError, Spool, read_json};
use futures::stream;
use http::StatusCode;
use http_body::Frame;
use http_body_util::StreamBody;
use tonic::body::Body;
use tonic::codegen::Bytes;

/// The rows that a node holds for all running downloads together. An inventory of 100,000 keys takes about a third.
pub const REPORT_BYTES: usize = 128 << 20;

static BUDGET: MemoryBudget = MemoryBudget::new(REPORT_BYTES);

/// Collects the whole report before the download starts, so that a failed call is shown as a page.
pub(super) async fn download(visit: &ConsoleRequest, format: Format) -> PageResult {
    let given = |name: &str| visit.query(name).trim();
    let now_ms = visit.clock.wall_ms();
    let period = Period {
        since: fields::time("First day", given("from"), now_ms)?,
        until: fields::end_of_range("Last day", given("until"), now_ms)?,
    };
    let cluster = Cluster(match given("instance") {
        "" => visit.caller.clone(),
        instance => visit.within(instance)?,
    });

    let spool = Spool::in_memory(&BUDGET);
    let report = if Viewer::of(visit).await?.may(Action::ReadAudit, Place::Cluster) {
        collect(&cluster, period, spool).await?
    } else {
        let request = v1::GetInstanceReportRequest { from: period.since, before: period.until };
        read_json(cluster.0.call::<rpc::GetInstanceReport>(request).await?.json.as_bytes(), spool)?
    };

    let (name, kind) = match format {
        Format::Html => ("audit-report.html", "text/html; charset=utf-8"),
        Format::Json => ("audit-report.json", "application/json"),
    };
    let frames = report.render(format).map(|chunk| chunk.map(Bytes::from).map(Frame::data));
    Ok(ConsoleResponse::file(name, kind, Body::new(StreamBody::new(stream::iter(frames)))))
}

struct Cluster(InProcessClient);

impl Source for Cluster {
    type Error = ConsoleError;

    async fn read(
        &self,
        request: v1::ReadReportDataRequest,
    ) -> Result<v1::ReadReportDataAnswer, ConsoleError> {
        Ok(self.0.call::<rpc::ReadReportData>(request).await?)
    }
}

impl From<ReportError> for ConsoleError {
    fn from(error: ReportError) -> Self {
        let (status, next) = match error {
            ReportError::EmptyPeriod { .. } => (
                StatusCode::BAD_REQUEST,
                "Choose a first day that is neither in the future nor after the last day.",
            ),
            _ => (
                StatusCode::SERVICE_UNAVAILABLE,
                "Wait for other downloads, choose a shorter period or one instance, or run: conclave audit report",
            ),
        };

        PageError {
            status,
            next: next.to_owned(),
            ..PageError::field(&sentence(&error.to_string()))
        }
        .into()
    }
}
