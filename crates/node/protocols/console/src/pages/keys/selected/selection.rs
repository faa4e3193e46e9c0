//! Reads which keys are selected, and which of them a change leaves out.

use crate::change::attempt;
use crate::display::{KeyStateLabel, counted};
use crate::error::{ConsoleError, PageError};
use crate::request::ConsoleRequest;
use crate::response::{ROOT, within_console};
use crate::viewer::{Place, Viewer};
use conclave_core::access::lookup_purpose::LookupPurpose;
use conclave_core::access::roles::Action;
use conclave_core::approvals::bulk::model::BulkAction;
use conclave_core::ports::preview::Preview;
use conclave_formats::names::qualified;
use conclave_front::InProcessClient;
use conclave_proto::{rpc, v1};
use conclave_report::key::bulk::{self, Exclusion};
use futures::future::try_join_all;
use uuid::Uuid;

/// Each key takes a call of its own, and all of them run within one request.
const MAX_KEYS: usize = 100;

pub(super) struct Selection {
    pub(super) change: BulkAction,
    pub(super) keys: Vec<SelectedKey>,
    /// The URL of the list in which the keys were selected.
    pub(super) back: String,
}

pub(super) struct SelectedKey {
    pub(super) id: Uuid,
    pub(super) name: String,
    /// Empty if the user cannot list the key.
    pub(super) key: v1::Key,
    pub(super) result: KeyResult,
}

#[derive(Clone)]
pub(super) enum KeyResult {
    Planned,
    LeftOut(String),
    Changed,
    /// Has the ID of the approval request.
    Waiting(String),
    Failed(PageError),
}

impl Selection {
    pub(super) async fn read(
        visit: &ConsoleRequest,
        viewer: &Viewer,
    ) -> Result<Selection, ConsoleError> {
        let change = BulkAction::ALL.into_iter().find(|change| change.verb() == visit.given("do"));
        let change = change.ok_or_else(|| {
            PageError::field("Select keys in the list, and choose Rotate, Disable or Enable.")
        })?;
        let keys = ids(visit)?.into_iter().map(|id| SelectedKey::read(visit, viewer, change, id));

        // The list's form has sent its filters along with the selection.
        let is_filter = |pair: &&str| !pair.starts_with("key=") && !pair.starts_with("do=");
        let filters: Vec<_> = visit.raw_query().split('&').filter(is_filter).collect();
        let back = match visit.form("list") {
            "" => format!("{ROOT}/keys?{}", filters.join("&")),
            url => within_console(url).to_owned(),
        };
        Ok(Selection { change, keys: try_join_all(keys).await?, back })
    }

    /// Whether the change cuts off the keys' users, so that the user must type the number of keys.
    pub(super) fn is_dangerous(&self) -> bool {
        self.change == BulkAction::Disable
    }
}

impl SelectedKey {
    async fn read(
        visit: &ConsoleRequest,
        viewer: &Viewer,
        change: BulkAction,
        id: Uuid,
    ) -> Result<SelectedKey, ConsoleError> {
        let purpose = LookupPurpose::optional([Action::ListKeys]);
        let Some(key) = visit.caller.look_up_key(purpose, &id.to_string()).await? else {
            let result = KeyResult::LeftOut("it does not exist, or you cannot list it".to_owned());
            return Ok(SelectedKey { id, name: id.to_string(), key: v1::Key::default(), result });
        };

        // A repeated submission finds the keys in the state that it has given them.
        let left_out = exclusion(viewer, change, &key, visit.is_change());
        let result = left_out.map_or(KeyResult::Planned, KeyResult::LeftOut);
        let name = qualified::key(&key.instance, &key.aliases, &key.id);
        Ok(SelectedKey { id, name, key, result })
    }

    pub(super) fn is_planned(&self) -> bool {
        matches!(self.result, KeyResult::Planned)
    }
}

/// Makes the change to one key, if `goes_ahead` accepts its preview.
pub(super) async fn change_key(
    caller: &InProcessClient,
    change: BulkAction,
    id: Uuid,
    goes_ahead: impl Fn(&Preview) -> bool + Send + Sync + 'static,
) -> Result<Result<v1::KeyAnswer, Preview>, ConsoleError> {
    let request = v1::KeyRequest { key: id.to_string(), ..Default::default() };
    match change {
        BulkAction::Enable => attempt::<rpc::EnableKey>(caller, request, goes_ahead).await,
        BulkAction::Disable => attempt::<rpc::DisableKey>(caller, request, goes_ahead).await,
        BulkAction::Rotate => attempt::<rpc::RotateKey>(caller, request, goes_ahead).await,
    }
}

/// Returns the changes that the user's roles permit on a key.
pub(in crate::pages::keys) fn permitted_changes(viewer: &Viewer, key: &v1::Key) -> Vec<BulkAction> {
    let is_permitted = |change: &BulkAction| viewer.may(change.action(), Place::of_key(key));
    BulkAction::ALL.into_iter().filter(is_permitted).collect()
}

/// Returns the label of a change's button.
pub(in crate::pages::keys) fn title(change: BulkAction) -> &'static str {
    match change {
        BulkAction::Enable => "Enable",
        BulkAction::Disable => "Disable",
        BulkAction::Rotate => "Rotate",
    }
}

pub(super) fn key_count(count: usize) -> String {
    counted(count as u64, "key")
}

/// Returns why the change leaves the key out, if it does.
fn exclusion(
    viewer: &Viewer,
    change: BulkAction,
    key: &v1::Key,
    is_submitted: bool,
) -> Option<String> {
    if !permitted_changes(viewer, key).contains(&change) {
        return Some("your roles do not permit this change".to_owned());
    }

    Some(match bulk::exclusion(change, key)? {
        Exclusion::Object => "a KMIP object never rotates".to_owned(),
        Exclusion::DeletedObject => {
            "it is a deleted KMIP object; enable it on its own page".to_owned()
        }
        Exclusion::State if is_submitted => return None,
        Exclusion::State => format!("its state is {}", KeyStateLabel(key.state())),
    })
}

/// Returns the IDs from the confirmation's field `keys`, or else from the list's checkboxes.
fn ids(visit: &ConsoleRequest) -> Result<Vec<Uuid>, PageError> {
    let given: Vec<String> = match visit.form("keys") {
        "" => visit.query_values("key"),
        keys => keys.split(',').take(MAX_KEYS + 1).map(str::to_owned).collect(),
    };
    if given.is_empty() {
        return Err(PageError::field("No key is selected. Go back and select keys in the list."));
    }
    if given.len() > MAX_KEYS {
        return Err(PageError::field(&format!(
            "More than {MAX_KEYS} keys are selected. Select fewer, or use the command line."
        )));
    }

    let mut ids = Vec::new();
    for text in given {
        let id = Uuid::try_parse(&text).map_err(|_| {
            PageError::field("The selection has an invalid key ID. Select the keys again.")
        })?;
        if !ids.contains(&id) {
            ids.push(id);
        }
    }
    Ok(ids)
}
