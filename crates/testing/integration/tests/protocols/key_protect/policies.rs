//! Policies read back as they were written, and are enforced.

use super::*;

fn enabled(attributes: Value) -> Value {
    json!({"enabled": true, "attributes": attributes})
}

#[tokio::test]
async fn a_disabled_key_policy_keeps_its_row_and_interval() {
    let api = Api::new().await;
    let (ann, _) = api.managers().await;
    let path = format!("keys/{}/policies", api.root_key("root").await);
    api.call(&format!("GET {path}")).await.is(200).lacks("resources");
    let line = format!("PUT {path}");
    fails(
        api.send(&line, one(json!({"rotation": {"enabled": true}}))).await,
        400,
        "INVALID_FIELD_ERR",
    );
    api.send(&line, one(json!({"rotation": {"interval_month": 3}}))).await.is(200);
    for is_on in [false, true] {
        api.0.cluster.clock.advance_ms(1_000);
        let written = api
            .send_as(&ann, &line, one(json!({"rotation": {"enabled": is_on}})))
            .await
            .is(200)
            .json();
        let rows = api.rows(&path).await;
        assert_eq!(written["resources"], json!(rows));
        assert_eq!(rows[0]["rotation"], json!({"enabled": is_on, "interval_month": 3}));
        assert_eq!(
            (&rows[0]["createdBy"], &rows[0]["updatedBy"]),
            (&json!("admin"), &json!("ann"))
        );
        assert_ne!(rows[0]["creationDate"], rows[0]["lastUpdateDate"]);
        let key = api.0.admin.look(rows[0]["id"].as_str().unwrap()).await.unwrap();
        assert_eq!(key.rotation.is_some(), is_on);
    }
    api.send(&line, one(json!({"dualAuthDelete": {"enabled": false}}))).await.is(200);
    assert_eq!(
        api.rows(&format!("{path}?policy=dualAuthDelete")).await[0]["dualAuthDelete"],
        json!({"enabled": false})
    );
    api.send(&line, one(json!({"dualAuthDelete": {"enabled": true}}))).await.is(200);
    fails(
        api.send(&line, one(json!({"dualAuthDelete": {"enabled": false}}))).await,
        409,
        "DUAL_AUTH_PERMANENT_ERR",
    );
}

#[tokio::test]
async fn rotation_that_has_stopped_at_the_version_limit_is_not_enabled() {
    let api = Api::new().await;
    let (key, cluster) = (api.root_key("root").await, &api.0.cluster);
    let path = format!("keys/{key}/policies");
    api.send(&format!("PUT {path}"), one(json!({"rotation": {"interval_month": 1}}))).await.is(200);
    let limit =
        v1::SetVersionLimitRequest { key: key.clone(), max_versions: 1, ..Default::default() };
    api.0.admin.set_version_limit(limit).await.unwrap();
    cluster.clock.advance_ms(31 * conclave_api::testing::DAY);
    let scheduler = cluster.nodes[0].shared().rotations();
    let id = conclave_core::ids::KeyId(key.parse().unwrap());
    assert!(scheduler.rotate_by_schedule(&scheduler.ctx.local(), id).await.unwrap());
    assert_eq!(
        api.rows(&path).await[0]["rotation"],
        json!({"enabled": false, "interval_month": 1})
    );
}

#[tokio::test]
async fn each_instance_policy_reads_back() {
    let api = Api::new().await;
    let access = json!({"create_root_key": true, "create_standard_key": false, "import_root_key": true, "import_standard_key": true, "enforce_token": false});
    let off = || json!({"enabled": false});
    for (kind, data) in [
        ("dualAuthDelete", off()),
        ("metrics", json!({"enabled": true})),
        ("metrics", off()),
        ("rotation", enabled(json!({"interval_month": 4}))),
        ("rotation", off()),
        ("keyCreateImportAccess", enabled(access)),
        ("keyCreateImportAccess", off()),
        ("allowedIP", enabled(json!({"allowed_ip": ["10.0.0.0/8", "127.0.0.1/32"]}))),
        ("allowedIP", off()),
        ("allowedNetwork", enabled(json!({"allowed_network": "public-and-private"}))),
        ("allowedNetwork", enabled(json!({"allowed_network": "private-only"}))),
        (
            "allowedNetwork",
            json!({"enabled": false, "attributes": {"allowed_network": "private-only"}}),
        ),
    ] {
        api.set_instance_policy(kind, data.clone()).await.is(204);
        let rows = api.rows(&format!("instance/policies?policy={kind}")).await;
        assert_eq!(
            (rows.len(), &rows[0]["policy_type"], &rows[0]["policy_data"]),
            (1, &json!(kind), &data)
        );
        for field in ["creationDate", "lastUpdated", "createdBy", "updatedBy"] {
            assert!(rows[0][field].is_string(), "{field} of {kind}");
        }
    }
    assert_eq!(api.rows("instance/policies").await.len(), 6);
}

#[tokio::test]
async fn new_root_keys_inherit_the_policies_of_the_instance() {
    let api = Api::new().await;
    api.managers().await;
    let before = api.root_key("before").await;
    api.set_instance_policy("rotation", enabled(json!({"interval_month": 4}))).await.is(204);
    api.set_instance_policy("dualAuthDelete", json!({"enabled": true})).await.is(204);
    let imported =
        api.create(json!({"name": "own", "extractable": false, "payload": MATERIAL})).await;
    let request = one(json!({"name": "overridden", "extractable": false}));
    let overridden = api.send("POST keys_with_policy_overrides", request).await.is(201).json();
    for (key, months, is_dual) in [
        (before, None, false),
        (api.root_key("after").await, Some(4), true),
        (api.create(json!({"name": "standard"})).await, None, true),
        (imported, None, true),
        (overridden["resources"][0]["id"].as_str().unwrap().to_owned(), None, true),
    ] {
        let key = api.0.admin.look(&key).await.unwrap();
        let rotation = key.rotation.map(|it| it.every_s * 1_000 / (30 * DAY));
        assert_eq!((rotation, key.dual_auth), (months, is_dual), "{:?}", key.labels);
    }
}

#[tokio::test]
async fn the_access_policy_refuses_each_kind_of_key_in_every_api() {
    let api = Api::new().await;
    let imported =
        api.create(json!({"name": "own", "extractable": false, "payload": MATERIAL})).await;
    let kinds = [
        ("create_root_key", json!({"name": "k1", "extractable": false})),
        ("create_standard_key", json!({"name": "k2"})),
        ("import_root_key", json!({"name": "k3", "extractable": false, "payload": MATERIAL})),
        ("import_standard_key", json!({"name": "k4", "payload": MATERIAL})),
    ];
    for (forbidden, _) in &kinds {
        api.set_instance_policy("keyCreateImportAccess", enabled(json!({*forbidden: false})))
            .await
            .is(204);
        for (kind, key) in &kinds {
            let reply = api.send("POST keys", one(key.clone())).await;
            match kind == forbidden {
                true => drop(fails(reply, 409, "KEY_CREATE_IMPORT_ACCESS_ERR")),
                false => drop(reply.is(201)),
            }
        }
        let request = v1::CreateKeyRequest { request_id: request_id(), ..Default::default() };
        assert_eq!(
            api.0.admin.in_instance(INSTANCE).create_key(request).await.is_err(),
            *forbidden == "create_root_key"
        );
        let request = v1::CreateKeyRequest {
            request_id: request_id(),
            exportable: true,
            ..Default::default()
        };
        let created = api.0.admin.in_instance(INSTANCE).create_key(request).await;
        assert_eq!(created.is_err(), forbidden.starts_with("create_"));
    }
    api.set_instance_policy("keyCreateImportAccess", enabled(json!({"enforce_token": true})))
        .await
        .is(204);
    fails(
        api.send("POST keys", one(kinds[2].1.clone())).await,
        409,
        "KEY_CREATE_IMPORT_ACCESS_ERR",
    );
    let payload = json!({"payload": MATERIAL.replace("MDEy", "AAAA")});
    fails(api.act(&imported, "rotate", payload).await, 409, "KEY_CREATE_IMPORT_ACCESS_ERR");
}

#[tokio::test]
async fn network_policies_keep_clients_out_but_can_be_corrected_from_anywhere() {
    let api = Api::new().await;
    let wrap = format!("POST keys/{}/actions/wrap", api.root_key("root").await);
    let from = |address| api.0.admin.showing(api.0.admin.secret()).from(address);
    let (inside, outside, public) = (from("10.1.2.3"), from("10.2.0.1"), from("192.0.2.7"));
    api.set_instance_policy("allowedIP", enabled(json!({"allowed_ip": ["10.1.0.0/16"]})))
        .await
        .is(204);
    api.send_as(&inside, &wrap, Value::Null).await.is(200);
    api.send_as(&outside, &wrap, Value::Null).await.is(401);
    assert!(outside.encrypt_bytes(wrap.split('/').nth(1).unwrap(), b"text").await.is_err());
    let corrected = json!({"resources": [
        {"policy_type": "allowedIP", "policy_data": {"enabled": false}},
        {"policy_type": "allowedNetwork", "policy_data": enabled(json!({"allowed_network": "private-only"}))},
    ]});
    let (manager, _) = api.managers().await;
    api.send_as(&manager.from("10.2.0.1"), "PUT instance/policies", corrected.clone())
        .await
        .is(401);
    api.send_as(&outside, "PUT instance/policies", corrected).await.is(204);
    api.send_as(&outside, &wrap, Value::Null).await.is(200);
    fails(api.send_as(&public, &wrap, Value::Null).await, 403, "CONFIG_RULE_CONFLICT_ERR");
}

#[tokio::test]
async fn a_malformed_policy_request_gets_its_code() {
    let api = Api::new().await;
    let key = format!("PUT keys/{}/policies", api.root_key("root").await);
    let metrics = json!({"policy_type": "metrics", "policy_data": {"enabled": true}});
    let misspelled = json!({"policy_type": "keyCreateImportAccess", "policy_data": enabled(json!({"create_rootkey": false}))});
    let rotation = json!({"rotation": {"interval_month": 1}});
    for (line, policy, other) in [
        (key.as_str(), &rotation, "dualAuthDelete"),
        ("PUT instance/policies", &metrics, "rotation"),
    ] {
        for (query, body, code) in [
            (other, one(policy.clone()), "BODY_QUERY_PARAM_MISMATCH_ERR"),
            (other, json!({"resources": [policy, policy]}), "NUM_COLLECTION_RESOURCE_ERR"),
            ("color", one(policy.clone()), "INVALID_QUERY_PARAM_ERR"),
            (
                "",
                json!({"metadata": {"collectionTotal": 2}, "resources": [policy]}),
                "COLLECTION_TOTAL_MISMATCH_ERR",
            ),
            ("", json!({"metadata": {}, "resources": [policy]}), "BAD_BODY_ERR"),
            ("", one(json!({"color": "red"})), "BAD_BODY_ERR"),
            ("", one(misspelled.clone()), "BAD_BODY_ERR"),
            ("", Value::Null, "NO_BODY_ERR"),
        ] {
            fails(api.send(&format!("{line}?policy={query}"), body).await, 400, code);
        }
    }
}
