//! The list of keys, and the form for a new one.

use crate::display::{KeyStateLabel, name_of, query_string, time};
use crate::error::{ConsoleError, PageError, PageResult, if_permitted};
use crate::layout::{PageLayout, UserPermissions};
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use askama::Template;
use conclave_formats::Algorithm;
use conclave_formats::values::duration::{self, DurationError};
use conclave_proto::{rpc, v1};
use futures::try_join;

/// Number of keys per page.
const PAGE: u32 = 25;
const DAY_S: u64 = 24 * 3_600;
/// The name of the default instance, which every cluster has.
const DEFAULT: &str = "default";

#[derive(Template)]
#[template(path = "keys.html")]
struct KeyListPage {
    frame: PageLayout,
    here: InstanceSelection,
    search: String,
    state: String,
    states: [KeyStateLabel; 5],
    keys: Vec<v1::Key>,
    /// The URL of the next page, if there is one.
    next: Option<String>,
    is_first: bool,
}

/// The selected instance and optional key ring, the available choices, and the user's permissions there.
struct InstanceSelection {
    instance: String,
    ring: String,
    instances: Vec<String>,
    rings: Vec<String>,
    may: UserPermissions,
}

#[derive(Template)]
#[template(path = "new-key.html")]
struct NewKeyPage {
    frame: PageLayout,
    here: InstanceSelection,
    alias: String,
    description: String,
    rotate_days: String,
    algorithm: String,
}

impl InstanceSelection {
    /// Selects `instance` or, if it is empty, the default instance if visible, or else the first visible one.
    async fn of(
        visit: &ConsoleRequest,
        instance: &str,
        ring: &str,
    ) -> Result<InstanceSelection, ConsoleError> {
        let found = visit.peek::<rpc::ListInstances>(v1::ListInstancesRequest::default()).await?;
        let instances: Vec<_> = found.instances.into_iter().map(|it| it.name).collect();
        let first = instances.iter().find(|name| *name == DEFAULT).or(instances.first());
        let instance = match instance {
            "" => first.map_or(DEFAULT, String::as_str).to_owned(),
            named => named.to_owned(),
        };
        let within = visit.within(&instance)?;
        let scope = v1::ListPermissionsRequest { scope: format!("instance:{instance}") };
        let (rings, permitted) = try_join!(
            async {
                if instances.is_empty() {
                    return Ok(v1::ListKeyRingsAnswer::default());
                }
                if_permitted(within.call::<rpc::ListKeyRings>(Default::default()).await)
            },
            visit.peek::<rpc::ListPermissions>(scope),
        )?;
        let rings = rings.rings.into_iter().map(|ring| ring.name).collect();
        let (ring, may) = (ring.to_owned(), UserPermissions::of(&permitted));
        Ok(InstanceSelection { instance, ring, instances, rings, may })
    }
}

pub(super) async fn list(visit: &ConsoleRequest) -> PageResult {
    let (instance, ring) = (visit.query("instance"), visit.query("ring"));
    let (search, state) = (visit.query("search"), visit.query("state"));
    let wanted = KeyStateLabel::ALL.into_iter().filter(|it| it.code() == state);
    let request = v1::ListKeysRequest {
        states: wanted.map(|state| state.0.into()).collect(),
        limit: PAGE,
        cursor: visit.query("after").to_owned(),
        ring: ring.to_owned(),
        search: search.to_owned(),
    };
    let (frame, here) =
        try_join!(PageLayout::of(visit, "keys"), InstanceSelection::of(visit, instance, ring))?;
    let found = visit.within(&here.instance)?.call::<rpc::ListKeys>(request).await?;
    let next = (!found.next_cursor.is_empty()).then(|| {
        let fields = [
            ("instance", instance),
            ("ring", ring),
            ("search", search),
            ("state", state),
            ("after", &found.next_cursor),
        ];
        format!("{ROOT}/keys?{}", query_string(&fields))
    });
    Ok(ConsoleResponse::page(&KeyListPage {
        frame,
        here,
        search: search.to_owned(),
        state: state.to_owned(),
        states: KeyStateLabel::ALL,
        keys: found.keys,
        next,
        is_first: visit.query("after").is_empty(),
    }))
}

pub(super) async fn new(visit: &ConsoleRequest) -> PageResult {
    // Prefer the submitted values, so that the form stays filled in after a rejected submission.
    let given = |name: &str| match visit.form(name) {
        "" => visit.query(name).to_owned(),
        typed => typed.to_owned(),
    };
    let (instance, ring) = (given("instance"), given("ring"));
    let (frame, here) =
        try_join!(PageLayout::of(visit, "keys"), InstanceSelection::of(visit, &instance, &ring))?;
    let (alias, description) = (given("alias"), given("description"));
    let rotate_days = given("rotate_days");
    let algorithm = given("algorithm");
    Ok(ConsoleResponse::page(&NewKeyPage {
        frame,
        here,
        alias,
        description,
        rotate_days,
        algorithm,
    }))
}

pub(super) async fn create(visit: &ConsoleRequest) -> PageResult {
    let rotate_every_s = match visit.form("rotate_days") {
        "" => 0,
        text => match duration::parse(text) {
            Ok(period) => period.as_secs(),
            // The field's label names the unit.
            Err(DurationError::NoUnit(days)) => days.saturating_mul(DAY_S),
            Err(error) => {
                return Err(PageError::field(&format!("Rotation period: {error}.")).into());
            }
        },
    };
    let request = v1::CreateKeyRequest {
        request_id: visit.form("request_id").to_owned(),
        alias: visit.form("alias").to_owned(),
        description: visit.form("description").to_owned(),
        algorithm: visit.form("algorithm").to_owned(),
        ring: visit.form("ring").to_owned(),
        rotate_every_s,
        ..Default::default()
    };
    let caller = visit.with_reason(visit.within(visit.form("instance"))?)?;
    let answer = caller.call::<rpc::CreateKey>(request).await?;
    Ok(ConsoleResponse::go(&format!("{ROOT}/keys/{}?said=created", answer.key_id)))
}
