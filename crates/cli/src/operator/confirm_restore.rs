//! `conclave operator confirm-restore`.

use conclave_client::v1;
use conclave_core::health::alarms::AlarmKind;

use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::change_json;
use crate::io::output::{CliResult, CommandOutput};

pub(super) async fn run(globals: &GlobalArgs) -> CliResult {
    let question = ConfirmationPrompt::new(globals.yes, "operator confirm-restore")?;
    let client = globals.client()?;
    let alarms = client.status(None).await?.cluster.unwrap_or_default().alarms;
    let waiting = alarms.iter().find(|alarm| alarm.kind == AlarmKind::RestoreUnconfirmed.as_str());
    let held = waiting.map_or("no deletions are reported as on hold", |alarm| &alarm.text);
    let impact = format!(
        "Current status: {held}.\nAfter you confirm, the restore windows of destroyed keys and closed instances will \
         start over. When they expire, the keys will be erased and the instances purged. Restore or reopen any that \
         you still need."
    );
    question.ask(&impact).await?;
    let request = v1::ConfirmRestoreRequest { request_id: globals.request_id() };
    let answer = client.confirm_restore(request).await?;
    let json = change_json!(answer);
    Ok(CommandOutput::new(json, "restore confirmed; all deletion timers are running"))
}
