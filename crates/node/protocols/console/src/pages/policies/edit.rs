//! The approval policy of one scope, and the forms that set it, remove it and accept its new approvers.

use crate::display::{counted, full_name_of, query_string};
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::pages::fields;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::{Place, Viewer};
use askama::Template;
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalPreset, ApprovalQuorum};
use conclave_proto::{rpc, v1};
use futures::try_join;

/// Maximum number of unaccepted roles and credentials shown. The next ones appear once these are accepted.
const UNACCEPTED: u32 = 100;

#[derive(Template)]
#[template(path = "policy.html")]
struct PolicyPage {
    frame: PageLayout,
    target: PolicyTarget,
    /// Whether the user may read the scope's policy, which is then `policy`.
    is_known: bool,
    policy: Option<v1::ApprovalPolicy>,
    changes: bool,
    form: PolicyForm,
    unaccepted: Vec<v1::Entitlement>,
    has_more_unaccepted: bool,
    has_objects: bool,
    /// The number of keys that lack the policy of their instance.
    uncovered_keys: u64,
    warning: String,
}

/// The cluster, instance or key whose policy a page is about.
struct PolicyTarget {
    scope: String,
    /// "cluster", "instance" or "key".
    kind: &'static str,
    name: String,
    /// The key, if the scope is one and the user may read it.
    key: Option<v1::Key>,
    /// The query string that names the scope.
    query: String,
}

/// The values in the form: those of a rejected submission, or else of the present policy.
struct PolicyForm {
    preset: String,
    /// Each action that a policy can cover, with whether it is ticked.
    actions: Vec<(Action, bool)>,
    approvers: String,
    /// Each role that approvers can have, with whether it is selected.
    roles: Vec<(Role, bool)>,
    life: String,
    groups: String,
    signed: bool,
    security_keys: bool,
    passkeys: bool,
    existing_keys: bool,
}

pub(super) fn policy_url(scope: &str) -> String {
    format!("{ROOT}/policies/edit?{}", query_string(&[("scope", scope)]))
}

impl PolicyTarget {
    async fn of(visit: &ConsoleRequest) -> Result<PolicyTarget, ConsoleError> {
        let scope = visit.given("scope");
        let (kind, name, key) = match scope.split_once(':') {
            None if scope == "cluster" => ("cluster", scope, None),
            Some(("instance", name)) => ("instance", name, None),
            Some(("key", name)) => ("key", name, visit.find_key(name).await?),
            _ => {
                return Err(PageError::field(
                    "The scope must be cluster, instance:NAME or key:ID.",
                )
                .into());
            }
        };
        let name = key.as_ref().map_or_else(|| name.to_owned(), full_name_of);
        let query = query_string(&[("scope", scope)]);
        Ok(PolicyTarget { scope: scope.to_owned(), kind, name, key, query })
    }

    fn place(&self) -> Place<'_> {
        self.key.as_ref().map_or_else(|| Place::of_scope(&self.scope), Place::of_key)
    }

    fn title(&self) -> String {
        match self.kind {
            "cluster" => "the cluster".to_owned(),
            kind => format!("the {kind} {}", self.name),
        }
    }

    async fn policy(
        &self,
        visit: &ConsoleRequest,
    ) -> Result<v1::ApprovalPolicyAnswer, ConsoleError> {
        let request = v1::GetApprovalPolicyRequest { scope: self.scope.clone() };
        let caller = visit.caller.with_options(|options| options.counts_uncovered_keys = true);
        Ok(caller.call::<rpc::GetApprovalPolicy>(request).await?)
    }
}

/// The actions that a policy can cover, by name.
fn coverable() -> Vec<Action> {
    let mut actions = Action::ALL.to_vec();
    actions.retain(|it| it.is_change() || it.is_use());
    actions.sort_by_cached_key(Action::to_string);
    actions
}

fn ticked_actions(visit: &ConsoleRequest) -> Vec<String> {
    let names = coverable().into_iter().map(|it| it.to_string());
    names.filter(|name| visit.ticked(&format!("action-{name}"))).collect()
}

impl PolicyForm {
    fn of(visit: &ConsoleRequest, present: Option<&v1::ApprovalPolicy>) -> PolicyForm {
        let recommended = match visit.given("scope") {
            "cluster" => ApprovalPreset::DualControl,
            _ => ApprovalPreset::DualDelete,
        };

        let is_submitted = visit.form("do") == "set";
        let policy = match present {
            _ if is_submitted => v1::ApprovalPolicy {
                preset: visit.form("preset").to_owned(),
                actions: ticked_actions(visit),
                role: visit.form("role").to_owned(),
                signed: visit.ticked("signed"),
                security_keys: visit.ticked("security_keys"),
                passkeys: visit.ticked("passkeys"),
                ..Default::default()
            },
            Some(present) => present.clone(),
            None => v1::ApprovalPolicy {
                preset: recommended.to_string(),
                approvers: ApprovalQuorum::TWO.get().into(),
                role: Role::Manager.to_string(),
                signed: recommended == ApprovalPreset::DualControl,
                life_s: ApprovalPolicy::LIFE_MS / 1_000,
                ..Default::default()
            },
        };
        let typed = |field, present: String| match is_submitted {
            true => visit.form(field).to_owned(),
            false => present,
        };
        let is_ticked = |it: Action| (it, policy.actions.contains(&it.to_string()));
        let roles = Role::ALL.into_iter().filter(|it| it.can_approve());
        PolicyForm {
            actions: coverable().into_iter().map(is_ticked).collect(),
            approvers: typed("approvers", policy.approvers.to_string()),
            roles: roles.map(|it| (it, it.to_string() == policy.role)).collect(),
            life: typed("life", fields::period_text(policy.life_s)),
            groups: typed("groups", policy.groups.join(", ")),
            signed: policy.signed,
            security_keys: policy.security_keys,
            passkeys: policy.passkeys,
            existing_keys: visit.ticked("existing_keys"),
            preset: policy.preset,
        }
    }
}

pub(in crate::pages) async fn show(visit: &ConsoleRequest) -> PageResult {
    let (viewer, target) = try_join!(Viewer::of(visit), PolicyTarget::of(visit))?;
    let changes = viewer.may(Action::SetApprovalPolicy, target.place());
    // An Administrator can set the policy of a key, but cannot read the key.
    let is_known = !(changes && target.kind == "key" && target.key.is_none());
    let v1::ApprovalPolicyAnswer { policy, has_objects, warning, uncovered_keys, .. } =
        if is_known { target.policy(visit).await? } else { Default::default() };
    let mut unaccepted = None;
    if target.kind != "cluster" && viewer.may(Action::ListAccess, target.place()) {
        let (scope, cursor) = (target.scope.clone(), String::new());
        let request = v1::ListUnacceptedApproversRequest { scope, limit: UNACCEPTED, cursor };
        unaccepted = visit.find::<rpc::ListUnacceptedApprovers>(request).await?;
    }
    let unaccepted = unaccepted.unwrap_or_default();
    Ok(ConsoleResponse::page(&PolicyPage {
        frame: PageLayout::new(visit, &viewer, "/policies"),
        form: PolicyForm::of(visit, policy.as_ref()),
        target,
        is_known,
        policy,
        changes,
        has_more_unaccepted: !unaccepted.next_cursor.is_empty(),
        has_objects,
        uncovered_keys: uncovered_keys.unwrap_or_default(),
        warning,
        unaccepted: unaccepted.entitlements,
    }))
}

pub(in crate::pages) async fn set(visit: &ConsoleRequest) -> PageResult {
    let target = PolicyTarget::of(visit).await?;
    let problem = format!("Enter a number of approvers from 2 to {}.", ApprovalQuorum::MOST);
    // The API would read 0 as the default.
    let life_s =
        Some(fields::period_s("Time to approve", visit.form("life"))?).filter(|it| *it > 0);
    let life_s =
        life_s.ok_or_else(|| PageError::field("Time to approve: enter from 1h to 90 days."))?;

    let read = v1::GetApprovalPolicyRequest { scope: target.scope.clone() };
    let present = visit
        .find::<rpc::GetApprovalPolicy>(read)
        .await?
        .and_then(|it| it.policy)
        .unwrap_or_default();

    let request = v1::SetApprovalPolicyRequest {
        scope: target.scope.clone(),
        preset: visit.form("preset").to_owned(),
        actions: ticked_actions(visit),
        approvers: visit.form("approvers").parse().map_err(|_| PageError::field(&problem))?,
        role: visit.form("role").to_owned(),
        life_s,
        signed: visit.ticked("signed"),
        security_keys: visit.ticked("security_keys"),
        passkeys: visit.ticked("passkeys").then_some(true),
        unsigned: !["signed", "security_keys", "passkeys"].iter().any(|it| visit.ticked(it)),
        groups: visit
            .form("groups")
            .replace(',', " ")
            .split_whitespace()
            .map(str::to_owned)
            .collect(),
        existing_keys: visit.ticked("existing_keys"),
        // The form has every setting but these.
        grant_uses: present.grant_uses,
        grant_for_s: present.grant_for_s,
        exclusive: present.exclusive.then_some(true),
        replace: true,
        ..Default::default()
    };
    visit.change::<rpc::SetApprovalPolicy>(request).await?;
    Ok(ConsoleResponse::go(&policy_url(&target.scope)))
}

pub(in crate::pages) async fn remove(visit: &ConsoleRequest) -> PageResult {
    let target = PolicyTarget::of(visit).await?;
    let request =
        v1::RemoveApprovalPolicyRequest { scope: target.scope.clone(), ..Default::default() };
    visit.change::<rpc::RemoveApprovalPolicy>(request).await?;
    Ok(ConsoleResponse::go(&policy_url(&target.scope)))
}

/// Accepts the one role or credential that the form names, and none that its principal has gained since.
pub(in crate::pages) async fn accept(visit: &ConsoleRequest) -> PageResult {
    let target = PolicyTarget::of(visit).await?;
    let problem = "The form names no role or credential. Reload the page and try again.";
    let request = v1::AcceptApproversRequest {
        scope: target.scope.clone(),
        principals: vec![visit.form("principal").to_owned()],
        indexes: vec![visit.form("index").parse().map_err(|_| PageError::field(problem))?],
        ..Default::default()
    };
    visit.change::<rpc::AcceptApprovers>(request).await?;
    Ok(ConsoleResponse::go(&policy_url(&target.scope)))
}
