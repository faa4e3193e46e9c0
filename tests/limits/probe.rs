//! Sends input at a limit and just above it to a node whose memory is capped.

use std::fs;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant, UNIX_EPOCH};

use conclave_client::v1::CreateAccessKeyAnswer;
use conclave_core::approvals::policy::ApprovalQuorum;
use conclave_harness::process::cpu_ticks;
use conclave_harness::{CliRunner, Cluster, Failure, Result, Scale, ensure};
use serde_json::{Value, json};

use super::Limit;
use crate::common::{binary, checks_latency};
use crate::https;

/// Runs the program with at most 512 MiB of data.
const MEMORY_CAP: [&str; 4] = ["sh", "-c", "ulimit -d 524288 && exec \"$@\"", "sh"];
const MAX_RESIDENT_KIB: u64 = 256 * 1024;
/// Only the full scale creates more objects than this for one limit.
const MAX_OBJECTS_IN_CI: usize = 100;

/// How a limit is tested. A function returns the error text of a refusal, and `None` for a success.
pub enum Probe {
    /// Sends one input of the given size.
    Size(fn(&Node, usize) -> Result<Option<String>>),
    /// Creates the object with the given number, counted from 1.
    Count(fn(&Node, usize) -> Result<Option<String>>),
    /// Makes a call that is refused with `RATE_LIMITED` after a burst.
    Burst(fn(&Node) -> Result<Option<String>>),
    /// Like `Size`, for an input so large that it is sent only at full scale, and only above the limit.
    Huge(fn(&Node, usize) -> Result<Option<String>>),
    /// Names the file with the test, which needs more than a request.
    In(&'static str),
    /// The limit refuses nothing: it discards, delays or disconnects.
    NoRefusal,
    /// Reaching the limit would take millions of changes.
    OutOfReach,
}

pub struct Node {
    pub cluster: Cluster,
    pid: u32,
    token: String,
    access_key: CreateAccessKeyAnswer,
}

impl Node {
    /// Starts a node with the keys `data` and `signer`.
    pub fn start() -> Result<Node> {
        let mut cluster = Cluster::builder(&binary()?.behind(&MEMORY_CAP))
            .members(1)
            .node_env(1, "CONCLAVE__CONSOLE__ENABLED", "true")
            .node_env(1, "CONCLAVE__NOTICE__ALLOW", r#"["127.0.0.0/8"]"#)
            .start()?;
        cluster.init()?;
        cluster.unseal_all()?;
        let (pid, token) =
            (cluster.node(1).pid()?, fs::read_to_string(cluster.token_file())?.trim().to_owned());
        let mut node = Node { cluster, pid, token, access_key: CreateAccessKeyAnswer::default() };
        node.must("Keys/CreateKey", json!({"alias": "data"}))?;
        node.must("Keys/CreateKey", json!({"alias": "signer", "algorithm": "ed25519"}))?;
        node.cluster.create_operator()?;
        // As many as an approval policy can require.
        for number in 0..ApprovalQuorum::MOST {
            let name = format!("manager-{number}");
            node.must("Access/CreatePrincipal", json!({"name": name}))?;
            node.must(
                "Access/BindRole",
                json!({"role": "Manager", "principal": name, "scope": "cluster"}),
            )?;
        }
        let created = node.must("Access/CreateAccessKey", json!({"principal": "admin"}))?;
        [node.access_key.access_key_id, node.access_key.secret] =
            ["accessKeyId", "secret"].map(|it| created[it].as_str().unwrap().to_owned());
        Ok(node)
    }

    pub fn probe(&mut self, limit: &Limit) -> Result<()> {
        let scale = Scale::from_env().map_err(Failure::harness)?;
        let names_limit = |text: &str| {
            let mut numbers = text.split(|c: char| !c.is_ascii_digit());
            numbers.any(|it| it == limit.value.to_string()) || text.contains(&limit.shown())
        };
        let refuse = match limit.probe {
            Probe::Size(send) => {
                // The input may be wrong in other ways, such as a signature of the right size.
                let at_limit = send(self, limit.value)?;
                ensure(!at_limit.as_deref().is_some_and(names_limit), || {
                    format!("the limit itself is refused: {at_limit:?}")
                })?;
                send
            }
            Probe::Count(_) if scale == Scale::Ci && limit.value > MAX_OBJECTS_IN_CI => {
                return Ok(());
            }
            Probe::Count(create) => {
                for number in 1..=limit.value {
                    let refusal = create(self, number)?;
                    ensure(refusal.is_none(), || {
                        format!("number {number} is refused: {refusal:?}")
                    })?;
                }
                create
            }
            Probe::Burst(call) => {
                let is_limited = |text: &Option<String>| {
                    text.as_ref().is_some_and(|it| it.contains("RATE_LIMITED"))
                };
                let refusals =
                    (0..4 * limit.value).map(|_| call(self)).collect::<Result<Vec<_>>>()?;
                let first = refusals.iter().position(is_limited);
                return ensure(first >= Some(limit.value), || format!("{refusals:?}"));
            }
            Probe::Huge(send) if scale == Scale::Full => send,
            Probe::Huge(_) | Probe::NoRefusal | Probe::OutOfReach => return Ok(()),
            Probe::In(file) => {
                return ensure(super::in_repository(file).exists(), || {
                    format!("{file} is missing")
                });
            }
        };
        let (begun, ticks) = (Instant::now(), cpu_ticks(self.pid)?);
        let refusal = refuse(self, limit.value + 1)?;
        ensure(refusal.as_deref().is_some_and(names_limit), || {
            format!("expected a refusal that names {}: {refusal:?}", limit.value)
        })?;
        let cpu_time = Duration::from_millis(10 * (cpu_ticks(self.pid)? - ticks));
        let time = if checks_latency() { begun.elapsed() } else { cpu_time };
        ensure(time < Duration::from_secs(1), || format!("the refusal took {time:?}"))
    }

    pub fn check_memory(&self) -> Result<()> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid))?;
        let peak = status.lines().find_map(|line| {
            line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse::<u64>().ok()
        });
        ensure(peak.is_some_and(|kib| kib < MAX_RESIDENT_KIB), || {
            format!("the peak is {peak:?} KiB")
        })
    }

    /// Posts `body` as the Administrator, unless `headers` have another credential.
    pub fn post(
        &self,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Vec<u8>>,
    ) -> Result<(u16, String)> {
        let bearer = format!("Bearer {}", self.token);
        let defaults = [("authorization", bearer.as_str()), ("content-type", "application/json")];
        let defaults =
            defaults.into_iter().filter(|(name, _)| headers.iter().all(|it| it.0 != *name));
        https::post_with_status(
            &self.cluster,
            Ipv4Addr::LOCALHOST,
            path,
            &defaults.chain(headers.iter().copied()).collect::<Vec<_>>(),
            body.into(),
        )
    }

    pub fn http(
        &self,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Vec<u8>>,
    ) -> Result<Option<String>> {
        let (status, text) = self.post(path, headers, body)?;
        ensure(status < 500, || format!("status {status}: {text}"))?;
        // The details of a Connect error repeat the message in Base64.
        let error: Value = serde_json::from_str(&text).unwrap_or_default();
        let connect = error["details"][0]["debug"]["reason"]
            .as_str()
            .map(|reason| format!("{reason}: {}", error["message"]));
        Ok((status >= 300).then(|| connect.unwrap_or(text)))
    }

    /// Calls a method such as `Keys/CreateKey` over JSON.
    pub fn call(&self, method: &str, body: Value) -> Result<Option<String>> {
        self.call_with(&[], method, body)
    }

    pub fn call_with(
        &self,
        headers: &[(&str, &str)],
        method: &str,
        body: Value,
    ) -> Result<Option<String>> {
        self.http(&format!("/conclave.v1.{method}"), headers, body.to_string())
    }

    pub fn call_as_operator(&self, method: &str, body: Value) -> Result<Option<String>> {
        let token = fs::read_to_string(self.cluster.dir().join("olga.token"))?;
        self.call_with(&[("authorization", &format!("Bearer {}", token.trim()))], method, body)
    }

    pub fn must(&self, method: &str, body: Value) -> Result<Value> {
        let (status, text) = self.post(&format!("/conclave.v1.{method}"), &[], body.to_string())?;
        ensure(status == 200, || format!("{method}: {text}"))?;
        Ok(serde_json::from_str(&text).unwrap())
    }

    /// Makes a call that prepares the first object of a count.
    pub fn before_first(&self, number: usize, method: &str, body: Value) -> Result<&Self> {
        if number == 1 {
            self.must(method, body)?;
        }
        Ok(self)
    }

    pub fn aws(&self, operation: &str, body: impl ToString) -> Result<Option<String>> {
        let (body, now) = (body.to_string(), UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed());
        let signed = conclave_bench::sigv4::sign(
            &self.access_key,
            self.cluster.address(1),
            operation,
            body.as_bytes(),
            now,
        );
        self.http(
            "/",
            &signed
                .iter()
                .map(|(name, value)| (*name, value.to_str().unwrap()))
                .collect::<Vec<_>>(),
            body,
        )
    }

    /// Runs a shell script in which `conclave` is the program, under the same memory cap.
    pub fn script(&self, script: &str) -> Result<Option<String>> {
        let script = format!(
            "ulimit -d 524288; conclave() {{ \"$0\" \"$@\"; }}
{script}"
        );
        let cli = CliRunner::new(binary()?, self.cluster.dir())
            .addr(self.cluster.address(1))
            .ca(&self.cluster.pki().cert("ca"));
        let out = cli
            .token(&self.cluster.token_file())
            .prefix(["bash", "-c", &script].map(str::to_owned).into())
            .run(&[])?;
        Ok((out.code != 0).then_some(out.stderr))
    }
}
