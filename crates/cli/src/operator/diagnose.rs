//! `conclave operator diagnose`.

use conclave_client::v1;
use serde_json::{Value, json};

use crate::globals::GlobalArgs;
use crate::io::output::{CliResult, CommandOutput};
use crate::io::table;
use conclave_conventions::exit;

/// Has each node run its own diagnostics. An unavailable node is reported as a finding too.
pub(super) async fn run(globals: &GlobalArgs) -> CliResult {
    let mut found: Vec<(String, v1::Finding)> = Vec::new();
    for (client, addr) in globals.client_per_node()?.iter().zip(globals.addrs()) {
        match client.diagnose().await {
            Ok(answer) => {
                let node = answer.node.to_string();
                found.extend(answer.findings.into_iter().map(|finding| (node.clone(), finding)));
            }
            Err(error) if error.is_unavailable() => {
                let finding = v1::Finding {
                    what: "reach".to_owned(),
                    level: v1::FindingLevel::Error.into(),
                    text: error.message,
                    next: conclave_conventions::advice::with_cli_names(&error.next),
                };
                found.push((addr, finding));
            }
            Err(error) => return Err(error.into()),
        }
    }
    let json: Vec<Value> = found
        .iter()
        .map(|(node, finding)| {
            json!({
                "node": node,
                "what": finding.what,
                "level": level(finding),
                "text": finding.text,
                "next": finding.next,
            })
        })
        .collect();
    let rows = found.iter().map(|(node, finding)| {
        let text = match finding.next.is_empty() {
            true => finding.text.clone(),
            false => format!("{}; {}", finding.text, finding.next),
        };
        [node.clone(), level(finding).to_owned(), finding.what.clone(), text]
    });
    let text = table::table(["NODE", "LEVEL", "CHECK", "RESULT"], rows);
    let is_bad = found.iter().any(|(_, finding)| finding.level() == v1::FindingLevel::Error);
    let answer = CommandOutput::new(json!({"findings": json}), text);
    Ok(answer.with_code(if is_bad { exit::REFUSED } else { exit::DONE }))
}

fn level(finding: &v1::Finding) -> &'static str {
    match finding.level() {
        v1::FindingLevel::Unspecified | v1::FindingLevel::Ok => "ok",
        v1::FindingLevel::Warning => "warning",
        v1::FindingLevel::Error => "error",
    }
}
