//! A team with every role on its instance learns nothing about another team, through any front end.
//!
//! Each request is sent twice: for an object of the other team, and for one that does not exist. The replies must be alike.

use crate::protocols::browser::Browser;
use crate::protocols::fixture::{Node, Reply};
use crate::protocols::{aws_client, kmip_client};
use conclave_api::testing::TestCaller;
use conclave_proto::{PUBLIC_DESCRIPTORS, v1};
use http::Request;
use prost_reflect::{DescriptorPool, MethodDescriptor};
use serde_json::{Value, json};

const REQUESTS: &str = include_str!("../reference/api/requests.json");
/// Part of every name of the other team.
const MARKER: &str = "zzbank";
const NO_ID: &str = "01900000-0000-7000-8000-000000000bad";

/// The names and IDs of a team's objects, by the placeholder that stands for them in a request.
type Objects = Vec<(&'static str, String)>;

struct Teams {
    node: Node,
    lead: TestCaller,
    access_key: v1::CreateAccessKeyAnswer,
    own: Objects,
    foreign: Objects,
    absent: Objects,
}

#[tokio::test(start_paused = true)]
async fn no_front_end_reveals_another_team_before_or_after_a_restore() {
    let mut leaks = Teams::new().await.leaks().await;

    let teams = Teams::new().await;
    teams.node.cluster.backup()();
    leaks.extend(teams.leaks().await);
    assert!(leaks.is_empty(), "{}", leaks.join("\n\n"));
}

#[tokio::test(start_paused = true)]
async fn the_sweep_notices_a_caller_who_sees_the_other_team() {
    let teams = Teams::new().await;
    teams.node.admin.bind_in("cluster", "Auditor", "lead").await.unwrap();

    let leaks = teams.leaks().await.join("\n");
    for call in ["ListPrincipals", "ListAudit", "GetInstance", "/console/access/tokens"] {
        assert!(leaks.contains(call), "{call}");
    }
}

async fn post(node: &Node, caller: &TestCaller, call: &str, body: &Value) -> Reply {
    let head =
        Request::post(format!("/conclave.v1.{call}")).header("content-type", "application/json");
    node.send(caller, head, &body.to_string()).await
}

/// Gives a team one of everything, and returns the names.
async fn populate(node: &Node, team: &str) -> Objects {
    let admin = node.admin.in_instance(team);
    let call = async |call: &str, body| post(node, &admin, call, &body).await.is(200).json();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let [alias, ring, service, hook] =
        ["-key", "-ring", "/app", "-hook"].map(|end| [team, end].concat());

    let instance = node.admin.instance(team, Default::default()).await;
    let prefix = format!("conclave://test/principal/{instance}-");
    call("Access/OnboardTeam", json!({"instance": team, "addLoginPrefixes": [prefix]})).await;
    let ring_id = admin.ring(&ring).await;
    let key = text(&call("Keys/CreateKey", json!({"alias": alias, "ring": ring})).await["keyId"]);
    let roles = json!([{"role": "Reader"}]);
    let made = call(
        "Access/OnboardPrincipal",
        json!({"name": service, "certSan": prefix + "app", "roles": roles}),
    )
    .await;
    let token = call("Access/CreateToken", json!({"principal": service})).await;
    call(
        "Events/AddSubscription",
        json!({"name": hook, "instance": team, "email": "a@example.org"}),
    )
    .await;

    admin
        .showing(&text(&token["secret"]))
        .in_instance(team)
        .encrypt_bytes(&key, b"hello")
        .await
        .unwrap();
    call(
        "Approvals/SetApprovalPolicy",
        json!({"scope": format!("key:{key}"), "preset": "dual-delete"}),
    )
    .await;
    let waiting = post(node, &admin, "Keys/DeleteKey", &json!({"key": key})).await.json();

    vec![
        ("$INSTANCE_ID", instance),
        ("$RING_ID", ring_id),
        ("$KEY_ID", key),
        ("$SERVICE_ID", text(&made["principal"]["id"])),
        ("$TOKEN", text(&token["token"]["id"])),
        ("$REQUEST", text(&waiting["details"][0]["debug"]["metadata"]["approval"])),
        ("$TEAM", team.to_owned()),
    ]
}

/// The values to try in each field of a native request.
fn targets(call: &str, field: &str) -> &'static [&'static str] {
    match field {
        "key" | "successor" => &["$KEY_ID", "$TEAM/$TEAM-key"],
        "ring" | "homeRing" => &["$RING_ID", "$TEAM/$TEAM-ring"],
        "instance" => &["$INSTANCE_ID", "$TEAM"],
        "principal" => &["$SERVICE_ID", "$TEAM/app"],
        "scope" => &["instance:$TEAM", "key:$KEY_ID", "ring:$RING_ID"],
        "id" => &["$REQUEST", "conclave://test/principal/$INSTANCE_ID-app"],
        "tokenId" | "credential" => &["$TOKEN"],
        "name" if matches!(call, "RemoveSubscription" | "TestSubscription") => {
            &["$TEAM-hook", "instance:$TEAM/$TEAM-hook"]
        }
        "name" => &["$TEAM/app"],
        "certSan" => &["conclave://test/principal/$INSTANCE_ID-app"],
        _ => &[],
    }
}

const PAGES: &str = "/console /console/keys /console/keys?instance=$TEAM /console/keys/$KEY_ID /console/approvals \
    /console/approvals?state=any /console/approvals?state=any&key=$KEY_ID /console/approvals?requester=$TEAM/app \
    /console/approvals/$REQUEST /console/instances /console/instances/$TEAM /console/access /console/access/roles \
    /console/access/tokens /console/access/grant /console/access/principal?principal=$TEAM/app /console/policies /console/audit \
    /console/audit?who=$TEAM/app /console/audit?key=$KEY_ID /console/audit/records.jsonl /console/audit/report.json \
    /console/audit/report.json?instance=$TEAM /console/erasures /console/cluster \
    /v1/sys/mounts /v1/sys/internal/ui/mounts /v1/$TEAM/keys?list=true /v1/$TEAM/keys/$TEAM-key /v1/auth/token/lookup-self \
    /api/v2/keys /api/v2/keys/$KEY_ID /api/v2/key_rings /api/v2/keys/registrations /api/v2/instance/policies";

/// One request, with placeholders.
enum Probe {
    Native { call: MethodDescriptor, body: Value, instance: &'static str },
    Page(&'static str),
    Aws(&'static str, Value),
    Kmip(&'static str, Value),
}

impl Teams {
    async fn new() -> Self {
        let (node, _) = Node::with_shares().await;
        let approver = node.admin.colleague("second", "Manager").await;
        let lead = node.admin.colleague("lead", "").await;
        let foreign = populate(&node, MARKER).await;
        let own = populate(&node, "shop").await;

        for role in ["Administrator", "Manager", "Auditor", "KeyPurge"] {
            let body = json!({"role": role, "principal": "lead", "scope": "instance:shop"});
            let bound = post(&node, &node.admin, "Access/BindRole", &body).await.json();
            if let Some(id) = bound["details"][0]["debug"]["metadata"].get("approval") {
                post(&node, &approver, "Approvals/Approve", &json!({"id": id})).await.is(200);
            }
        }

        let request = v1::CreateAccessKeyRequest { principal: "lead".into(), ..Default::default() };
        let access_key = node.admin.in_instance("shop").create_access_key(request).await.unwrap();
        let absent = foreign
            .iter()
            .map(|(name, _)| (*name, if *name == "$TEAM" { "yybank" } else { NO_ID }.to_owned()));
        Self { absent: absent.collect(), node, lead, access_key, own, foreign }
    }

    async fn leaks(&self) -> Vec<String> {
        let (browser, probes) = (Browser::signed_in(&self.node, &self.lead).await, probes());
        let secrets: Vec<_> = self.foreign.iter().map(|(_, value)| value.as_str()).collect();
        let mut leaks = self.shown_to_own_reads(&browser, &probes, &secrets).await;

        for probe in &probes {
            let (request, foreign) = self.send(&browser, probe, &self.foreign).await;
            let (_, absent) = self.send(&browser, probe, &self.absent).await;
            let refusals = [refusal(&foreign, &self.foreign), refusal(&absent, &self.absent)];
            if refusals[0] != refusals[1] {
                leaks.push(format!("{request}: {refusals:?}"));
            }
            leaks.extend(shown(&request, &foreign, MARKER));
        }

        // The team's audit log now has the IDs that it has tried. They must not turn into names.
        leaks.extend(self.shown_to_own_reads(&browser, &probes, &[MARKER]).await);
        leaks
    }

    async fn shown_to_own_reads(
        &self,
        browser: &Browser<'_>,
        probes: &[Probe],
        secrets: &[&str],
    ) -> Vec<String> {
        let (mut leaks, mut successes) = (Vec::new(), 0);
        for probe in
            probes.iter().filter(|it| !matches!(it, Probe::Native { call, .. } if !is_read(call)))
        {
            let (request, reply) = self.send(browser, probe, &self.own).await;
            successes += usize::from(reply.0.status().is_success());
            leaks.extend(secrets.iter().filter_map(|secret| shown(&request, &reply, secret)));
        }
        assert!(successes > 100, "only {successes} requests for the team's own objects succeeded");
        leaks
    }

    /// Returns the request as text, and its reply.
    async fn send(
        &self,
        browser: &Browser<'_>,
        probe: &Probe,
        objects: &Objects,
    ) -> (String, Reply) {
        let fill = |text: &str| {
            objects.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
        };
        let filled =
            |body: &Value| serde_json::from_str::<Value>(&fill(&body.to_string())).unwrap();
        let (node, secret) = (&self.node, self.lead.secret());
        node.cluster.clock.advance_ms(1_000);

        match probe {
            Probe::Native { call, body, instance } => {
                let (name, body) =
                    (format!("{}/{}", call.parent_service().name(), call.name()), filled(body));
                let caller = if instance.is_empty() {
                    self.lead.clone()
                } else {
                    self.lead.in_instance(&fill(instance))
                };
                (
                    format!("{name} {body} in {:?}", fill(instance)),
                    post(node, &caller, &name, &body).await,
                )
            }
            Probe::Page(path) => {
                let head = Request::get(fill(path));
                let head = match &path[..4] {
                    "/v1/" => head.header("x-vault-token", secret),
                    "/api" => head
                        .header("authorization", format!("Bearer {secret}"))
                        .header("bluemix-instance", fill("$TEAM")),
                    _ => head,
                };
                let instance = if path.starts_with("/api") { fill("$TEAM") } else { String::new() };
                (format!("{} {instance}", fill(path)), browser.send(head, "").await)
            }
            Probe::Aws(name, body) => (
                format!("{name} {}", filled(body)),
                aws_client::send(node, &self.access_key, name, filled(body)).await,
            ),
            Probe::Kmip(name, body) => (
                format!("{name} {}", filled(body)),
                kmip_client::send(node, secret, name, filled(body)).await,
            ),
        }
    }
}

/// Returns the status and the message of an error, without the names that the request has given.
fn refusal(reply: &Reply, objects: &Objects) -> Option<(u16, String)> {
    let body = serde_json::from_str::<Value>(reply.text()).unwrap_or_default();
    let message =
        ["message", "errors", "ResultMessage"].map(|name| body[name].to_string()).concat();
    let message = objects.iter().fold(message, |text, (_, value)| text.replace(value, "…"));
    (!reply.0.status().is_success()).then_some((reply.0.status().as_u16(), message))
}

fn shown(request: &str, reply: &Reply, secret: &str) -> Option<String> {
    let start = reply.text().find(secret).filter(|_| !request.contains(secret))?;
    let context = &reply.text()[reply.text().floor_char_boundary(start.saturating_sub(200))..];
    Some(format!("{request} shows {secret}: {context:.400}"))
}

fn is_read(call: &MethodDescriptor) -> bool {
    let options = call.method_descriptor_proto().options.as_ref();
    options.is_some_and(|it| it.idempotency_level().as_str_name() == "NO_SIDE_EFFECTS")
}

fn probes() -> Vec<Probe> {
    let pool = DescriptorPool::decode(PUBLIC_DESCRIPTORS).unwrap();
    let services: Vec<_> =
        pool.services().filter(|it| it.package_name() == "conclave.v1").collect();
    let calls = services.iter().flat_map(|it| it.methods()).filter(|it| !it.is_server_streaming());
    let mut probes: Vec<_> = calls.flat_map(|call| native_probes(&call)).collect();

    probes.extend(PAGES.split_whitespace().map(Probe::Page));
    probes.extend(["ListKeys", "ListAliases"].map(|name| Probe::Aws(name, json!({}))));
    for name in ["DescribeKey", "ListGrants", "ListResourceTags", "GetKeyPolicy"] {
        probes.extend(
            ["$KEY_ID", "alias/$TEAM-key"].map(|key| Probe::Aws(name, json!({"KeyId": key}))),
        );
    }
    probes.push(Probe::Kmip("Locate", json!({})));
    probes.push(Probe::Kmip("GetAttributes", json!({"UniqueIdentifier": "$KEY_ID"})));
    probes
}

/// Varies one field of a well-formed request at a time, and then the selected instance.
fn native_probes(call: &MethodDescriptor) -> Vec<Probe> {
    let requests: Value = serde_json::from_str(REQUESTS).unwrap();
    let mut usual = requests[call.name()].as_object().cloned().unwrap_or_default();
    for (field, value) in [
        ("key", "shop-key"),
        ("principal", "shop/app"),
        ("instance", "shop"),
        ("scope", "instance:shop"),
    ] {
        if call.input().get_field_by_json_name(field).is_some()
            && !usual.contains_key(field)
            && call.name() != "ListAudit"
        {
            usual.insert(field.to_owned(), value.into());
        }
    }

    let probe =
        |body, instance| Probe::Native { call: call.clone(), body: Value::Object(body), instance };
    let mut probes = Vec::new();
    for field in call.input().fields() {
        for target in targets(call.name(), field.json_name()) {
            let mut body = usual.clone();
            body.insert(field.json_name().to_owned(), (*target).into());
            probes.push(probe(body, "shop"));
        }
    }
    if is_read(call) {
        probes.extend([
            probe(usual.clone(), "$TEAM"),
            probe(Default::default(), "$TEAM"),
            probe(Default::default(), ""),
        ]);
    }
    probes
}
