use crate::testing::{FakeCluster, reason};
use conclave_core::health::alarms::AlarmKind;
use conclave_proto::v1;
use conclave_service::ports::{DiagnosticFinding, FindingSeverity, HostCheckHook};
use std::sync::Arc;

#[tokio::test]
async fn diagnose_reports_local_findings_and_problems_of_other_nodes() {
    let cluster = FakeCluster::of(2, |config| {
        let what = "disk_sync";
        let found = DiagnosticFinding {
            what,
            level: FindingSeverity::Ok,
            text: "fast".to_owned(),
            next: "",
        };
        config.diagnose = HostCheckHook(Some(Arc::new(move || vec![found.clone()])));
    });
    let (cluster, admin, _) = cluster.opened().await;
    let olga = admin.colleague("olga", "Operator").await;
    let refused = admin.diagnose(v1::DiagnoseRequest {}).await.unwrap_err();
    assert_eq!(reason(&refused), "PERMISSION_DENIED");
    cluster.nodes[1].alarms.raise(AlarmKind::DiskFull, "no room", "free some", 0);
    let found = olga.diagnose(v1::DiagnoseRequest {}).await.unwrap().findings;
    let found: Vec<_> = found.iter().map(|it| (&it.what[..], it.level(), &it.text[..])).collect();
    let expected = [
        ("disk_sync", v1::FindingLevel::Ok, "fast"),
        ("disk_full", v1::FindingLevel::Error, "node 2: no room"),
    ];
    assert_eq!(found, expected);
}
