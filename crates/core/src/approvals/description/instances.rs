//! Descriptions of the commands for instances, key rings and their policies.

use super::CommandDescriber;
use super::format_values::{self, duration, list};
use crate::approvals::entitlement::Entitlement;
use crate::machine::command::*;

impl CommandDescriber<'_> {
    pub(super) fn create_instance(&self, command: &CreateInstance) -> String {
        let CreateInstance { id: _, name, policy, annotations: _ } = command;
        let policy = list(format_values::deletion_policy(policy), "the default");
        format!("create instance {name} with this deletion policy: {policy}")
    }

    pub(super) fn set_instance_policy(&self, command: &SetInstancePolicy) -> String {
        let SetInstancePolicy { instance, policy, rules, extras, name } = command;
        let mut changes = format_values::deletion_policy(policy);
        changes.extend(rules.iter().flat_map(format_values::rules));
        changes.extend(extras.iter().flat_map(format_values::extras));
        changes.extend(name.iter().map(|name| format!("rename it to {name}")));
        let is_extended = rules.is_some() || extras.is_some() || name.is_some();
        let what = if is_extended { "policies" } else { "deletion policy" };
        format!("change the {what} of {}: {}", self.instance(instance), list(changes, "no change"))
    }

    pub(super) fn set_quota(&self, command: &SetQuota) -> String {
        let SetQuota { instance, keys, calls_per_second } = command;
        let changes = format_values::quota(*keys, *calls_per_second);
        format!("change the quota of {}: {changes}", self.instance(instance))
    }

    pub(super) fn close_instance(&self, command: &CloseInstance) -> String {
        let CloseInstance { instance, only_destroyed } = command;
        let instance = self.instance(instance);
        if *only_destroyed == Some(true) {
            return format!("close {instance}, whose keys are all destroyed");
        }
        format!("close {instance}: its keys will stop working immediately and will be purged later")
    }

    pub(super) fn reopen_instance(&self, ReopenInstance { instance }: &ReopenInstance) -> String {
        format!("reopen {}", self.instance(instance))
    }

    pub(super) fn delete_instance(&self, DeleteInstance { instance }: &DeleteInstance) -> String {
        format!("delete {} and purge its destroyed keys", self.instance(instance))
    }

    pub(super) fn create_ring(&self, CreateRing { id: _, instance, name }: &CreateRing) -> String {
        format!("create key ring {name} in {}", self.instance(instance))
    }

    pub(super) fn delete_ring(&self, DeleteRing { instance, ring, force }: &DeleteRing) -> String {
        let moves = if *force { ", and move its destroyed keys to the default ring" } else { "" };
        format!("delete {}{moves}", self.scope(&Scope::Ring(*instance, *ring)))
    }

    pub(super) fn set_deletion_floor(&self, command: &SetDeletionFloor) -> String {
        let SetDeletionFloor { floor_ms } = command;
        format!("set the deletion floor of the cluster to {}", duration(*floor_ms))
    }

    pub(super) fn set_approval_policy(&self, command: &SetApprovalPolicy) -> String {
        let SetApprovalPolicy { scope, policy, existing_keys } = command;
        let existing = if *existing_keys == Some(true) { " and its existing keys" } else { "" };
        let scope = format!("{}{existing}", self.scope(scope));
        match policy {
            Some(policy) => format_values::approval_policy(policy, &scope),
            None => format!("remove the approval policy of {scope}"),
        }
    }

    pub(super) fn accept_approvers(&self, command: &AcceptApprovers) -> String {
        let AcceptApprovers { scope, entitlements } = command;
        let each = entitlements.iter().map(|Entitlement { principal, index, kind }| {
            format!("{kind} of {} (log index {index})", self.principal(principal))
        });
        format!(
            "let the following count for approvals in {}: {}",
            self.scope(scope),
            list(each, "nothing")
        )
    }
}
