//! The form that changes a key's description, labels, rotation and expiry, all together or not at all.

use super::url_of;
use crate::display::{full_name_of, labels_of};
use crate::error::PageResult;
use crate::layout::PageLayout;
use crate::pages::fields;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::UserPermissions;
use askama::Template;
use conclave_formats::names::escape_hidden_chars;
use conclave_formats::values::time::UtcTime;
use conclave_proto::{rpc, v1};

/// The actions of the form's fields.
pub(super) const ACTIONS: [&str; 2] = ["UpdateKey", "SetKeyPolicy"];

#[derive(Template)]
#[template(path = "edit-key.html")]
struct EditKeyPage<'a> {
    frame: PageLayout,
    key: v1::Key,
    may: UserPermissions,
    /// Each field with the key's present value.
    present: [(&'static str, String); 4],
    visit: &'a ConsoleRequest,
}

impl EditKeyPage<'_> {
    /// Returns what a submitted form had in `field` or in its copy `FIELD_before`, or else the key's present value.
    fn value(&self, field: &str) -> &str {
        if self.visit.ticked("request_id") {
            return self.visit.exact_form(field);
        }
        let found = self.present.iter().find(|(name, _)| field.starts_with(name));
        found.map_or("", |(_, value)| value)
    }
}

pub(super) async fn show(visit: &ConsoleRequest, key: &str) -> PageResult {
    let (frame, key, may) = super::load(visit, key, &ACTIONS).await?;
    let expiry = key.expires_at.and_then(|at| UtcTime::from_unix(at.seconds, at.nanos));

    let present = [
        // A browser would drop line breaks from the field, and so change a description that was not edited.
        ("description", escape_hidden_chars(&key.description)),
        ("labels", labels_of(&key).join("\n")),
        ("rotate_days", fields::period_text(key.rotation.map_or(0, |it| it.every_s))),
        ("expires", expiry.map(|at| at.to_string()).unwrap_or_default()),
    ];
    Ok(ConsoleResponse::page(&EditKeyPage { frame, key, may, present, visit }))
}

/// Requests only what the user has edited, so that the changes of others since the form was loaded are kept.
pub(super) async fn change(visit: &ConsoleRequest, key: &str) -> PageResult {
    let edited = |field| {
        Some(visit.form(field)).filter(|new| *new != visit.form(&format!("{field}_before")))
    };

    let before = fields::labels(visit.form("labels_before"))?;
    let mut set_labels = fields::labels(visit.form("labels"))?;
    let remove_labels =
        before.keys().filter(|name| !set_labels.contains_key(*name)).cloned().collect();
    set_labels.retain(|name, value| before.get(name) != Some(value));

    let rotation = edited("rotate_days").map(|text| fields::period_s("Rotation period", text));
    let expiry = edited("expires")
        .map(|text| fields::time("Expiry", text, visit.form_time_ms()))
        .transpose()?;

    let unchanged = v1::ConfigureKeyRequest { key: key.to_owned(), ..Default::default() };
    let request = v1::ConfigureKeyRequest {
        description: edited("description").map(str::to_owned),
        set_labels,
        remove_labels,
        rotate_every_s: rotation.transpose()?,
        expires_at: expiry.flatten(),
        never_expires: expiry == Some(None),
        ..unchanged.clone()
    };

    if request != unchanged {
        visit.change::<rpc::ConfigureKey>(request).await?;
    }
    Ok(ConsoleResponse::go(&url_of(key)))
}
