//! The list of keys in one instance or in all, with its filters and its order.

use super::merged_page::{MergedPage, Total};
use super::{rings, selected};
use crate::display::{KeyStateLabel, labels_of, name_of, query_string, some_names, time};
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::{Place, Viewer};
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_core::approvals::bulk::model::BulkAction;
use conclave_core::instances::DEFAULT;
use conclave_core::keys::list_order::listed_alias;
use conclave_proto::v1::{KeyOrder, KeyState};
use conclave_proto::{rpc, v1};
use prost_types::Timestamp;

/// The orders: parameter, label and meaning. The last needs a role on the whole instance.
const ORDERS: [(&str, &str, KeyOrder); 3] = [
    ("oldest", "Oldest first", KeyOrder::OldestFirst),
    ("newest", "Newest first", KeyOrder::NewestFirst),
    ("name", "By name", KeyOrder::Alias),
];

#[derive(Template)]
#[template(path = "keys.html")]
struct KeyListPage<'a> {
    frame: PageLayout,
    visit: &'a ConsoleRequest,
    /// The instances to choose from, each with whether it is selected.
    instances: Vec<(&'a str, bool)>,
    /// The key rings to choose from: the value of the option, the name, and whether it is selected.
    rings: Vec<(String, String, bool)>,
    orders: &'static [(&'static str, &'static str, KeyOrder)],
    keys: Vec<KeyRow>,
    total: Total,
    /// The buttons for the selected keys: value and label.
    changes: Vec<(&'static str, &'static str)>,
    has_several_instances: bool,
    /// The names of the searched instances, and of those among them in which the user sees only some keys.
    searched: String,
    partly_visible: String,
    /// The URL of the next page, if there is one.
    next: Option<String>,
    /// The URL of the form for a new key, if the user can create one here.
    new_key: Option<String>,
    is_filtered: bool,
    /// The IDs of the selected keys, which stay selected through a search.
    selected: Vec<String>,
}

impl KeyListPage<'_> {
    /// The selected keys that this page does not list.
    fn selected_elsewhere(&self) -> Vec<&String> {
        self.selected.iter().filter(|id| self.keys.iter().all(|row| row.key.id != **id)).collect()
    }

    fn count_elsewhere(&self) -> u64 {
        self.selected_elsewhere().len() as u64
    }

    fn age(&self, at: Option<&Timestamp>) -> String {
        time(at).map_or_else(|| "not recorded".to_owned(), |at| at.from(self.visit.clock.wall_ms()))
    }
}

struct KeyRow {
    key: v1::Key,
    /// In a list by name, this is the alias by which the key is sorted.
    name: String,
    other_names: Vec<String>,
    /// Whether the user can open the key's page.
    opens: bool,
    changes: Vec<BulkAction>,
}

impl KeyRow {
    fn new(key: v1::Key, viewer: &Viewer, request: &v1::ListKeysRequest) -> KeyRow {
        let is_by_name = request.order() == KeyOrder::Alias;
        let alias = listed_alias(&key.aliases, &request.search).filter(|_| is_by_name);
        let name = alias.unwrap_or(name_of(&key)).to_owned();

        KeyRow {
            other_names: key.aliases.iter().filter(|alias| **alias != name).cloned().collect(),
            name,
            opens: viewer.opens_key(Place::of_key(&key)),
            changes: selected::permitted_changes(viewer, &key),
            key,
        }
    }
}

/// Where the query string asks to search, and for which name.
struct Selection<'a> {
    instances: Vec<&'a str>,
    ring: &'a str,
    name: &'a str,
}

impl<'a> Selection<'a> {
    fn of(
        visit: &'a ConsoleRequest,
        viewer: &Viewer,
        listable: &[&'a str],
    ) -> Result<Self, PageError> {
        // Lists print a key as `finance/payroll`, and a key ring in the same way.
        let search = visit.query("search").trim();
        let qualified = search.split_once('/').filter(|(instance, _)| listable.contains(instance));
        let (instance, name) = qualified.unwrap_or((visit.query("instance"), search));
        let (ring_of, ring) =
            visit.query("ring").split_once('/').unwrap_or(("", visit.query("ring")));
        // The form sends an empty instance for "all". Without that, a key ring selects its instance.
        let wants_all = visit.raw_query().split('&').any(|pair| pair == "instance=");
        let mut instances = match instance {
            "" if !ring_of.is_empty() && !wants_all => vec![ring_of],
            // The node then says why there is nothing to list.
            "" if listable.is_empty() => vec![DEFAULT],
            "" => listable.to_vec(),
            named => vec![named],
        };
        if ring_of.is_empty() && !ring.is_empty() && instances.len() > 1 {
            return Err(PageError::field("ring: add the instance, as in shop/billing."));
        }

        // The form still has the key ring of the instance that was selected before.
        let is_here = matches!(instances[..], [only] if ring_of.is_empty() || ring_of == only);
        if !visit.query("counted").is_empty() {
            instances.retain(|it| viewer.counts_and_lists(it));
        }
        Ok(Selection { instances, ring: if is_here { ring } else { "" }, name })
    }

    fn only_instance(&self) -> Option<&'a str> {
        if let [only] = self.instances[..] { Some(only) } else { None }
    }
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let viewer = Viewer::of(visit).await?;
    let listable = viewer.instances_with(Action::ListKeys);
    let selection = Selection::of(visit, &viewer, &listable)?;
    let mut partly_visible = selection.instances.clone();
    partly_visible.retain(|it| !viewer.may(Action::ListKeys, Place::Instance(it)));

    let orders = if partly_visible.is_empty() { &ORDERS[..] } else { &ORDERS[..2] };
    let order = orders.iter().find(|(name, ..)| *name == visit.query("order"));
    let searches_aliases = partly_visible.is_empty() && !selection.name.is_empty();
    let default_order = if searches_aliases { KeyOrder::Alias } else { KeyOrder::OldestFirst };
    let request = v1::ListKeysRequest {
        cursor: visit.query("after").to_owned(),
        states: states(visit.query("state"))?.into_iter().map(Into::into).collect(),
        ring: selection.ring.to_owned(),
        search: selection.name.to_owned(),
        text: visit.query("text").trim().to_owned(),
        order: order.map_or(default_order, |(.., order)| *order).into(),
        ..Default::default()
    };

    let instances = with_such_keys(visit, &selection.instances, &request).await?;
    let page = MergedPage::read(visit, &instances, &request).await?;
    let keys: Vec<_> =
        page.keys.into_iter().map(|key| KeyRow::new(key, &viewer, &request)).collect();

    let mut rings = Vec::new();
    if let Some(instance) = selection.only_instance() {
        let names = rings::with_action(visit, &viewer, instance, Action::ListKeys).await?;
        let option = |it: String| (format!("{instance}/{it}"), it.clone(), it == selection.ring);
        rings.extend(names.into_iter().map(option));
    }

    let here = selection.only_instance();
    let creates = selection.instances.iter().any(|it| viewer.creates_keys_in(it));
    let place = query_string(&[("instance", here.unwrap_or_default()), ("ring", selection.ring)]);
    let applied_ring = if selection.ring.is_empty() { "" } else { visit.query("ring") };
    let selected = visit.query_values("key");
    let filters = ["ring", "search", "text", "state", "after"];
    Ok(ConsoleResponse::page(&KeyListPage {
        frame: PageLayout::new(visit, &viewer, "/keys"),
        visit,
        instances: listable.iter().map(|it| (*it, Some(*it) == here)).collect(),
        rings,
        orders,
        changes: offered_changes(&keys, !selected.is_empty()),
        selected,
        keys,
        total: page.total,
        has_several_instances: listable.len() > 1,
        searched: some_names(&selection.instances),
        partly_visible: some_names(&partly_visible),
        next: page
            .next
            .map(|after| visit.url_with(&[("ring", applied_ring), ("after", &after), ("key", "")])),
        new_key: creates.then(|| format!("{ROOT}/keys/new?{place}")),
        is_filtered: filters.iter().any(|it| !visit.query(it).is_empty()),
    }))
}

fn offered_changes(keys: &[KeyRow], has_selection: bool) -> Vec<(&'static str, &'static str)> {
    let is_offered =
        |change: &BulkAction| has_selection || keys.iter().any(|row| row.changes.contains(change));
    let offered = BulkAction::ALL.into_iter().filter(is_offered);
    offered.map(|change| (change.verb(), selected::title(change))).collect()
}

/// Returns the states that the query parameter `state` selects.
fn states(code: &str) -> Result<Vec<KeyState>, PageError> {
    let is_wanted = |it: &KeyStateLabel| match code {
        "" => it.0 != KeyState::Destroyed,
        "any" => true,
        code => it.code() == code,
    };
    let states: Vec<_> =
        KeyStateLabel::ALL.into_iter().filter(is_wanted).map(|label| label.0).collect();

    if states.is_empty() {
        let codes = KeyStateLabel::ALL.map(|label| label.code()).join(", ");
        return Err(PageError::field(&format!(
            "state: this is no state of a key; use {codes} or any."
        )));
    }
    Ok(states)
}

/// Leaves out the instances whose counts show that they have no key in the requested states.
async fn with_such_keys<'a>(
    visit: &ConsoleRequest,
    instances: &[&'a str],
    request: &v1::ListKeysRequest,
) -> Result<Vec<&'a str>, ConsoleError> {
    let mut instances = instances.to_vec();
    if instances.len() > 1 && !request.states.is_empty() {
        let is_empty = |it: &&v1::Instance| {
            let mut wanted = it.counts.iter().filter(|count| request.states.contains(&count.state));
            !it.counts.is_empty() && wanted.all(|count| count.keys == 0)
        };
        let all = visit.call::<rpc::ListInstances>(Default::default()).await?.instances;
        for empty in all.iter().filter(is_empty) {
            instances.retain(|name| *name != empty.name);
        }
    }
    Ok(instances)
}
