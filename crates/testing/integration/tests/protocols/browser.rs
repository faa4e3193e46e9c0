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

    pub(super) async fn submit(&self, path: &str, fields: &[(&str, &str)]) -> Reply {
        self.post(path, &self.form(fields).await).await
    }

    /// Submits a form and follows the redirect.
    pub(super) async fn complete(&self, path: &str, fields: &[(&str, &str)]) -> Reply {
        let reply = self.submit(path, fields).await.is(303);
        self.get(reply.header("location").strip_prefix("/console").unwrap()).await.is(200)
    }
}
