//! `conclave operator drill`.

use std::path::PathBuf;

use conclave_client::v1;
use serde_json::json;

use super::custodian::CustodianClient;
use super::share_input::ShareInputArgs;
use crate::globals::GlobalArgs;
use crate::io::output::{CliResult, CommandOutput};
use crate::offline::OfflineRunner;

pub(super) async fn run(
    share_file: Option<PathBuf>,
    globals: &GlobalArgs,
    offline: OfflineRunner,
) -> CliResult {
    let custodian = CustodianClient::new(globals, offline)?;
    let share = ShareInputArgs { share_files: Vec::from_iter(share_file) }.read_one().await?;
    let v1::DrillAnswer { index, epoch, .. } = custodian.sign(share, None).await?;
    let text = format!(
        "share {index} of epoch {epoch} is valid\nThe share was not sent; it was only used to sign a challenge on this machine.\n"
    );
    Ok(CommandOutput::new(json!({ "index": index, "good": true, "epoch": epoch }), text))
}
