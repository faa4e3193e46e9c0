//! The form for a new instance.

use crate::error::PageResult;
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use askama::Template;
use conclave_core::keys::lifecycle::DeletionPreset;
use conclave_proto::{rpc, v1};

#[derive(Template)]
#[template(path = "new-instance.html")]
struct NewInstancePage<'a> {
    frame: PageLayout,
    name: &'a str,
    preset: &'a str,
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let frame = PageLayout::of(visit, "/instances").await?;
    let is_permitted = frame.may.has("CreateInstance");
    let frame = frame.only_if(is_permitted)?;
    let preset = match visit.form("preset") {
        "" => DeletionPreset::Layered.name(),
        chosen => chosen,
    };
    Ok(ConsoleResponse::page(&NewInstancePage { frame, name: visit.form("name"), preset }))
}

pub(super) async fn create(visit: &ConsoleRequest) -> PageResult {
    let (name, preset) = (visit.form("name").to_owned(), visit.form("preset").to_owned());
    let policy = Some(v1::PolicyChange { preset, ..Default::default() });
    let request = v1::CreateInstanceRequest { name: name.clone(), policy, ..Default::default() };
    visit.change::<rpc::CreateInstance>(request).await?;
    Ok(ConsoleResponse::go(&format!("{ROOT}/instances/{name}")))
}
