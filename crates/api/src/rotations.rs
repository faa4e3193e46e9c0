//! Rotations by schedule. The material of a new version can only be made where keys can be used, so
//! each unsealed node looks for what is due and proposes it; the state machine takes one proposal for
//! each version and refuses the others.
//!
//! So that not all of them do the same work, the leader begins and the others wait a little longer,
//! each in its turn. While every node is sealed nothing is rotated; what has become due meanwhile runs
//! once, after the unseal.

use crate::error::ApiError;
use crate::gate::Gate;
use crate::key_use::KeyUse;
use crate::mutate::Mutations;
use crate::read_point::ReadPoint;
use conclave_core::command::{Command, RotateKey, ScheduledRotation};
use conclave_core::entry::Caller;
use conclave_core::ids::KeyId;
use conclave_core::outcome::{Applied, Outcome};
use conclave_core::state::State;
use std::sync::Arc;
use std::time::Duration;

/// How often a node looks for what is due.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Rotations that are proposed before it is looked again.
const AT_ONCE: usize = 64;
/// How long one may take.
const ROTATION_TIMEOUT: Duration = Duration::from_secs(5);

/// What a node needs to rotate keys.
pub(crate) struct Rotations {
    pub(crate) gate: Arc<Gate>,
    pub(crate) mutations: Arc<Mutations>,
    pub(crate) key_use: Arc<KeyUse>,
}

impl Rotations {
    /// Rotates what is due, for as long as it is polled.
    pub(crate) async fn keep_rotating(&self) {
        let mut due_since_ms = None;
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let point = self.gate.local();
            let due = self.due(&point);
            if due.is_empty() || !self.key_use.seal.is_open() {
                due_since_ms = None;
                continue;
            }
            let now_ms = self.gate.clock.elapsed_ms();
            let waited_ms = now_ms.saturating_sub(*due_since_ms.get_or_insert(now_ms));
            if waited_ms >= self.gate.turn_ms().await {
                self.rotate_all(&point, &due).await;
            }
        }
    }

    fn due(&self, point: &ReadPoint) -> Vec<KeyId> {
        if self.gate.attached().is_none() {
            return Vec::new();
        }
        let state = self.gate.replica().state();
        let due = State(&*state).due_rotations(point.now.at_ms, AT_ONCE);
        due.into_iter().map(|(_, key)| key).collect()
    }

    async fn rotate_all(&self, point: &ReadPoint, due: &[KeyId]) {
        for key in due {
            match self.rotate_by_schedule(point, *key).await {
                // Refused: another node was faster, or it is not due any more.
                Ok(_) => {}
                Err(error) => {
                    self.gate.metrics.rotations_failed.inc();
                    tracing::debug!(%key, %error, "a scheduled rotation has to wait");
                    return;
                }
            }
        }
    }

    async fn rotate_by_schedule(&self, point: &ReadPoint, key: KeyId) -> Result<bool, ApiError> {
        let record = State(&*self.gate.replica().state()).key(key);
        let Some(record) = record else { return Ok(false) };
        let version = record.next_version();
        let material = self.key_use.fresh_material(point, key, version, record.algorithm)?;
        let rotation = RotateKey { key, version, material, imported: None };
        let command = Command::ScheduledRotation(ScheduledRotation(rotation));
        let Applied { outcome, .. } =
            self.mutations.propose_own(Caller::Cluster, command, ROTATION_TIMEOUT).await?;
        Ok(matches!(outcome, Outcome::Done(_)))
    }
}

#[cfg(test)]
mod tests;
