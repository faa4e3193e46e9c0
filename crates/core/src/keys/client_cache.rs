//! Decides whether clients may cache the branch keys of a key, for local encryption.

use super::model::KeyRecord;
use crate::access::roles::Action;
use crate::approvals::policy::ApprovalPolicy;
use crate::machine::outcome::{KeyKindProblem, Refusal};
use conclave_formats::KeyKind;

impl KeyRecord {
    /// Whether a ciphertext of this key can be a branch key. Messages outlive the setting that allowed them.
    pub fn has_allowed_local_encryption(&self) -> bool {
        self.max_cache_age_s.is_some()
    }

    /// Returns for how many seconds a client may use a branch key without a confirmation. `of_cluster` is the cluster's
    /// approval policy.
    ///
    /// # Errors
    /// [`Refusal::KeyKind`] if caching is off, or would bypass a rule that applies to each use.
    pub fn cache_age_s(&self, of_cluster: Option<&ApprovalPolicy>) -> Result<u32, Refusal> {
        let mut policies = of_cluster.into_iter().chain(&self.approvals);
        let problem = match self.max_cache_age_s {
            _ if self.algorithm.spec().kind != KeyKind::Aead => KeyKindProblem::Algorithm,
            _ if self.usage_limit.is_some() => KeyKindProblem::CacheUnderLimit,
            _ if policies.any(|it| it.covers(Action::Encrypt) || it.covers(Action::Decrypt)) => {
                KeyKindProblem::CacheUnderApproval
            }
            None | Some(0) => KeyKindProblem::CacheOff,
            Some(age_s) => return Ok(age_s),
        };
        Err(Refusal::KeyKind { problem })
    }
}
