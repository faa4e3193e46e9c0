//! The page that adds and removes a key's aliases.

use super::url_of;
use crate::display::full_name_of;
use crate::error::PageResult;
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use askama::Template;
use conclave_proto::{rpc, v1};

#[derive(Template)]
#[template(path = "aliases.html")]
struct AliasPage<'a> {
    frame: PageLayout,
    key: v1::Key,
    new_alias: &'a str,
}

pub(super) async fn show(visit: &ConsoleRequest, key: &str) -> PageResult {
    let (frame, key, _) = super::load(visit, key, &["ManageAliases"]).await?;
    let new_alias = if visit.form("action") == "add" { visit.form("alias") } else { "" };
    Ok(ConsoleResponse::page(&AliasPage { frame, key, new_alias }))
}

pub(super) async fn add(visit: &ConsoleRequest, key: &str) -> PageResult {
    let answer = visit.change::<rpc::AddAlias>(request(visit, key)).await?;
    Ok(ConsoleResponse::go(&url_of(&answer.key_id)))
}

pub(super) async fn remove(visit: &ConsoleRequest, key: &str) -> PageResult {
    let answer = visit.change::<rpc::RemoveAlias>(request(visit, key)).await?;
    Ok(ConsoleResponse::go(&url_of(&answer.key_id)))
}

fn request(visit: &ConsoleRequest, key: &str) -> v1::AliasRequest {
    let (key, alias) = (key.to_owned(), visit.form("alias").to_owned());
    v1::AliasRequest { key, alias, ..Default::default() }
}
