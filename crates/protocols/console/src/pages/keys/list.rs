//! The list of keys in one instance or in all, with its filters and its order.

use super::rings;
use crate::display::{KeyStateLabel, labels_of, name_of, query_string, some_names, time};
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::{Place, Viewer};
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_core::instances::DEFAULT;
use conclave_proto::v1::{KeyOrder, KeyState};
use conclave_proto::{rpc, v1};

/// Number of keys per page.
const PAGE: usize = 25;
/// A call reads only so many keys. A page makes up to this many such calls to fill up, and then offers to go on.
const FULL_CALLS_PER_PAGE: usize = 3;
/// How many instances a page searches before it offers to go on.
const INSTANCES_PER_PAGE: usize = 50;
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
    /// Each key, with whether the user can open its page.
    keys: Vec<(v1::Key, bool)>,
    has_several_instances: bool,
    /// The names of the searched instances, and of those among them in which the user sees only some keys.
    searched: String,
    partly_visible: String,
    /// The URL of the next page, if there is one.
    next: Option<String>,
    /// The URL of the form for a new key, if the user can create one here.
    new_key: Option<String>,
    is_filtered: bool,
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
    let request = v1::ListKeysRequest {
        states: states(visit.query("state"))?.into_iter().map(Into::into).collect(),
        ring: selection.ring.to_owned(),
        search: selection.name.to_owned(),
        text: visit.query("text").trim().to_owned(),
        order: order.map_or(KeyOrder::Unspecified, |(.., order)| *order).into(),
        ..Default::default()
    };
    let instances = with_such_keys(visit, &selection.instances, &request).await?;
    let (keys, after) = page(visit, &instances, request).await?;
    let mut rings = Vec::new();
    if let Some(instance) = selection.only_instance() {
        let names = rings::with_action(visit, &viewer, instance, Action::ListKeys).await?;
        let option = |it: String| (format!("{instance}/{it}"), it.clone(), it == selection.ring);
        rings.extend(names.into_iter().map(option));
    }
    let here = selection.only_instance();
    let creates = selection.instances.iter().any(|it| viewer.creates_keys_in(it));
    let place = query_string(&[("instance", here.unwrap_or_default()), ("ring", selection.ring)]);
    let with_link = |key: v1::Key| {
        let opens = viewer.opens_key(Place::of_key(&key));
        (key, opens)
    };
    let applied_ring = if selection.ring.is_empty() { "" } else { visit.query("ring") };
    let filters = ["ring", "search", "text", "state", "after"];
    Ok(ConsoleResponse::page(&KeyListPage {
        frame: PageLayout::new(visit, &viewer, "/keys"),
        visit,
        instances: listable.iter().map(|it| (*it, Some(*it) == here)).collect(),
        rings,
        orders,
        keys: keys.into_iter().map(with_link).collect(),
        has_several_instances: listable.len() > 1,
        searched: some_names(&selection.instances),
        partly_visible: some_names(&partly_visible),
        next: after.map(|after| visit.url_with(&[("ring", applied_ring), ("after", &after)])),
        new_key: creates.then(|| format!("{ROOT}/keys/new?{place}")),
        is_filtered: filters.iter().any(|it| !visit.query(it).is_empty()),
    }))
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

/// Returns the keys of one page, instance by instance, and the position of the next page as `INSTANCE/CURSOR`.
async fn page(
    visit: &ConsoleRequest,
    instances: &[&str],
    mut request: v1::ListKeysRequest,
) -> Result<(Vec<v1::Key>, Option<String>), ConsoleError> {
    let (start, cursor) = visit.query("after").split_once('/').unwrap_or_default();
    let first = instances.partition_point(|name| *name < start);
    if instances.get(first) == Some(&start) {
        cursor.clone_into(&mut request.cursor);
    }
    let (mut keys, mut at, mut full_calls) = (Vec::new(), first, 0);
    while let Some(instance) = instances.get(at) {
        let has_done_enough = full_calls == FULL_CALLS_PER_PAGE || at - first == INSTANCES_PER_PAGE;
        if keys.len() >= PAGE || has_done_enough {
            return Ok((keys, Some(format!("{instance}/{}", request.cursor))));
        }
        request.limit = (PAGE - keys.len()) as u32;
        let found = visit.within(instance)?.call::<rpc::ListKeys>(request.clone()).await?;
        keys.extend(found.keys);
        request.cursor = found.next_cursor;
        match request.cursor.is_empty() {
            true => at += 1,
            false => full_calls += 1,
        }
    }
    Ok((keys, None))
}
