//! The background job that keeps a node's auto-unseal file current, and unseals the node from it.

use super::stored_keys::{self, KeyName, StoredKey, StoredKeys};
use super::{DeviceError, DeviceOperation, UnsealHardware};
use crate::limits::{CATCH_UP_TIMEOUT, RECORD_TIMEOUT};
use crate::seal::CeremonyCoordinator;
use crate::seal::wrapping_key_handover::check_keys;
use conclave_core::health::alarms::{AlarmKind, Alarms};
use conclave_core::machine::command::{Command, RecordAutoUnseal};
use conclave_core::machine::entry::Caller;
use conclave_core::seal::auto_unseal::UnsealDevice;
use conclave_core::seal::model::SealRecord;
use conclave_core::seal::renewal_model::Renewal;
use conclave_core::state::State;
use conclave_crypto::seal::storage_key::StorageKey;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The delay after a failure. It doubles up to the maximum.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(250);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);

/// Stores and recovers this node's wrapping keys.
pub(crate) struct AutoUnsealJob<'a> {
    pub(crate) node: &'a CeremonyCoordinator,
    pub(crate) hardware: &'a dyn UnsealHardware,
}

impl AutoUnsealJob<'_> {
    /// Runs the job, and raises an alarm in `alarms` while it fails. Never returns.
    pub(crate) async fn run(&self, alarms: &Alarms) {
        self.node.auto_unseal.is_running.store(true, Ordering::SeqCst);
        // After a restart the local state can be older than the file, which would then look invalid.
        if !matches!(self.hardware.read().await, Ok(None)) {
            self.catch_up().await;
        }
        // Separate loops, so that a device that hangs does not delay the erasure after a seal.
        tokio::join!(self.keep_pruning(), self.keep_current(alarms));
    }

    /// Removes from the file what the seal record no longer permits. The state must have passed a read barrier
    /// since the node started.
    pub(crate) async fn prune(&self) -> io::Result<()> {
        self.update(None).await.map(drop)
    }

    async fn catch_up(&self) {
        while self.node.ctx.barrier(CATCH_UP_TIMEOUT).await.is_err() {
            sleep(FIRST_RETRY_DELAY).await;
        }
    }

    fn seal(&self) -> Option<SealRecord> {
        State(&*self.node.ctx.replica().state()).seal()
    }

    /// Writes the permitted part of `new`, or else of the file. Returns what the file then holds.
    async fn update(&self, new: Option<StoredKeys>) -> io::Result<Option<StoredKeys>> {
        let _guard = self.node.auto_unseal.file_lock.lock().await;
        let before = self.hardware.read().await?;
        let Some(seal) = self.seal() else { return Ok(None) };
        let old = before.as_deref().and_then(|bytes| minicbor::decode::<StoredKeys>(bytes).ok());
        if before.is_some() && old.is_none() {
            tracing::warn!(
                "the auto-unseal file is damaged, and will be replaced after the next unseal"
            );
        }
        let kept = [new, old].into_iter().flatten().find_map(|keys| keys.pruned(&seal));
        let after = kept.as_ref().map(minicbor::to_vec).transpose().map_err(io::Error::other)?;
        if after != before {
            self.hardware.replace(after).await?;
            let keys = kept.as_ref().map_or(0, |kept| kept.keys.len());
            tracing::info!(keys, "the auto-unseal file was updated");
        }
        Ok(kept)
    }

    async fn keep_pruning(&self) {
        let mut changes = self.node.key_use.seal.changes();
        while changes.changed().await.is_ok() {
            // The other loop reports an error, and retries.
            self.prune().await.ok();
        }
    }

    async fn keep_current(&self, alarms: &Alarms) {
        let (mut changes, progress) = (self.node.key_use.seal.changes(), &self.node.auto_unseal);
        let (mut is_verified, mut delay) = (false, FIRST_RETRY_DELAY);
        loop {
            changes.mark_unchanged();
            let result = self.step(&mut is_verified).await;
            progress.is_ready.store(result == Ok(true), Ordering::SeqCst);
            let Err(DeviceError { problem, next }) = result else {
                alarms.clear(AlarmKind::AutoUnsealFails);
                delay = FIRST_RETRY_DELAY;
                changes.changed().await.ok();
                continue;
            };
            let text = match self.node.key_use.seal.is_open() {
                true => format!("the node cannot store its keys for auto-unseal: {problem}"),
                false => format!("the node cannot unseal itself: {problem}"),
            };
            if !alarms.list().iter().any(|alarm| alarm.text == text) {
                tracing::warn!(next, "{text}");
            }
            alarms.raise(AlarmKind::AutoUnsealFails, text, next, self.node.ctx.clock.wall_ms());
            timeout(delay, changes.changed()).await.ok();
            delay = (delay * 2).min(MAX_RETRY_DELAY);
        }
    }

    /// Unseals the node or stores its keys, if either is due. Returns whether it would unseal itself after a restart.
    /// `is_verified` is whether this process has seen the device decrypt the file.
    async fn step(&self, is_verified: &mut bool) -> Result<bool, DeviceError> {
        let stored = self.update(None).await;
        let Some(seal) = self.seal() else { return Ok(false) };
        let Some(device) = seal.unseal_device() else {
            return stored.map(|_| false).map_err(file_error);
        };
        if !self.node.key_use.seal.is_open() {
            let stored = stored.map_err(file_error)?.filter(|stored| stored.can_unseal(&seal));
            let Some(stored) = stored else { return Ok(false) };
            *is_verified = false;
            *is_verified = self.unseal(&stored).await?;
            return Ok(*is_verified);
        }
        let storage_key = StorageKey::generate(&*self.node.entropy);
        let Some(keys) = self.wrap_keys(&seal, &storage_key) else { return Ok(false) };
        let next =
            stored_keys::next_key(&seal).filter(|next| keys.iter().any(|it| it.name == *next));
        let result = match stored {
            Ok(Some(it)) if *is_verified && keys.iter().all(|key| it.get(key.name).is_some()) => {
                Ok(true)
            }
            _ => self.store(&seal, device, &storage_key, keys).await,
        };
        *is_verified |= result == Ok(true);
        *self.node.auto_unseal.handled_next_key.lock() = next.map(|next| next.command_key);
        result
    }

    /// Wraps the keys in use, and the next one if this node has it. Returns `None` if the seal has changed meanwhile.
    fn wrap_keys(&self, seal: &SealRecord, storage_key: &StorageKey) -> Option<Vec<StoredKey>> {
        self.node.key_use.seal.with_all(seal.generation, seal.keyspace, |held| {
            let wrap = |name: KeyName, key| {
                let wrapped = storage_key.wrap(stored_keys::context(seal), key);
                StoredKey { name, wrapped }
            };
            let next = seal.renewal.as_ref().and_then(Renewal::next_key);
            let next = stored_keys::next_key(seal).zip(next.and_then(|next| held.next(next)));
            stored_keys::keys_in_use(seal)
                .map(|name| Some(wrap(name, held.key(name.generation)?)))
                .chain(next.map(|(name, key)| Some(wrap(name, key))))
                .collect()
        })
    }

    /// Replaces the file, after checking that the device can decrypt what it has encrypted.
    async fn store(
        &self,
        seal: &SealRecord,
        device: &UnsealDevice,
        storage_key: &StorageKey,
        keys: Vec<StoredKey>,
    ) -> Result<bool, DeviceError> {
        let secret = storage_key.expose();
        let encrypted = self.hardware.call(device, DeviceOperation::Encrypt, secret).await?;
        if *self.hardware.call(device, DeviceOperation::Decrypt, &encrypted).await? != secret {
            return Err(DeviceError::new("the device returned wrong data", "check the device"));
        }
        let new = StoredKeys {
            keyspace: seal.keyspace,
            seal_generation: seal.generation,
            device: device.clone(),
            storage_key: encrypted.to_vec(),
            keys,
        };
        let kept = self.update(Some(new)).await.map_err(file_error)?;
        Ok(kept.is_some_and(|kept| kept.storage_key == *encrypted))
    }

    /// Unseals the node. Returns false if the seal record has changed so that the keys are no longer usable.
    async fn unseal(&self, stored: &StoredKeys) -> Result<bool, DeviceError> {
        let decrypt =
            self.hardware.call(&stored.device, DeviceOperation::Decrypt, &stored.storage_key);
        let storage_key = StorageKey::from_bytes(&decrypt.await?).map_err(damaged)?;
        // The device may have taken long, during which the cluster may have been sealed.
        self.catch_up().await;
        let Some(seal) = self.seal() else { return Ok(false) };
        let Some(stored) = stored.clone().pruned(&seal) else { return Ok(false) };
        let unwrap = |name: KeyName| {
            let wrapped = &stored.get(name)?.wrapped;
            Some(storage_key.unwrap(stored_keys::context(&seal), name.generation, wrapped))
        };
        let keys: Option<Result<Vec<_>, _>> = stored_keys::keys_in_use(&seal).map(unwrap).collect();
        let Some(keys) = keys.transpose().map_err(damaged)? else { return Ok(false) };
        let next = stored_keys::next_key(&seal).and_then(unwrap).transpose().map_err(damaged)?;
        check_keys(&*self.node.ctx.replica().state(), &seal, &keys).map_err(damaged)?;
        let held = &self.node.key_use.seal;
        if held.open(seal.generation, seal.keyspace, keys).is_err() {
            return Ok(false);
        }
        if let Some((which, key)) = seal.renewal.as_ref().and_then(Renewal::next_key).zip(next) {
            held.keep_next(which, key);
        }
        tracing::info!(device = %stored.device, generation = seal.generation, "unsealed automatically");
        self.record().await;
        Ok(true)
    }

    /// Writes the audit record of an automatic unseal. Only an unsealed node can propose it.
    async fn record(&self) {
        let Self { node, .. } = self;
        let command = Command::RecordAutoUnseal(RecordAutoUnseal { node: node.ctx.config.node_id });
        while node.key_use.seal.is_open()
            && node
                .mutations
                .propose_own(Caller::Cluster, command.clone(), RECORD_TIMEOUT)
                .await
                .is_err()
        {
            sleep(FIRST_RETRY_DELAY).await;
        }
    }
}

fn file_error(error: io::Error) -> DeviceError {
    DeviceError::new(format!("its file cannot be used: {error}"), "check the node's disk")
}

fn damaged(_: impl std::error::Error) -> DeviceError {
    DeviceError::new(
        "its stored keys are damaged",
        "have the custodians unseal the node, which replaces them: conclave operator unseal",
    )
}
