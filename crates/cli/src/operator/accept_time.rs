//! `conclave operator accept-time`.

use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{CliResult, CommandOutput};
use crate::io::values::{time_json, time_text};
use clap::Args;
use conclave_client::{Error, Reason, v1};
use serde_json::json;

/// Arguments of `operator accept-time`.
#[derive(Debug, Args)]
pub struct AcceptArgs {
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn accept(args: &AcceptArgs, globals: &GlobalArgs) -> CliResult {
    let question = ConfirmationPrompt { yes: args.yes, command: "operator accept-time" };
    question.ensure_can_confirm()?;
    let client = globals.client()?;
    let status = client.status(None).await?;
    if status.short_form {
        let message = "only an Administrator can say that the clocks are right";
        return Err(Error::new(
            Reason::PermissionDenied,
            message,
            "use their credential: `token_file`",
        )
        .into());
    }
    let cluster = status.cluster.unwrap_or_default();
    let now = cluster.cluster_time.as_ref();
    let Some(v1::TimeJump { held_s: ahead_s, .. }) = cluster.time_jump else {
        let json = json!({"cluster_time": time_json(now), "log_index": null, "replayed": false});
        return Ok(CommandOutput::new(
            json,
            "cluster time follows the clocks: there is nothing to accept",
        ));
    };
    let ahead = i64::try_from(ahead_s).unwrap_or(i64::MAX);
    let then = now
        .map(|at| prost_types::Timestamp { seconds: at.seconds.saturating_add(ahead), nanos: 0 });
    let (now, then) =
        (time_text(now).unwrap_or_default(), time_text(then.as_ref()).unwrap_or_default());
    let impact = format!(
        "When a Manager has agreed, cluster time goes from {now} to {then}. Keys that are due by then are destroyed at once."
    );
    question.ask(&impact).await?;
    let request = v1::AcceptTimeRequest { request_id: globals.request_id(), ahead_s };
    let answer = client.accept_time(request).await?;
    let json = json!({
        "cluster_time": time_json(answer.cluster_time.as_ref()),
        "log_index": answer.log_index,
        "replayed": answer.replayed,
    });
    let at = time_text(answer.cluster_time.as_ref()).unwrap_or_default();
    Ok(CommandOutput::new(json, format!("cluster time goes on from {at}")))
}
