//! `conclave operator confirm-restore`.

use conclave_client::v1;
use conclave_core::health::alarms::AlarmKind;

use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::change_json;
use crate::io::output::{CliResult, CommandOutput};

pub(super) async fn run(yes: bool, globals: &GlobalArgs) -> CliResult {
    let question = ConfirmationPrompt::new(yes, "operator confirm-restore")?;
    let client = globals.client()?;
    let alarms = client.status(None).await?.cluster.unwrap_or_default().alarms;
    let waiting = alarms.iter().find(|alarm| alarm.kind == AlarmKind::RestoreUnconfirmed.as_str());
    let held = waiting.map_or("the status shows no deletion on hold", |alarm| &alarm.text);
    let impact = format!(
        "Now {held}. After the confirmation, destroyed keys and closed instances get their full windows again, and \
         will then be erased and purged. Restore or reopen those that are still needed."
    );
    question.ask(&impact).await?;
    let request = v1::ConfirmRestoreRequest { request_id: globals.request_id() };
    let answer = client.confirm_restore(request).await?;
    let json = change_json!(answer);
    Ok(CommandOutput::new(json, "the restore is confirmed: all deletion timers run"))
}
