//! Instances in the Resource Controller API.

use super::*;

async fn send(api: &Api, method: &str, path: &str, body: Value) -> Reply {
    let request = Request::builder().method(method).uri(path).header("host", "kms.example:7400");
    api.0.send(&api.0.admin, request, &body.to_string()).await
}

const INSTANCES: &str = "/v2/resource_instances";

#[tokio::test]
async fn instances_are_created_under_any_name_and_listed_in_pages() {
    let api = Api::new().await;
    for name in ["Team A", "Team A", "한", "payments"] {
        let made = send(&api, "POST", INSTANCES, json!({"name": name})).await.is(201).json();
        assert_eq!(
            (&made["name"], &made["extensions"]["endpoints"]["public"]),
            (&json!(name), &json!("https://kms.example:7400"))
        );
        for id in ["guid", "crn"] {
            let path = format!("{INSTANCES}/{}", made[id].as_str().unwrap());
            assert_eq!(send(&api, "GET", &path, Value::Null).await.is(200).json(), made);
        }
    }
    let (mut next, mut found) = (Some(format!("{INSTANCES}?limit=1&name=Team+A")), 0);
    while let Some(path) = next {
        let page = send(&api, "GET", &path, Value::Null).await.is(200).json();
        found += page["resources"].as_array().unwrap().len();
        next = page["next_url"].as_str().map(str::to_owned);
    }
    assert_eq!(found, 2);
    for path in [INSTANCES, "/v2/resource_groups", "/v2/resource_instances/payments"] {
        api.0.send(&api.0.nobody, Request::get(path), "").await.is(401);
    }
}

#[tokio::test]
async fn deleting_an_instance_keeps_its_deleted_keys_restorable() {
    let api = Api::new().await;
    let (id, path) = (api.root_key("root").await, format!("{INSTANCES}/{INSTANCE}"));
    send(&api, "DELETE", &path, Value::Null).await.is(409);
    api.call(&format!("DELETE keys/{id}")).await.is(204);
    send(&api, "DELETE", &path, Value::Null).await.is(204);
    send(&api, "GET", &path, Value::Null).await.is(404);
    api.0.cluster.clock.advance_ms(DAY);
    let request = v1::InstanceRequest { request_id: request_id(), instance: INSTANCE.into() };
    let closed =
        api.0.admin.get_instance(v1::GetInstanceRequest { instance: INSTANCE.into() }).await;
    let closing = closed.unwrap().instance.unwrap().closing.unwrap();
    assert!(closing.ends_at.unwrap().seconds - closing.closed_at.unwrap().seconds > 89 * 86_400);
    api.0.admin.reopen_instance(request).await.unwrap();
    api.call(&format!("POST keys/{id}/restore")).await.is(201);
}
