//! A request takes effect completely or not at all.

use super::*;

const OVERRIDES: &str = "POST keys_with_policy_overrides";

#[tokio::test]
async fn a_failed_creation_leaves_no_key() {
    let api = Api::new().await;
    let (ann, _) = api.managers().await;
    let writer = api.0.admin.colleague("walt", "Writer").await;
    api.create(json!({"name": "first", "aliases": ["taken"]})).await;
    for (aliases, status, code) in [
        (json!(["free", "taken"]), 409, "KEY_ALIAS_NOT_UNIQUE_ERR"),
        (json!(["free", "free"]), 409, "KEY_ALIAS_NOT_UNIQUE_ERR"),
        (json!(["free", "no spaces"]), 400, "INVALID_FIELD_ERR"),
        ((0..51).map(|it| format!("a{it}")).collect(), 409, "KEY_ALIAS_QUOTA_ERR"),
    ] {
        for payload in [Value::Null, MATERIAL.into()] {
            let key = json!({"name": "second", "aliases": aliases, "payload": payload});
            fails(api.send("POST keys", one(key)).await, status, code);
        }
    }
    let dual =
        one(json!({"name": "dual", "extractable": false, "dualAuthDelete": {"enabled": true}}));
    api.send_as(&writer, OVERRIDES, dual.clone()).await.is(401);
    assert_eq!(api.names("state=1,2,3,5").await, ["first"]);

    let before = api.0.cluster.index();
    let made = api.send_as(&ann, OVERRIDES, dual).await.is(201).json();
    assert_eq!(api.0.cluster.index(), before + 1);
    assert_eq!(
        api.key(made["resources"][0]["id"].as_str().unwrap()).await["dualAuthDelete"]["enabled"],
        true
    );
}

#[tokio::test]
async fn a_failed_key_policy_request_changes_no_policy() {
    let api = Api::new().await;
    let id = api.root_key("root").await;
    let (path, rotation) =
        (format!("keys/{id}/policies"), json!({"rotation": {"interval_month": 2}}));
    // The first fails in the state machine, because there is no second Manager.
    for second in
        [json!({"dualAuthDelete": {"enabled": true}}), json!({"dualAuthDelete": {"enabled": 1}})]
    {
        let reply =
            api.send(&format!("PUT {path}"), json!({"resources": [rotation, second]})).await;
        assert!(reply.0.status().is_client_error(), "{reply:?}");
        assert_eq!(api.rows(&path).await, [Value::Null; 0]);
    }
}

#[tokio::test]
async fn a_failed_instance_policy_request_changes_no_policy() {
    let api = Api::new().await;
    let policy = |kind, attributes| json!({"policy_type": kind, "policy_data": {"enabled": true, "attributes": attributes}});
    for second in [
        policy("dualAuthDelete", json!({})),
        policy("rotation", json!({"interval_month": 13})),
        policy("allowedIP", json!({"allowed_ip": ["10.0.0.0/33"]})),
    ] {
        let body = json!({"resources": [policy("metrics", json!({})), second]});
        let reply = api.send("PUT instance/policies", body).await;
        assert!(reply.0.status().is_client_error(), "{reply:?}");
        assert_eq!(api.rows("instance/policies").await, [Value::Null; 0]);
    }
}

#[tokio::test]
async fn two_managers_force_the_deletion_of_a_registered_key() {
    let api = Api::new().await;
    let (ann, bob) = api.managers().await;
    let key = one(
        json!({"name": "dual", "aliases": ["dual"], "extractable": false, "dualAuthDelete": {"enabled": true}}),
    );
    api.send(OVERRIDES, key).await.is(201);
    api.0.admin.in_instance(INSTANCE).register("dual", "bucket", false).await.unwrap();
    let delete = |who, query| api.send_as(who, query, Value::Null);
    fails(delete(&bob, "DELETE keys/dual").await, 409, "AUTHORIZATIONS_NOT_MET");
    for who in [&ann, &ann] {
        api.send_as(who, "POST keys/dual/actions/setKeyForDeletion", Value::Null).await.is(204);
    }
    fails(delete(&bob, "DELETE keys/dual").await, 409, "PROTECTED_RESOURCE_ERR");
    fails(delete(&ann, "DELETE keys/dual?force=true").await, 409, "AUTHORIZATIONS_NOT_MET");
    delete(&bob, "DELETE keys/dual?force=true").await.is(204);
    assert_eq!(api.key("dual").await["state"], 5);
}

#[tokio::test]
async fn a_second_authorization_alone_does_not_delete() {
    let api = Api::new().await;
    let (ann, bob) = api.managers().await;
    let writer = api.0.admin.colleague("walt", "Writer").await;
    let key = one(
        json!({"name": "dual", "aliases": ["dual"], "extractable": false, "dualAuthDelete": {"enabled": true}}),
    );
    api.send(OVERRIDES, key).await.is(201);
    let act = async |who, action| {
        api.send_as(who, &format!("POST keys/dual/actions/{action}"), Value::Null).await.is(204)
    };
    for who in [&ann, &bob] {
        act(who, "setKeyForDeletion").await;
    }
    assert_eq!(api.key("dual").await["state"], 1);
    act(&ann, "unsetKeyForDeletion").await;
    assert_eq!(
        api.key("dual").await["dualAuthDelete"],
        json!({"enabled": true, "keySetForDeletion": false})
    );
    act(&writer, "setKeyForDeletion").await;
    api.send_as(&bob, "DELETE keys/dual", Value::Null).await.is(204);
}

/// Creates the key `dual`, whose deletion needs two principals.
async fn dual_key(api: &Api) {
    let key = json!({"name": "dual", "aliases": ["dual"], "extractable": false, "dualAuthDelete": {"enabled": true}});
    api.send(OVERRIDES, one(key)).await.is(201);
}

async fn open_requests(api: &Api) -> usize {
    let request = v1::ListApprovalsRequest { state: "open".into(), ..Default::default() };
    api.0.admin.list_approvals(request).await.unwrap().approvals.len()
}

#[tokio::test]
async fn a_deletion_that_has_purged_its_key_is_a_success() {
    let api = Api::new().await;
    let (ann, bob) = api.managers().await;
    let zero = Some(0);
    let policy = v1::PolicyChange {
        restore_window_s: zero,
        purge_floor_s: zero,
        auto_purge_s: zero,
        restore_cooldown_s: zero,
        ..Default::default()
    };
    let change = v1::SetInstancePolicyRequest {
        instance: INSTANCE.into(),
        policy: Some(policy),
        ..Default::default()
    };
    api.0.admin.set_instance_policy(change).await.unwrap();
    dual_key(&api).await;
    api.send_as(&ann, "POST keys/dual/actions/setKeyForDeletion", Value::Null).await.is(204);
    api.send_as(&bob, "DELETE keys/dual", Value::Null).await.is(204);
    api.call("GET keys/dual").await.is(404);
}

#[tokio::test]
async fn authorizations_are_cancelled_all_or_none() {
    let api = Api::new().await;
    let (ann, _) = api.managers().await;
    let walt = api.0.admin.colleague("walt", "Writer").await;
    api.0.admin.bind("Reader", "walt").await.unwrap();
    dual_key(&api).await;
    for who in [&walt, &ann] {
        api.0.cluster.clock.advance_ms(1_000);
        api.send_as(who, "POST keys/dual/actions/setKeyForDeletion", Value::Null).await.is(204);
    }
    let subject = Some(v1::unbind_role_request::Subject::Principal("walt".into()));
    let unbind = v1::UnbindRoleRequest { role: "Writer".into(), subject, ..Default::default() };
    api.0.admin.unbind_role(unbind).await.unwrap();
    let unset = "POST keys/dual/actions/unsetKeyForDeletion";
    api.send_as(&walt, unset, Value::Null).await.is(409);
    assert_eq!(open_requests(&api).await, 2);
    api.send_as(&ann, unset, Value::Null).await.is(204);
    assert_eq!(open_requests(&api).await, 0);
}

#[tokio::test]
async fn the_authorization_of_a_disabled_principal_counts_as_missing() {
    let api = Api::new().await;
    let (ann, bob) = api.managers().await;
    let walt = api.0.admin.colleague("walt", "Writer").await;
    dual_key(&api).await;
    let set = "POST keys/dual/actions/setKeyForDeletion";
    api.send_as(&walt, set, Value::Null).await.is(204);
    let walt = v1::PrincipalRequest { principal: "walt".into(), ..Default::default() };
    api.0.admin.disable_principal(walt).await.unwrap();
    api.send_as(&bob, "DELETE keys/dual", Value::Null).await.is(409).has("AUTHORIZATIONS_NOT_MET");
    assert_eq!(open_requests(&api).await, 1);
    api.0.cluster.clock.advance_ms(1_000);
    api.send_as(&ann, set, Value::Null).await.is(204);
    api.send_as(&bob, "DELETE keys/dual", Value::Null).await.is(204);
}
