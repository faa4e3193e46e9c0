//! Plans approval policies.

use super::{Described, Planner, Stop, changed};
use crate::approvals::parse::approval_policy;
use crate::manifests::export;
use conclave_core::access::AccessLookup;
use conclave_core::approvals::policy::ApprovalPolicy;
use conclave_core::approvals::signing::SigningRule;
use conclave_core::machine::command::{Command, Scope, SetApprovalPolicy};
use conclave_proto::v1;
use conclave_service::error::ApiError;

impl Planner<'_> {
    /// A key's policy can only be made stricter, so it comes before that of its instance can reach it.
    pub(super) fn policies(&mut self, entries: &[v1::ManifestPolicy]) -> Result<(), Stop> {
        let mut ordered: Vec<_> = entries.iter().enumerate().collect();
        ordered
            .sort_by_key(|(_, entry)| (!entry.scope.starts_with("key:"), entry.scope == "cluster"));

        for (position, entry) in ordered {
            self.entry = ("policies", position);
            self.policy(entry)?;
        }
        Ok(())
    }

    fn policy(&mut self, entry: &v1::ManifestPolicy) -> Result<(), Stop> {
        let scope = self.find_scope(&entry.scope)?;
        self.describe(Described::Policy(scope))?;
        let state = self.state();
        let present = match scope {
            Scope::Cluster => state.approval_policy(),
            Scope::Instance(id) => state.instance(id).and_then(|it| it.approvals),
            Scope::Key(id) => state.key(id).and_then(|it| it.approvals),
            Scope::Ring(..) => None,
        };
        let present = present.map(|it| ApprovalPolicy { set_at: None, ..it });
        let policy = wanted(entry, present.clone())?;

        let (mut exclusive, mut covers_more) = (entry.exclusive, false);
        if let Scope::Instance(id) = scope {
            exclusive = changed(exclusive, state.exclusive_since(id).is_some());
            let lists_all = || {
                export::keys(&state, id)
                    .all(|key| self.described.contains(&Described::Place(Scope::Key(key.id))))
            };
            covers_more = entry.existing_keys.unwrap_or_else(lists_all)
                && state.keys_not_covered(id, &policy) > 0
                && state.instance(id).is_some_and(|it| it.sweep.is_none_or(|sweep| !sweep.covers));
        }

        if present.as_ref() != Some(&policy) || exclusive.is_some() || covers_more {
            let (policy, existing_keys) = (Some(policy), covers_more.then_some(true));
            self.push(Command::SetApprovalPolicy(SetApprovalPolicy {
                scope,
                policy,
                existing_keys,
                exclusive,
            }))?;
        }
        Ok(())
    }
}

fn wanted(
    entry: &v1::ManifestPolicy,
    present: Option<ApprovalPolicy>,
) -> Result<ApprovalPolicy, ApiError> {
    let v1::ManifestPolicy {
        preset,
        actions,
        approvers,
        role,
        life_s,
        groups,
        grant_uses,
        grant_for_s,
        ..
    } = entry.clone();
    let given = v1::SetApprovalPolicyRequest {
        preset,
        actions,
        approvers,
        role,
        life_s,
        groups,
        grant_uses,
        grant_for_s,
        ..Default::default()
    };

    let policy = approval_policy(&given, present)?;
    let adds_passkeys = entry.passkeys == Some(true);
    let signed = entry.signed.unwrap_or(adds_passkeys || policy.signing.is_required());
    let security_keys = (entry.security_keys)
        .unwrap_or(signed && !adds_passkeys && policy.signing.needs_security_key());
    if adds_passkeys && (security_keys || !signed) {
        return Err(ApiError::field("passkeys", "needs signed approvals without security_keys"));
    }

    let passkeys = entry.passkeys.unwrap_or(policy.signing.allows_passkeys());
    let signing = SigningRule::from_flags(signed, security_keys).with_passkeys(passkeys);
    Ok(ApprovalPolicy { signing, ..policy })
}
