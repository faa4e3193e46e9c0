//! The manual's tables of endpoints agree with the routers, and with the actions that this folder's rows have proved.
//!
//! `tests/programs` compares the unsupported operations of AWS KMS with a node and with AWS's own list.

use super::row::Row;
use super::{aws_kms, key_protect, transit};
use crate::protocols::fixture::{Node, Reply};
use conclave_api::testing::TestCaller;
use conclave_key_protect::ControllerOperation;
use conclave_transit::{KeyOperation, MountOperation, SystemOperation};
use http::Request;
use std::collections::BTreeSet;

/// The heading of the first table of requests. These tables fill the rest of the page.
const SUPPORTED: &str = "### Use keys";
/// The heading below which a page lists the requests that fail.
const UNSUPPORTED: &str = "### Not supported";
/// Suits all requests about mounts. The others are refused before their body matters.
const BODY: &str = r#"{"type": "transit", "from": "shop", "to": "store"}"#;

/// Lists a router's operations: the name that rows have for each, and its name in the audit log.
macro_rules! router {
    ($prefix:literal, $table:ty) => {
        <$table>::ALL.iter().map(|it| (format!("{}{it:?}", $prefix), it.audited().name))
    };
}

#[tokio::test]
async fn the_transit_page_lists_every_endpoint_with_its_actions() {
    let page = Page::read("vault-reference.md", "/v1/");
    let operations = router!("Mount", MountOperation)
        .chain(router!("Key", KeyOperation))
        .chain(router!("System", SystemOperation));
    page.check_actions(operations.collect(), &transit::rows());
    page.check_requests().await;

    // The operations below `sys` and `auth` have no rows. A Viewer lacks all the actions that they may need.
    let node = Node::new().await;
    let viewer = node.admin.colleague("vera", "Viewer").await;
    page.send(&node, &node.admin, "PUT sys/mounts/shop").await.is(204);
    for endpoint in page.supported.iter().filter(|it| it.operation.starts_with("transit:system/")) {
        let request = match endpoint.operation.as_str() {
            "transit:system/Mount" => endpoint.request.clone(),
            // Later requests need the token.
            "transit:system/RevokeToken" => continue,
            _ => endpoint.request.replace("PATH", "shop"),
        };
        let reply = page.send(&node, &viewer, &request).await;
        match code_spans(&endpoint.actions).next() {
            Some(action) => _ = reply.is(403).has(&format!("action {action}")),
            None => _ = reply.lacks("requires the action"),
        }
    }
}

#[tokio::test]
async fn the_key_protect_page_lists_every_endpoint_with_its_actions() {
    let page = Page::read("key-protect.md", "/api/v2/");
    let operations =
        router!("", conclave_key_protect::Operation).chain(router!("", ControllerOperation));
    page.check_actions(operations.collect(), &key_protect::rows());
    page.check_requests().await;
}

#[test]
fn the_aws_kms_page_lists_every_operation_with_its_actions() {
    let page = Page::read("aws-reference.md", "");
    let of_sts = ["aws-sts:GetCallerIdentity", "aws-sts:AssumeRoleWithWebIdentity"];
    let operations =
        router!("", conclave_aws_kms::Operation).chain(of_sts.map(|name| (name.to_owned(), name)));
    page.check_actions(operations.collect(), &aws_kms::rows());
    for endpoint in &page.supported {
        assert_eq!(endpoint.operation.split(':').nth(1), Some(endpoint.request.as_str()));
    }
}

/// The tables of one page.
struct Page {
    name: &'static str,
    /// What precedes a path that does not start with a slash.
    base: &'static str,
    supported: Vec<Endpoint>,
    /// Each request, with the response that it gets.
    unsupported: Vec<(String, String)>,
}

/// A line of a table of supported requests.
struct Endpoint {
    request: String,
    actions: String,
    /// The name in the audit log. It is empty if the request is not audited.
    operation: String,
    notes: String,
}

impl Page {
    fn read(name: &'static str, base: &'static str) -> Page {
        let path = format!("{}/../../../docs/clients/{name}", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(path).unwrap();
        let (_, tables) = text.split_once(SUPPORTED).unwrap();
        let (supported, unsupported) = tables.split_once(UNSUPPORTED).unwrap();
        let first_span = |cell: &str| code_spans(cell).next().unwrap_or_default().to_owned();
        let supported = table_lines(supported).into_iter().map(|cells| Endpoint {
            request: first_span(cells[0]),
            actions: cells[1].to_owned(),
            operation: first_span(cells[2]),
            notes: cells[3].to_owned(),
        });
        let unsupported = table_lines(unsupported).into_iter().flat_map(|cells| {
            let response = cells[1];
            code_spans(cells[0]).map(move |request| (request.to_owned(), response.to_owned()))
        });
        Page { name, base, supported: supported.collect(), unsupported: unsupported.collect() }
    }

    /// An operation's first row is its usual case. The page must mention the actions of its other rows too.
    fn check_actions(&self, operations: Vec<(String, &str)>, rows: &[Row]) {
        let listed = self.supported.iter().map(|it| it.operation.as_str());
        let listed: BTreeSet<_> = listed.filter(|it| !it.is_empty()).collect();
        let served: BTreeSet<_> = operations.iter().map(|it| it.1).collect();
        let differing: Vec<_> = listed.symmetric_difference(&served).collect();
        assert!(differing.is_empty(), "only {} or only the router has {differing:?}", self.name);

        for (name, audited) in operations {
            let endpoint = self.supported.iter().find(|it| it.operation == audited).unwrap();
            for (number, row) in rows.iter().filter(|it| it.operation == name).enumerate() {
                if number == 0 {
                    assert_eq!(endpoint.actions, actions_cell(row), "{}: {audited}", self.name);
                }
                let mentioned: Vec<_> =
                    code_spans(&endpoint.actions).chain(code_spans(&endpoint.notes)).collect();
                for action in row.needs.iter().flatten().copied().chain(row.reveals.map(|it| it.0))
                {
                    assert!(mentioned.contains(&action), "{}: {audited} omits {action}", self.name);
                }
            }
        }
    }

    /// Sends each request. The audit record of a refusal tells which operation the router took it for.
    async fn check_requests(&self) {
        let node = Node::with_shares().await.0;
        let unknown_caller = node.nobody.showing("wrong");
        for endpoint in &self.supported {
            node.refusals.take();
            let reply = self.send(&node, &unknown_caller, &endpoint.request).await;
            let refusals = node.refusals.take();
            let operation = refusals.first().and_then(|it| it.details.client_operation.as_deref());
            let subject = format!("{}: {}: {reply:?}", self.name, endpoint.request);
            assert_eq!(operation.unwrap_or_default(), endpoint.operation, "{subject}");
            assert_eq!(reply.0.status().is_success(), endpoint.operation.is_empty(), "{subject}");
        }
        assert!(!self.unsupported.is_empty());
        for (request, status) in &self.unsupported {
            let reply = self.send(&node, &node.admin, request).await;
            assert_eq!(reply.0.status().as_str(), status, "{}: {request}: {reply:?}", self.name);
        }
    }

    /// Sends a request as the page writes it. Its placeholders are valid names.
    async fn send(&self, node: &Node, who: &TestCaller, request: &str) -> Reply {
        let (method, path) = request.split_once(' ').unwrap();
        let base = if path.starts_with('/') { "" } else { self.base };
        let request = Request::builder().method(method).uri(format!("{base}{path}"));
        let body = if matches!(method, "PUT" | "POST") { BODY } else { "" };
        node.send(who, request.header("bluemix-instance", "default"), body).await
    }
}

/// Writes the actions of a row as the pages do.
fn actions_cell(row: &Row) -> String {
    let all_of = |actions: &Vec<&str>| match actions.is_empty() {
        true => "None".to_owned(),
        false => format!("`{}`", actions.join("` and `")),
    };
    row.needs.iter().map(all_of).collect::<Vec<_>>().join(", or ")
}

/// Returns the cells of the table lines that start with a request.
fn table_lines(text: &str) -> Vec<Vec<&str>> {
    let lines = text.lines().filter(|line| line.starts_with("| `"));
    lines.map(|line| line.split('|').skip(1).map(str::trim).collect()).collect()
}

fn code_spans(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}
