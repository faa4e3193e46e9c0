//! The console's pages, one module each, and the routing of URLs to them.

mod access;
mod approvals;
mod audit;
mod audit_export;
mod audit_report;
mod cluster;
mod confirmation;
mod custodians;
mod erasures;
mod fields;
mod instances;
mod keys;
mod list_params;
mod new_instance;
mod outage;
mod overview;
mod passkeys;
mod policies;
mod sign_in;
mod single_sign_on;
mod upcoming_key_events;

pub use keys::KeyForm;

use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::Viewer;
use askama::Template;
use audit_export::ExportFormat;
pub use audit_report::REPORT_BYTES;
use conclave_front::reason_of_status;
use conclave_report::output::Format;
use http::StatusCode;

#[derive(Template)]
#[template(path = "refused.html")]
struct ErrorPage<'a> {
    frame: PageLayout,
    visit: &'a ConsoleRequest,
    /// Whether a submitted form may succeed if it is sent again.
    offers_repeat: bool,
}

/// Responds to a request with its page, a redirect or an error page.
pub(crate) async fn respond(mut visit: ConsoleRequest) -> ConsoleResponse {
    let refused = match route(&visit).await {
        Ok(response) => return response,
        Err(ConsoleError::Session) => return sign_in::required(&visit).await,
        Err(ConsoleError::Outage(error)) => return outage::show(&visit, error).await,
        Err(ConsoleError::Waits(id)) => {
            return ConsoleResponse::go(&format!("{ROOT}/approvals/{id}"));
        }
        Err(ConsoleError::Unconfirmed(preview, problem)) => {
            return confirmation::show(&visit, *preview, problem).await;
        }
        Err(ConsoleError::Refused(refused)) => refused,
    };

    let (status, was_change) = (refused.status, visit.is_change());
    if let Some(reason) = reason_of_status(status) {
        visit.caller.record_refusal(reason).await;
    }
    visit.refuse(refused);

    // The outcome may be unknown, so only the same request ID is safe. Otherwise the form's page is shown with the error.
    let offers_repeat =
        was_change && status == StatusCode::SERVICE_UNAVAILABLE && visit.session.is_some();
    if was_change
        && !offers_repeat
        && visit.back().is_none()
        && let Ok(page) = route(&visit).await
        && page.status() == StatusCode::OK
    {
        return page.with_status(status);
    }
    let frame = PageLayout::outside_sections(&visit, Viewer::of(&visit).await.ok().as_ref());
    ConsoleResponse::page(&ErrorPage { frame, visit: &visit, offers_repeat }).with_status(status)
}

async fn route(visit: &ConsoleRequest) -> PageResult {
    let path: Vec<&str> = visit.path.iter().map(String::as_str).collect();
    if visit.is_change() {
        visit.check_origin()?;
    }
    match (visit.is_change(), &path[..]) {
        (false, ["sign-in"]) => return sign_in::show(visit).await,
        (true, ["sign-in"]) => return sign_in::sign_in(visit).await,
        (false, ["sso"]) => return single_sign_on::start(visit).await,
        (false, ["sso", "callback"]) => return single_sign_on::finish(visit).await,
        // A client certificate alone is not enough: any site could make the browser present it (CSRF).
        _ if visit.session.is_none() => return Err(ConsoleError::Session),
        (true, _) => visit.check_session()?,
        _ => {}
    }
    if visit.is_change() {
        let form = (&path[..], visit.form("do"));
        visit.caller.set_operation(Form::at(form));
        return submit(form, visit).await;
    }

    list_params::check(visit, &path)?;
    match &path[..] {
        ["keys", rest @ ..] => keys::show(visit, rest).await,
        ["selected-keys"] => keys::selected::ask(visit).await,
        [] => overview::show(visit).await,
        ["approvals"] => approvals::list::show(visit).await,
        ["approvals", id] => approvals::request::show(visit, id).await,
        ["passkeys"] => passkeys::show(visit).await,
        ["instances"] => instances::list(visit).await,
        ["new-instance"] => new_instance::show(visit).await,
        ["instances", name] => instances::show(visit, name).await,
        ["access", rest @ ..] => access::show(visit, rest).await,
        ["policies"] => policies::list::show(visit).await,
        ["policies", "edit" | "remove"] => policies::edit::show(visit).await,
        ["audit"] => audit::show(visit).await,
        ["audit", "records.jsonl"] => audit_export::download(visit, ExportFormat::JsonLines).await,
        ["audit", "records.csv"] => audit_export::download(visit, ExportFormat::Csv).await,
        ["audit", "report.html"] => audit_report::download(visit, Format::Html).await,
        ["audit", "report.json"] => audit_report::download(visit, Format::Json).await,
        ["erasures"] => erasures::list(visit).await,
        ["erasures", key] => erasures::show(visit, key).await,
        ["erasures", key, "receipts.json"] => erasures::download(visit, key).await,
        ["cluster"] | ["cluster", "seal"] => cluster::show(visit).await,
        _ => Err(PageError::nothing_here().into()),
    }
}

conclave_front::routes! {
    /// The forms that need a session, apart from those for keys. Each has a path, and may have a value of the field `do`.
    pub enum Form in "console:";
    async fn submit(form: (&[&str], &str), visit: &ConsoleRequest) -> PageResult {
        SignOut as SignOut: (["sign-out"], _) => sign_in::sign_out(visit).await,
        Approve as Approve: (["approvals", id], "approve") => approvals::vote::approve(visit, id).await,
        Reject as RejectApproval: (["approvals", id], "reject") => approvals::vote::reject(visit, id).await,
        Withdraw as WithdrawApproval: (["approvals", id], "withdraw") => approvals::vote::withdraw(visit, id).await,
        CreateInstance as CreateInstance: (["new-instance"], _) => new_instance::create(visit).await,
        CreateRing as CreateKeyRing: (["instances", name], _) => instances::create_ring(visit, name).await,
        CreatePrincipal as CreatePrincipal: (["access", "new-principal"], _) => access::principals::create(visit).await,
        DisablePrincipal as DisablePrincipal: (["access", "principal"], "disable") => access::principal::disable(visit).await,
        SuspendPrincipal as SuspendPrincipal: (["access", "principal"], "suspend") => access::principal::suspend(visit).await,
        ResumePrincipal as ResumePrincipal: (["access", "principal"], "resume") => access::principal::resume(visit).await,
        SetEmail as UpdatePrincipal: (["access", "principal"], "email") => access::principal::set_email(visit).await,
        AddToGroup as AddToGroup: (["access", "principal"], "join") => access::principal::join(visit).await,
        RemoveFromGroup as RemoveFromGroup: (["access", "principal"], "leave") => access::principal::leave(visit).await,
        AddSigningKey as AddCredential: (["access", "principal"], "add-key") => access::credentials::add_signing_key(visit).await,
        RevokeToken as RevokeToken: (["access", ..], "revoke") => access::credentials::revoke_token(visit).await,
        RevokeCredential as RevokeCredential: (["access", ..], "revoke-credential") => access::credentials::revoke(visit).await,
        BindRole as BindRole: (["access", ..], "bind") => access::grant::bind(visit).await,
        AskForRole as BindRole: (["access", "ask"], _) => access::ask::submit(visit).await,
        UnbindRole as UnbindRole: (["access", ..], "unbind") => access::bindings::unbind(visit).await,
        RevokeGrant as RevokeGrant: (["access", ..], "revoke-grant") => access::bindings::revoke_grant(visit).await,
        RemoveAccessPolicy as RemoveAccessPolicy: (["access", ..], "remove-policy") => access::bindings::remove_policy(visit).await,
        AcceptApprovers as AcceptApprovers: (["policies", "edit"], "accept") => policies::edit::accept(visit).await,
        SetApprovalPolicy as SetApprovalPolicy: (["policies", "edit"], _) => policies::edit::set(visit).await,
        RemoveApprovalPolicy as RemoveApprovalPolicy: (["policies", "remove"], _) => policies::edit::remove(visit).await,
        EnableKeys as EnableKey: (["selected-keys"], "enable") => keys::selected::apply(visit).await,
        DisableKeys as DisableKey: (["selected-keys"], "disable") => keys::selected::apply(visit).await,
        RotateKeys as RotateKey: (["selected-keys"], "rotate") => keys::selected::apply(visit).await,
        Seal as Seal: (["cluster", "seal"], _) => cluster::seal(visit).await,
    } else {
        (["passkeys"], _) => passkeys::show(visit).await,
        (["keys", rest @ ..], _) => keys::submit(visit, rest).await,
        _ => Err(PageError::nothing_here().into()),
    }
}
