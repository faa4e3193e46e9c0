//! Tests of the details that an approver is shown before approving, in the CLI and in the console.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use conclave_harness::cluster::network::LOCAL_PORT;
use conclave_harness::terminal::Terminal;
use conclave_harness::{CliRunner, Cluster, Failure, Result, ensure, wait_until};
use serde_json::Value;

use crate::common::{all_of, contains_all, single_node, tenant, waits};

/// The details that an approver must be shown about the deletion of the key `orders`.
const FACTS: [&str; 7] = [
    "shop",
    "orders, sales",
    "billing-app",
    "Encrypt",
    "s3:archive",
    "What cannot be undone",
    "restored for 30d. After that, data encrypted with it can never be decrypted again.",
];
const REASON: &str = "<b>CHG-7</b>: 100% moved to \"größer\"";

/// Fixture: the instance `shop` with the in-use key `orders`, under a policy. `admin` requests, `mary` approves.
struct ApprovalReviewFixture {
    cluster: Cluster,
    admin: CliRunner,
    mary: CliRunner,
    key_id: String,
}

impl ApprovalReviewFixture {
    fn open() -> Result<ApprovalReviewFixture> {
        let cluster = single_node(&[
            ("CONCLAVE__DEVELOPMENT__ENABLED", "true"),
            ("CONCLAVE__CONSOLE__ENABLED", "true"),
        ])?;
        let admin = cluster.cli().var("CONCLAVE_INSTANCE", "shop");
        admin.ok(&["instance", "create", "shop"])?;
        let mary = tenant(&cluster, "mary", "Manager", "shop")?;
        let app = tenant(&cluster, "billing-app", "Reader", "shop")?;
        let key_id = text(&admin.json(&["key", "create", "orders"])?["key"]["id"]);
        admin.ok(&["key", "alias", "add", "orders", "sales"])?;
        admin.ok(&["key", "register", "orders", "s3:archive"])?;
        admin.ok(&["key", "update", "orders", "--dual-auth", "--yes"])?;
        app.stdin(b"data").ok(&["encrypt", &key_id])?;
        wait_until(Duration::from_secs(30), "the count of a use", || {
            let impact = admin.json(&["key", "impact", "orders"]).map_err(|it| it.to_string())?;
            impact["recent"][0].is_object().then_some(()).ok_or_else(|| impact.to_string())
        })?;
        Ok(ApprovalReviewFixture { cluster, admin, mary, key_id })
    }

    fn request_deletion(&self, more: &[&str]) -> Result<String> {
        let delete = ["key", "delete", "orders", "--force", "--yes", "-o", "json"];
        Ok(text(&waits(&self.admin.run(&[&delete, more].concat())?)?["id"]))
    }

    fn request(&self, id: &str) -> Result<Value> {
        Ok(self.mary.json(&["approval", "show", id])?["approval_request"].take())
    }
}

#[test]
fn approvers_see_what_they_approve() -> Result<()> {
    let shop = ApprovalReviewFixture::open()?;
    let id = shop.request_deletion(&[])?;
    let mary = ConsoleTestBrowser::sign_in(&shop.cluster, "mary.token")?;
    let shown = shop.mary.ok(&["approval", "show", &id])?.text();
    all_of([
        contains_all("approval show", &shown, &FACTS),
        contains_all("the console", &mary.get(&format!("/console/approvals/{id}"))?, &FACTS),
        a_terminal_asks_first(&shop, &id),
    ])?;
    shop.admin.ok(&["approval", "withdraw", &id])?;
    the_console_takes_a_reason(&shop)?;

    shop.admin.refused(
        &["key", "delete", "orders", "--yes", "--reason", "a\nb"],
        2,
        "INVALID_ARGUMENT",
    )?;
    let id = shop.request_deletion(&["--reason", REASON])?;
    let request = shop.request(&id)?;
    let is_whole = request["reason"] == REASON && request["impact"]["recent"][0]["count"] == 1;
    ensure(is_whole, || request.to_string())?;
    contains_all("approval show", &shop.mary.ok(&["approval", "show", &id])?.text(), &[REASON])?;
    let page = mary.get(&format!("/console/approvals/{id}"))?;
    ensure(page.contains("CHG-7") && page.contains("größer") && !page.contains("<b>"), || {
        page.clone()
    })?;
    let (code, screen) = answer(&shop.mary, &["approval", "approve", &id], "yes")?;
    contains_all("the question", &screen, &[REASON])?;
    ensure(code == 0 && shop.request(&id)?["state"] == "executed", || screen)?;

    losing_a_needed_approver_is_announced(&shop)?;
    two_managers_remove_the_administrator(&shop)
}

fn losing_a_needed_approver_is_announced(shop: &ApprovalReviewFixture) -> Result<()> {
    const WARNING: &str = "policy in the scope instance:shop needs 2 and will have 1";

    let (code, screen) = answer(&shop.admin, &["principal", "disable", "mary"], "no")?;
    contains_all("the question", &screen, &[WARNING])?;
    ensure(code == 2, || screen)?;
    shop.mary.ok(&["key", "list"])?;

    let in_script = shop.admin.ok(&["principal", "disable", "mary"])?;
    contains_all("the warning", &in_script.stderr, &[WARNING])?;
    shop.mary.refused(&["key", "list"], 1, "UNAUTHENTICATED").map(drop)
}

fn two_managers_remove_the_administrator(shop: &ApprovalReviewFixture) -> Result<()> {
    let ann = tenant(&shop.cluster, "ann", "Viewer", "shop")?;
    let bob = tenant(&shop.cluster, "bob", "Viewer", "shop")?;
    for name in ["ann", "bob"] {
        shop.admin.ok(&["role", "bind", "Manager", "--principal", name, "--scope=cluster"])?;
    }
    shop.admin.ok(&["policy", "set", "cluster", "--preset", "dual-control", "--unsigned"])?;
    let request_to_disable = |name: &str| -> Result<String> {
        Ok(text(&waits(&ann.run(&["principal", "disable", name, "-o", "json"])?)?["id"]))
    };

    for name in ["ann", "bob"] {
        shop.admin.ok(&["principal", "suspend", name])?;
    }
    ann.ok(&["principal", "suspend", "admin", "--accept=last-administrator"])?;
    shop.admin.refused(&["operator", "seal", "--yes"], 1, "PERMISSION_DENIED")?;

    let id = request_to_disable("admin")?;
    shop.admin.refused(&["approval", "reject", &id], 1, "SAME_PRINCIPAL")?;
    bob.ok(&["approval", "approve", &id, "--yes"])?;
    shop.admin.refused(&["key", "list"], 1, "UNAUTHENTICATED")?;

    let shown = bob.ok(&["approval", "show", &request_to_disable("bob")?])?.text();
    contains_all("approval show", &shown, &["too few approvers"])
}

fn a_terminal_asks_first(shop: &ApprovalReviewFixture, id: &str) -> Result<()> {
    let (code, screen) = answer(&shop.mary, &["approval", "approve", id], "no")?;
    ensure(code == 2 && shop.request(id)?["state"] == "open", || {
        format!("approved unasked:\n{screen}")
    })?;
    contains_all("the question", &screen, &FACTS)?;
    contains_all("the question", &screen, &["the key can be restored for 30d", "Type yes"])
}

fn the_console_takes_a_reason(shop: &ApprovalReviewFixture) -> Result<()> {
    let admin =
        ConsoleTestBrowser::sign_in(&shop.cluster, &shop.cluster.token_file().to_string_lossy())?;
    let path = format!("/console/keys/{}/delete", shop.key_id);
    let hidden = |page: &str, name: &str| between(page, &format!("name=\"{name}\" value=\""), "\"");
    let fields = format!("session={}&force=yes", hidden(&admin.get("/console")?, "session")?);
    let page = admin.send("POST", &path, &fields)?;
    contains_all("the confirmation", &page, &["name=\"reason\""])?;

    let terms = hidden(&page, "confirmed")?;
    let name = between(&page, "Type <code>", "<")?;
    let fields = format!("{fields}&confirmed={terms}&typed={name}&reason=gr%C3%BCn+50%25");
    let id = between(&admin.send("POST", &path, &fields)?, "/console/approvals/", "\r")?;
    let request = shop.request(&id)?;
    ensure(request["reason"] == "grün 50%", || request.to_string())?;
    shop.admin.ok(&["approval", "withdraw", &id]).map(drop)
}

/// Runs a command in a terminal, with the reply to its prompt typed ahead.
fn answer(cli: &CliRunner, args: &[&str], answer: &str) -> Result<(i32, String)> {
    let mut terminal = Terminal::start(cli, args)?;
    terminal.press(&format!("{answer}\n"))?;
    terminal.end()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn between(text: &str, start: &str, end: &str) -> Result<String> {
    let found = text.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    found
        .map(|(found, _)| found.to_owned())
        .ok_or_else(|| Failure::violation(format!("no {start} in {text}")))
}

/// A web console session on the local listener of node 1.
struct ConsoleTestBrowser {
    address: String,
    cookie: String,
}

impl ConsoleTestBrowser {
    fn sign_in(cluster: &Cluster, token_file: &str) -> Result<ConsoleTestBrowser> {
        let address = format!("{}:{LOCAL_PORT}", cluster.network().local_ip(1));
        let anonymous = ConsoleTestBrowser { address, cookie: String::new() };
        let token = fs::read_to_string(cluster.dir().join(token_file))?;
        let fields = format!("token={}", token.trim());
        let response = anonymous.send("POST", "/console/sign-in", &fields)?;
        Ok(ConsoleTestBrowser { cookie: between(&response, "set-cookie: ", ";")?, ..anonymous })
    }

    fn get(&self, path: &str) -> Result<String> {
        self.send("GET", path, "")
    }

    /// Returns the whole response, with its headers.
    fn send(&self, method: &str, path: &str, form: &str) -> Result<String> {
        let ConsoleTestBrowser { address, cookie } = self;
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(Duration::from_secs(30)))?;
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\ncookie: {cookie}\r\n\
             sec-fetch-site: same-origin\r\ncontent-type: application/x-www-form-urlencoded\r\n\
             content-length: {}\r\n\r\n{form}",
            form.len()
        );
        stream.write_all(request.as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    }
}
