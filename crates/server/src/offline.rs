//! Dispatches the commands that need no running cluster.

use crate::audit::verify;
use crate::restore::{
    inspect, offsite, recover, restore, retirement, survey, verify, write_ledger,
};
use conclave_cli::offline::{OfflineResult, OfflineTask};
use conclave_client::{Error, Reason};
use conclave_crypto::seal::commitment::sign;
use conclave_crypto::seal::share::Share;
use data_encoding::BASE64;
use std::future::Future;
use std::pin::Pin;

/// Runs a CLI operation that needs no running cluster, such as a restore or an audit log check.
pub fn run(work: OfflineTask) -> Pin<Box<dyn Future<Output = OfflineResult>>> {
    Box::pin(async move {
        match work {
            OfflineTask::Inspect { file } => inspect(&file),
            OfflineTask::Verify { file } => verify(&file),
            OfflineTask::WriteLedger { file, out } => write_ledger(&file, out),
            OfflineTask::Restore { file, data_dir, ledgers, accepted_s } => {
                restore(&file, &data_dir, &ledgers, accepted_s).await
            }
            OfflineTask::Survey(asked) => survey(&asked).await,
            OfflineTask::Retire { data_dir } => retirement::retire(&data_dir).await,
            OfflineTask::Download { bucket, identity, file, ledger } => {
                offsite::download(&bucket, &identity, &file, &ledger).await
            }
            OfflineTask::UnwrapVersions { data_dir, shares } => {
                offsite::unwrap_versions(&data_dir, &shares)
            }
            OfflineTask::VerifyAudit { folder, anchors } => {
                verify::check(&folder, anchors.as_deref())
            }
            OfflineTask::Sign { share, keyspace, message } => {
                let epoch = share.header().epoch;
                let share = Share::from_text(&share).map_err(|error| {
                    Error::new(
                        Reason::ShareDamaged,
                        error.to_string(),
                        "compare the share with the original",
                    )
                })?;
                let signature = sign(keyspace, epoch, &share, &message);
                Ok((BASE64.encode(&signature).into(), String::new()))
            }
            OfflineTask::RecoverQuorum(asked) => recover(&asked).await,
            OfflineTask::MigrateVault { source, client, instance, lock_export, dry_run } => {
                crate::migrate::vault::run(&source, &client, &instance, lock_export, dry_run).await
            }
            OfflineTask::MigrateData { from, data_dir, discard_incomplete_write } => {
                crate::migrate::data::run(from, data_dir, discard_incomplete_write).await
            }
        }
    })
}
