//! A request is held while the cluster elects a leader.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_key_use_waits_for_the_new_leader() {
    let api = Api::new().await;
    let id = api.root_key("root").await;
    api.0.start_election();
    api.act(&id, "wrap", json!({"plaintext": PLAINTEXT})).await.is(200).has("ciphertext");
}

#[tokio::test(start_paused = true)]
async fn a_change_whose_response_is_lost_takes_effect_once() {
    let api = Api::new().await;
    api.0.start_election();
    api.0.lose_next_response();
    let id = api.root_key("root").await;
    assert_eq!(api.names("").await, ["root"]);
    api.0.lose_next_response();
    api.call(&format!("DELETE keys/{id}")).await.is(204);
    assert_eq!(api.names("state=5").await, ["root"]);
}
