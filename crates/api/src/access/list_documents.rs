//! Reads grants and access policies. They show who has access, so reading those of others needs the action `ListAccess`.

use super::AccessService;
use super::parse_document::{document_id, optional_principal};
use conclave_core::access::Resource;
use conclave_core::access::document::DocumentRecord;
use conclave_core::access::roles::Action;
use conclave_core::ids::{InstanceId, KeyId, PrincipalId};
use conclave_core::keys::model::KeyRecord;
use conclave_core::machine::command::{DocumentKind, Scope};
use conclave_core::state::State;
use conclave_formats::limits::MAX_MESSAGE;
use conclave_proto::v1;
use conclave_service::access::render;
use conclave_service::error::ApiError;
use conclave_service::limits::LIST_MAX;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::{AccessTarget, ViewAndTime};
use conclave_service::request::validate::{self, KeySelector, PrincipalSelector};
use uuid::Uuid;

/// The number of grants in a page, unless the request names another, and the number that is read at once.
const PAGE: u32 = 100;
/// A page ends once its texts have this many bytes, so that it fits into a message.
const PAGE_BYTES: usize = MAX_MESSAGE / 2;

/// The key and the id of the last grant of a page.
type Cursor = (KeyId, Uuid);

impl AccessService {
    pub(super) async fn get_access_policy(
        &self,
        call: &CallContext,
        request: &v1::GetAccessPolicyRequest,
    ) -> Result<v1::GetAccessPolicyAnswer, ApiError> {
        let key = validate::key(&request.key)?;
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let key = readable_key(call, &point, &state, &key, DocumentKind::Policy)?;
        Ok(v1::GetAccessPolicyAnswer {
            policy: state.access_policy(&key).map(render::access_document),
        })
    }

    pub(super) async fn list_grants(
        &self,
        call: &CallContext,
        request: &v1::ListGrantsRequest,
    ) -> Result<v1::ListGrantsAnswer, ApiError> {
        let key = validate::optional_key(&request.key)?;
        let id = (!request.id.is_empty())
            .then(|| document_id(DocumentKind::Grant, &request.id))
            .transpose()?;
        let named = [optional_principal(&request.grantee)?, optional_principal(&request.retirer)?];
        let limit = validate::number("limit", request.limit, PAGE, &(1..=LIST_MAX))?;
        let after = cursor(&request.cursor)?;
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        // An unknown principal has no grants. An error would show which principals exist.
        let resolve = |it: PrincipalSelector| {
            point.principal(call, &state, &it).unwrap_or(PrincipalId::NOBODY)
        };
        let [grantee, retirer] = named.map(|it| it.map(resolve));
        let matches = |record: &DocumentRecord| {
            let grant = &record.document;
            id.is_none_or(|id| grant.id == id)
                && grantee.is_none_or(|who| grant.allowances.iter().any(|it| it.principal == who))
                && retirer.is_none_or(|who| grant.retirers.contains(&who))
        };
        if let Some(key) = &key {
            let key = readable_key(call, &point, &state, key, DocumentKind::Grant)?;
            if after.is_some_and(|(of, _)| of != key.id) {
                return Err(invalid_cursor());
            }
            return Ok(page(
                grants(&state, key.instance, Some(key.id), after).filter(matches),
                limit,
            ));
        }
        let who = point.authenticate(call)?;
        let Some(instance) = point.instance(call.instance.as_ref()) else {
            return Ok(Default::default());
        };
        let scopes: Vec<Scope> = point.held(&who).scopes(Action::ListAccess).collect();
        let is_visible = |record: &DocumentRecord| {
            let on = Resource::of_scope(&state, Scope::Key(record.key));
            record.document.retirers.contains(&who.caller().principal())
                || scopes.iter().any(|it| on.is_in(*it))
        };
        let answer =
            page(grants(&state, instance, None, after).filter(matches).filter(is_visible), limit);
        // A caller that sees no grant must not learn from the instance's rules that the instance exists.
        if !answer.grants.is_empty() {
            point.admit(call, Action::ListAccess, instance)?;
        }
        Ok(answer)
    }
}

/// Returns a key whose documents of one kind the caller may read. `GetKey` suffices as long as they name no principal.
fn readable_key(
    call: &CallContext,
    point: &ViewAndTime,
    state: &State<'_>,
    selector: &KeySelector,
    kind: DocumentKind,
) -> Result<KeyRecord, ApiError> {
    let (who, on) = (point.authenticate(call)?, AccessTarget::Key(selector));
    let key = point.key(call, state, selector);
    let place = key.as_ref().map(Resource::of_key);
    let may_list =
        point.held(&who).permit(Action::ListAccess, place.unwrap_or(Resource::UnknownKey));
    let action = if may_list.is_ok() { Action::ListAccess } else { Action::GetKey };
    point.permit(call, &who, action, on, place)?;
    let key = key.ok_or_else(|| on.missing(call))?;
    let first = state.access_documents(key.instance, kind, Some(key.id), None, 1);
    if first.iter().any(|it| !it.document.allowances.is_empty()) {
        may_list?;
    }
    Ok(key)
}

/// Iterates over grants, of which only a few are in memory at a time.
fn grants(
    state: &State<'_>,
    instance: InstanceId,
    key: Option<KeyId>,
    mut after: Option<Cursor>,
) -> impl Iterator<Item = DocumentRecord> {
    let next = move || {
        let some = state.access_documents(instance, DocumentKind::Grant, key, after, PAGE as usize);
        let last = some.last()?;
        after = Some((last.key, last.document.id.id));
        Some(some)
    };
    std::iter::from_fn(next).flatten()
}

fn page(mut found: impl Iterator<Item = DocumentRecord>, limit: u32) -> v1::ListGrantsAnswer {
    let (mut grants, mut bytes) = (Vec::new(), 0);
    while grants.len() < limit as usize
        && bytes < PAGE_BYTES
        && let Some(record) = found.next()
    {
        bytes += record.document.text.len();
        grants.push(render::access_document(record));
    }
    let last = grants.last().filter(|_| found.next().is_some());
    let next_cursor = last.map_or_else(String::new, |it| format!("{}/{}", it.key_id, it.id));
    v1::ListGrantsAnswer { grants, next_cursor }
}

fn cursor(text: &str) -> Result<Option<Cursor>, ApiError> {
    let parse = |(key, id)| Some((KeyId(Uuid::try_parse(key).ok()?), Uuid::try_parse(id).ok()?));
    (!text.is_empty())
        .then(|| text.split_once('/').and_then(parse).ok_or_else(invalid_cursor))
        .transpose()
}

fn invalid_cursor() -> ApiError {
    ApiError::field("cursor", "expected the `next_cursor` of the previous page of the same list")
}
