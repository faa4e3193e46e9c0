//! Conditions on the encryption context, where one request of a table cannot show them.

use super::keys::KeyFixture;
use super::protocol::{Protocol, Request, Response};
use super::world::Context::{Absent, NoObject, OtherTenant, OwnTenant};
use super::world::{Binding, HELLO, Scope, World};
use super::{native, transit};
use serde_json::{Value, json};

fn of_one_tenant(scope: Scope) -> Binding {
    Binding { role: "Reader", scope, only: None, has_condition: true }
}

#[tokio::test]
async fn the_context_of_one_item_does_not_authorize_the_next() {
    let contexts = [OwnTenant, OtherTenant, Absent, OwnTenant, NoObject];
    for (protocol, rows, field, results) in [
        (Protocol::Grpc, native::rows(), "items", "/results"),
        (Protocol::Json, native::rows(), "items", "/results"),
        (Protocol::Transit, transit::rows(), "batch_input", "/data/batch_results"),
    ] {
        let batches: Vec<_> =
            rows.iter().filter(|row| row.takes_context() && row.mentions(field)).collect();
        assert!(batches.len() >= 3, "{protocol:?}");
        let mut world = World::new(protocol).await;
        for (row, scope) in [Scope::Instance, Scope::Key]
            .into_iter()
            .flat_map(|scope| batches.iter().map(move |row| (row, scope)))
        {
            let key = world.key(row.key, false).await;
            let caller = world.caller(&of_one_tenant(scope), &key).await;
            let mut request = world.request(row, &key, OwnTenant, OwnTenant).await;
            let mut body: Value = serde_json::from_str(&request.body).unwrap();
            let mut items = Vec::new();
            for context in contexts {
                let single = world.request(row, &key, context, context).await.body;
                items.push(serde_json::from_str::<Value>(&single).unwrap()[field][0].take());
            }
            body[field] = items.into();
            request.body = body.to_string();
            let response = world.send(&caller, &request).await.json();
            let results = response.pointer(results).unwrap().as_array().unwrap().iter();
            let refused: Vec<_> = results
                .map(|it| it.to_string().contains("only with an encryption context"))
                .collect();
            assert_eq!(refused, contexts.map(|it| it != OwnTenant), "{} {response}", row.line);
        }
    }
}

/// Encrypts through transit as a Reader of one tenant.
async fn encrypt(fixture: KeyFixture, body: Value) -> Response {
    let mut world = World::new(Protocol::Transit).await;
    let key = world.key(fixture, false).await;
    let caller = world.caller(&of_one_tenant(Scope::Key), &key).await;
    let request =
        Request { line: format!("PUT encrypt/{}", key.alias), body: body.to_string(), ring: None };
    world.send(&caller, &request).await
}

#[tokio::test]
async fn data_that_the_key_does_not_authenticate_meets_no_condition() {
    let own = OwnTenant.base64();
    for (fixture, body, expected) in [
        (
            KeyFixture::TransitRsa,
            json!({"plaintext": HELLO, "associated_data": own}),
            "an RSA key cannot authenticate it",
        ),
        (
            KeyFixture::Convergent,
            json!({"plaintext": HELLO, "associated_data": own, "context": HELLO}),
            "a convergent key cannot enforce",
        ),
        // A key that is not derived ignores this parameter.
        (
            KeyFixture::Cipher,
            json!({"plaintext": HELLO, "context": own}),
            "only with an encryption context",
        ),
    ] {
        let Response { is_success, text } = encrypt(fixture, body).await;
        assert!(!is_success && text.contains(expected), "{text}");
    }
}
