//! The form for a new key.

use super::{actions, rings};
use crate::error::{PageError, PageResult};
use crate::layout::PageLayout;
use crate::pages::fields;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_core::instances::DEFAULT;
use conclave_formats::Algorithm;
use conclave_proto::{rpc, v1};

#[derive(Template)]
#[template(path = "new-key.html")]
struct NewKeyPage<'a> {
    frame: PageLayout,
    instance: &'a str,
    /// The other instances in which the user can create keys.
    others: Vec<&'a str>,
    /// The key rings to choose from, each with whether it is selected. Empty if there is only the default ring.
    rings: Vec<(String, bool)>,
    /// Has the submitted values, which are shown again if the submission was rejected.
    visit: &'a ConsoleRequest,
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let viewer = Viewer::of(visit).await?;
    let mut others: Vec<_> = viewer.instances().filter(|it| viewer.creates_keys_in(it)).collect();
    let instance = match visit.given("instance") {
        "" if others.contains(&DEFAULT) => DEFAULT,
        "" => others.first().copied().unwrap_or(DEFAULT),
        named => named,
    };
    others.retain(|it| *it != instance);
    let mut rings = rings::with_action(visit, &viewer, instance, Action::CreateKey).await?;
    if rings == [DEFAULT] {
        rings.clear();
    }
    let chosen = Some(visit.given("ring")).filter(|it| !it.is_empty());
    let chosen = chosen.unwrap_or(viewer.home_ring(instance));
    let rings = rings.into_iter().map(|ring| (ring.clone(), ring == chosen)).collect();
    let frame =
        PageLayout::new(visit, &viewer, "/keys").only_if(viewer.creates_keys_in(instance))?;
    Ok(ConsoleResponse::page(&NewKeyPage { frame, instance, others, rings, visit }))
}

pub(super) async fn create(visit: &ConsoleRequest) -> PageResult {
    if !visit.ticked("alias") {
        return Err(PageError::field("Give the key a name.").into());
    }

    let request = v1::CreateKeyRequest {
        alias: visit.form("alias").to_owned(),
        description: visit.form("description").to_owned(),
        algorithm: visit.form("algorithm").to_owned(),
        ring: visit.form("ring").to_owned(),
        rotate_every_s: fields::period_s("Rotation period", visit.form("rotate_days"))?,
        ..Default::default()
    };
    let caller = visit.within(visit.form("instance"))?;
    let answer = visit.change_as::<rpc::CreateKey>(caller, request).await?;
    Ok(actions::after_change(visit, &answer.key_id).await)
}
