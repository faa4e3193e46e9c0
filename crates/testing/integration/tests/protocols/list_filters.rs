//! Every listing over HTTP applies a filter or refuses it. `kmip_batches` has Locate.

use super::aws_client;
use super::browser::Browser;
use super::fixture::{Node, Reply};
use Expected::{Lists, Refuses};
use conclave_proto::v1;
use http::Request;
use serde_json::json;

enum Expected {
    /// The response has these names, except those with a minus sign.
    Lists(&'static str),
    /// The request is invalid, and the error has this text.
    Refuses(&'static str),
}

/// A request is a path with an optional header or JSON body, or an operation of AWS with its body. `KEY` is the ID of `apples`.
#[rustfmt::skip]
const CASES: &[(&str, Expected)] = &[
    ("/api/v2/keys?state=&limit=2000&offset=0&_=17", Lists("apples pears")),
    ("/api/v2/keys?search=apples,&state=1&extractable=false&sort=-id", Lists("apples -pears")),
    ("/api/v2/keys?filter=extractable=true", Lists("-apples -pears")),
    ("/api/v2/keys x-kms-key-ring:team", Lists("-apples pears")),
    ("/api/v2/keys x-kms-key-ring:téam", Refuses("X-Kms-Key-Ring")),
    ("/api/v2/keys?alias=apples", Refuses("alias")),
    ("/api/v2/keys?search=apples&search=p", Refuses("two different values")),
    ("/api/v2/keys?filter=hasMigrationIntent=true", Refuses("hasMigrationIntent")),
    ("/api/v2/keys/KEY/versions?allKeyStates=true&state=1", Refuses("'state'")),
    ("/api/v2/keys/KEY/registrations?preventKeyDeletion=true&crn=x", Refuses("'crn'")),
    ("/api/v2/keys/registrations?urlEncodedResourceCRNQuery=*&keyId=KEY", Refuses("'keyId'")),
    ("/api/v2/keys/KEY/policies?type=rotation", Refuses("'type'")),
    ("/api/v2/instance/policies?type=rotation", Refuses("'type'")),
    ("/api/v2/key_rings?totalCount=true&id=team", Refuses("'id'")),

    ("/v2/resource_instances?type=service_instance&sub_type=kms&state=active&resource_group_id=default", Lists("orchard")),
    ("/v2/resource_instances?resource_id=ee41347f-b18e-4ca6-bf80-b5467c63f9a6&name=orchard", Lists("orchard")),
    ("/v2/resource_instances?resource_id=another-service", Lists("-orchard")),
    ("/v2/resource_instances?state=removed", Lists("-orchard")),
    ("/v2/resource_instances?type=resource_instance", Lists("-orchard")),
    ("/v2/resource_instances?sub_type=hs-crypto", Lists("-orchard")),
    ("/v2/resource_instances?resource_group_id=other", Refuses("resource_group_id")),
    ("/v2/resource_instances?resource_plan_id=tiered", Refuses("resource_plan_id")),
    ("/v2/resource_instances?updated_from=2099-01-01", Refuses("updated_from")),
    ("/v2/resource_groups?account_id=1&default=true&name=Default", Lists("Default")),
    ("/v2/resource_groups?name=other", Lists("-Default")),
    ("/v2/resource_groups?default=false", Lists("-Default")),

    (r#"ListAliases {"Limit":100,"Marker":null,"Future":null}"#, Lists("apples pears")),
    (r#"ListAliases {"KeyId":"KEY"}"#, Lists("apples -pears")),
    (r#"ListAliases {"keyId":"KEY"}"#, Refuses("keyId")),
    (r#"ListKeys {"KeyId":"KEY"}"#, Refuses("KeyId")),

    ("/v1/transit/keys?list=True", Lists("apples pears")),
    ("/v1/transit/keys?list=true&after=apples", Lists("-apples pears")),
    ("/v1/transit/keys?list=true&limit=1", Lists("apples -pears")),
    ("/v1/transit/keys?list=true&prefix=app", Refuses("prefix")),
    ("/v1/transit/keys?list=true&limit=1&limit=2", Refuses("two different values")),
    ("/v1/transit/keys?list=true x-vault-namespace:téam", Refuses("X-Vault-Namespace")),
    ("/v1/sys/mounts?type=kv", Refuses("type")),
    ("/v1/sys/internal/ui/mounts?type=kv", Refuses("type")),

    (r#"/conclave.v1.Keys/ListKeys {"ring":"team"}"#, Lists("-apples pears")),
    (r#"/conclave.v1.Keys/ListKeys {"alias":"apples"}"#, Refuses("alias")),
    (r#"/conclave.v1.Keys/ListKeys {"states":[99]}"#, Refuses("states")),
    (r#"/conclave.v1.Approvals/ListApprovals {"state":"opened"}"#, Refuses("state")),
    ("/conclave.v1.Keys/ListKeys?ring=team {}", Refuses("ring")),
    ("/conclave.v1.Keys/ListKeys?connect=v1&encoding=json&message=%7B%7D", Lists("apples pears")),
    ("/conclave.v1.Keys/ListKeys?encoding=json&ring=team", Refuses("ring")),

    ("/console/keys?search=&text=&state=any&instance=&order=oldest", Lists("apples pears")),
    ("/console/keys?ring=default/team", Lists("-apples pears")),
    // The form keeps the key ring when the user goes back to all instances.
    ("/console/keys?instance=&ring=default/team", Lists("apples pears")),
    ("/console/keys?ring=team", Refuses("add the instance")),
    ("/console/keys?state=Disabled", Refuses("no state of a key")),
    ("/console/keys?alias=apples", Refuses("alias: ")),
    ("/console/audit?before=yesterday", Refuses("before: ")),
    ("/console/audit/records.csv?principal=admin", Refuses("principal: ")),
    ("/console/audit/report.json?key=apples", Refuses("key: ")),
    ("/console/access/tokens?principal=admin", Refuses("principal: ")),
    ("/console/approvals?state=closed", Refuses("state: ")),
];

struct Clients<'a> {
    browser: Browser<'a>,
    aws: aws_client::Credentials,
}

impl Clients<'_> {
    async fn send(&self, line: &str) -> Reply {
        let node = self.browser.node;
        let (target, rest) = line.split_once(' ').unwrap_or((line, ""));
        if let Some(page) = target.strip_prefix("/console") {
            return self.browser.get(page).await;
        }
        if !target.starts_with('/') {
            return aws_client::send(node, &self.aws, target, rest.parse().unwrap()).await;
        }
        if rest.starts_with('{') {
            let request = Request::post(target).header("content-type", "application/json");
            return node.send(&node.admin, request, rest).await;
        }

        let mut request = Request::get(target).header("bluemix-instance", "default");
        if let Some((name, value)) = rest.split_once(':') {
            request = request.header(name, value.as_bytes());
        }
        node.send(&node.admin, request, "").await
    }
}

impl Expected {
    fn is_met_by(&self, reply: &Reply) -> bool {
        let is_as_listed = |name: &str| {
            reply.text().contains(name.trim_start_matches('-')) != name.starts_with('-')
        };
        match self {
            Lists(names) => reply.0.status() == 200 && names.split(' ').all(is_as_listed),
            Refuses(cause) => reply.0.status() == 400 && reply.text().contains(cause),
        }
    }
}

#[tokio::test]
async fn a_listing_applies_or_refuses_each_filter() {
    let node = Node::new().await;
    let key = node.admin.key("apples").await;
    node.admin.ring("team").await;
    node.admin.key_in("team", "pears").await;
    node.admin.instance("orchard", v1::PolicyChange::default()).await;

    let request = v1::CreateAccessKeyRequest { principal: "admin".into(), ..Default::default() };
    let aws = node.admin.create_access_key(request).await.unwrap();
    let clients = Clients { browser: Browser::signed_in(&node, &node.admin).await, aws };

    let mut wrong = Vec::new();
    for (line, expected) in CASES {
        let reply = clients.send(&line.replace("KEY", &key)).await;
        if !expected.is_met_by(&reply) {
            wrong.push(format!("{line}: {} {:.300}", reply.0.status(), reply.text()));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    let operations =
        conclave_aws_kms::Operation::ALL.iter().map(|operation| format!("{operation:?}"));
    for listing in operations.filter(|name| name.starts_with("List")) {
        let reply = aws_client::send(&node, &clients.aws, &listing, json!({"Future": "x"})).await;
        reply.is(400).has("ValidationException").has("Future");
    }
}
