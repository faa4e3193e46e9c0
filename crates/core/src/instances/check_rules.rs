//! Checks new keys against an instance's rules, and changes to those rules.

use super::rules::{InstanceRules, KeyAdmission};
use crate::keys::rotation;
use crate::limits;
use crate::machine::outcome::{LimitKind, Refusal};

impl KeyAdmission {
    pub(crate) fn check(self, is_imported: bool, is_secret: bool) -> Result<(), Refusal> {
        let is_forbidden = match (is_imported, is_secret) {
            (false, false) => self.no_generated_keys,
            (false, true) => self.no_generated_secrets,
            (true, false) => self.no_imported_keys,
            (true, true) => self.no_imported_secrets,
        };
        if is_forbidden { Err(Refusal::KeyNotAdmitted) } else { Ok(()) }
    }
}

impl InstanceRules {
    /// Applies this change to `present`.
    pub(crate) fn of(&self, present: Option<Self>, level: u32) -> Result<Self, Refusal> {
        let period_ms = self.rotate_every_ms.filter(|ms| *ms > 0);
        period_ms.map(|ms| rotation::check_period(ms, level)).transpose()?;
        LimitKind::Networks
            .check(self.networks.as_ref().map_or(0, Vec::len), limits::NETWORKS_PER_INSTANCE)?;
        let present = present.unwrap_or_default();
        Ok(Self {
            rotate_every_ms: self.rotate_every_ms.or(present.rotate_every_ms),
            admission: self.admission.or(present.admission),
            metrics: self.metrics.or(present.metrics),
            networks: self.networks.clone().or(present.networks),
            private_only: self.private_only.or(present.private_only),
        })
    }
}
