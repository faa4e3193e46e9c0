//! A client for the tests of the web console.

use crate::protocols::fixture::{Node, Reply};
use conclave_api::testing::TestCaller;
use http::{Request, request};

/// A browser, which has at most a session cookie.
pub(super) struct Browser<'a> {
    pub(super) node: &'a Node,
    pub(super) cookie: String,
}

impl<'a> Browser<'a> {
    pub(super) fn new(node: &'a Node) -> Browser<'a> {
        Browser { node, cookie: String::new() }
    }

    pub(super) async fn signed_in(node: &'a Node, who: &TestCaller) -> Browser<'a> {
        let reply = Browser::new(node).submit("/sign-in", &[("token", who.secret())]).await.is(303);
        Browser { node, cookie: reply.header("set-cookie").split(';').next().unwrap().to_owned() }
    }

    pub(super) async fn send(&self, request: request::Builder, body: &str) -> Reply {
        self.node.send(&self.node.nobody, request.header("cookie", &self.cookie), body).await
    }

    pub(super) async fn get(&self, path: &str) -> Reply {
        self.send(Request::get(format!("/console{path}")), "").await
    }

    /// Encodes a form with `fields` and the hidden fields of a newly loaded page.
    pub(super) async fn form(&self, fields: &[(&str, &str)]) -> String {
        let page = self.get(if self.cookie.is_empty() { "/sign-in" } else { "" }).await.is(200);
        let hidden = ["request_id", "session"].into_iter().filter_map(|name| {
            let (_, rest) = page.text().split_once(&format!("name=\"{name}\" value=\""))?;
            Some((name, rest.split_once('"')?.0))
        });
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.extend_pairs(hidden).extend_pairs(fields).finish()
    }

    pub(super) async fn post(&self, path: &str, form: &str) -> Reply {
        let request = Request::post(format!("/console{path}"));
        self.send(request.header("sec-fetch-site", "same-origin"), form).await
    }

    /// Submits a form, which leads to its confirmation or to an error.
    pub(super) async fn preview(&self, path: &str, fields: &[(&str, &str)]) -> Reply {
        self.post(path, &self.form(fields).await).await
    }

    /// Submits a confirmation, with these fields typed in.
    pub(super) async fn confirm(&self, page: &Reply, typed: &[(&str, &str)]) -> Reply {
        let (path, form) = confirmation(page, typed).unwrap_or_else(|| panic!("{}", page.text()));
        self.post(&path, &form).await
    }

    /// Submits a form, and its confirmation if it has one.
    pub(super) async fn submit(&self, path: &str, fields: &[(&str, &str)]) -> Reply {
        let page = self.preview(path, fields).await;
        match confirmation(&page, fields) {
            Some((path, form)) => self.post(&path, &form).await,
            None => page,
        }
    }

    /// Submits a form and follows the redirect.
    pub(super) async fn complete(&self, path: &str, fields: &[(&str, &str)]) -> Reply {
        let reply = self.submit(path, fields).await.is(303);
        self.get(reply.header("location").strip_prefix("/console").unwrap()).await.is(200)
    }
}

/// Returns the path and the fields of a page's confirmation, with the name that it asks for and then the `typed` fields.
pub(super) fn confirmation(page: &Reply, typed: &[(&str, &str)]) -> Option<(String, String)> {
    let (before, rest) = page.text().split_once("\" data-confirms>")?;
    let path = unescape(before.rsplit_once("action=\"/console")?.1);

    let mut form = form_urlencoded::Serializer::new(String::new());
    for field in rest.split("<input type=\"hidden\" name=\"").skip(1) {
        let (name, value) = field.split_once("\" value=\"")?;
        form.append_pair(name, &unescape(value.split_once('"')?.0));
    }
    form.extend_pairs(between(rest, "Type <code>", "</code>").map(|name| ("typed", name)));
    form.extend_pairs(
        between(rest, "<input name=\"reason\" value=\"", "\"").map(|it| ("reason", it)),
    );
    Some((path, form.extend_pairs(typed).finish()))
}

/// Returns the text of the HTML between the first `start` and the next `end`.
pub(super) fn between(html: &str, start: &str, end: &str) -> Option<String> {
    let inner = html.split_once(start)?.1.split_once(end)?.0;
    let texts = inner.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
    Some(unescape(&texts.collect::<String>()))
}

fn unescape(html: &str) -> String {
    let entities =
        [("&#34;", "\""), ("&#39;", "'"), ("&#60;", "<"), ("&#62;", ">"), ("&#38;", "&")];
    entities.iter().fold(html.to_owned(), |text, (entity, plain)| text.replace(entity, plain))
}
