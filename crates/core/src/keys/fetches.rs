//! Who may hold a key, or a data key under it. Such a client fetches its key when it starts and may then be silent for years,
//! so its last fetch outlasts the usage counts.
//!
//! Counts can be lost, and a standby may never have connected. An absent fetch therefore proves nothing.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::operation::Operation;
use super::usage_counts::{LastUse, UsageRecord};
use crate::ids::PrincipalId;
use crate::limits;

/// The last time that one principal performed one of the operations of [`Operation::is_fetch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Fetch {
    /// The principal. [`PrincipalId::NOBODY`] stands for those that were too many to list.
    #[n(0)]
    pub principal: PrincipalId,
    /// The operation.
    #[n(1)]
    pub operation: Operation,
    /// The time, in milliseconds of cluster time since the Unix epoch.
    #[n(2)]
    pub at_ms: u64,
    /// The oldest key version with which the principal has ever performed the operation.
    #[n(3)]
    pub oldest_version: u32,
    /// The newest such version.
    #[n(4)]
    pub newest_version: u32,
}

impl Operation {
    /// Whether the caller may hold the key or a data key afterwards. Kubernetes and the seals of other products wrap their
    /// data keys with plain encryptions, which the cluster cannot tell from any others.
    pub fn is_fetch(self) -> bool {
        match self {
            Self::ExportKey
            | Self::GenerateDataKey
            | Self::GenerateDataKeyPair
            | Self::Encrypt
            | Self::Decrypt
            | Self::DecryptAsymmetric
            | Self::DeriveSharedSecret
            | Self::Encapsulate
            | Self::Decapsulate => true,
            Self::Rewrap
            | Self::Sign
            | Self::Verify
            | Self::Mac
            | Self::GetPublicKey
            | Self::Random
            | Self::Call
            | Self::ReadBackup
            | Self::WriteBackup
            | Self::SendSnapshot
            | Self::LogIn => false,
        }
    }
}

impl LastUse {
    /// Keeps the fetches of usage records that are being deleted. Beyond the limit, the oldest ones lose their principals.
    pub(crate) fn keep_fetches(&mut self, expired: &[UsageRecord]) {
        if expired.is_empty() {
            return;
        }

        let mut fetches = latest(self.old_fetches.take().unwrap_or_default(), expired);
        let named = fetches.iter_mut().filter(|fetch| fetch.principal != PrincipalId::NOBODY);
        for fetch in named.skip(limits::OLD_FETCHES_PER_KEY) {
            fetch.principal = PrincipalId::NOBODY;
        }

        self.old_fetches = Some(latest(fetches, &[])).filter(|kept| !kept.is_empty());
    }
}

/// Merges fetches and usage records into one fetch for each principal and operation, newest first.
pub(crate) fn latest(fetches: Vec<Fetch>, usage: &[UsageRecord]) -> Vec<Fetch> {
    let counted = usage.iter().flat_map(|record| {
        record.uses.iter().filter(|used| used.operation.is_fetch()).map(|used| Fetch {
            principal: used.principal,
            operation: used.operation,
            at_ms: used.last_ms,
            oldest_version: record.version,
            newest_version: record.version,
        })
    });

    let mut merged = BTreeMap::new();
    for fetch in fetches.into_iter().chain(counted) {
        let known = merged.entry((fetch.principal, fetch.operation)).or_insert(fetch);
        known.at_ms = known.at_ms.max(fetch.at_ms);
        known.oldest_version = known.oldest_version.min(fetch.oldest_version);
        known.newest_version = known.newest_version.max(fetch.newest_version);
    }

    let mut newest_first: Vec<Fetch> = merged.into_values().collect();
    newest_first.sort_by_key(|fetch| Reverse(fetch.at_ms));
    newest_first
}
