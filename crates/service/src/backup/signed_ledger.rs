//! The ledger of an off-site backup: its text, followed by a signature of the command key. Anybody can encrypt to an age
//! recipient, and a forged ledger could purge every key in a restore.

use super::BackupManager;
use crate::error::ApiError;
use conclave_core::keys::use_purpose::sha256;
use conclave_core::restore::ledger::LedgerWriter;
use conclave_core::seal::command_signing_key::is_signed;
use std::convert::Infallible;
use uuid::Uuid;

impl BackupManager {
    /// Returns the signed ledger of the current state.
    ///
    /// # Errors
    /// The node is sealed.
    pub async fn signed_ledger(&self, cluster: Uuid) -> Result<Vec<u8>, ApiError> {
        let (state, now_ms) = (self.ctx.replica().state(), self.ctx.clock.wall_ms());
        let write = move || {
            let mut text = String::new();
            let Ok(mut writer) =
                LedgerWriter::start(&*state, state.applied_index(), cluster, |part| {
                    // This heading tells a restore that the cluster may have run on.
                    if text.is_empty() {
                        text = LedgerWriter::saved_heading(cluster)
                    } else {
                        text += part
                    }
                    Ok::<_, Infallible>(())
                });
            let text = (text + &writer.mark(now_ms)).into_bytes();
            (message(&text), text)
        };
        let (message, mut text) = self
            .ctx
            .spawn_blocking(write)
            .await
            .map_err(|_| ApiError::no_quorum("the node is stopping"))?;
        text.extend(self.key_use.seal.sign(&self.seal()?, &message).ok_or_else(ApiError::sealed)?);
        Ok(text)
    }
}

/// Returns the text of a ledger if this command key has signed it.
pub fn verified<'a>(signed: &'a [u8], command_key: &[u8; 32]) -> Option<&'a [u8]> {
    let (text, signature) = signed.split_last_chunk::<64>()?;
    is_signed(command_key, &message(text), signature).then_some(text)
}

fn message(text: &[u8]) -> Vec<u8> {
    [&b"conclave off-site ledger v1\n"[..], &sha256(text)].concat()
}
