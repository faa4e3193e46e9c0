//! Tests of retries and failover: node order, attempt counts, request ids, and the error at the deadline.

use std::time::{Duration, Instant};

use crate::client::common::{Node, Pki, Seen, Step, closed_addr};
use conclave_client::{Client, Error, Reason, RequestId, v1};
use tonic::Code;
use uuid::Uuid;

const LONG: Duration = Duration::from_secs(30);
/// A deadline that the tests wait for. Half of it must suffice for a request on a busy machine.
const SHORT: Duration = Duration::from_secs(3);
const SEALED: Step = Step::Refuse(Code::FailedPrecondition, "SEALED");
const NO_QUORUM: Step = Step::Refuse(Code::Unavailable, "NO_QUORUM");

async fn create(client: &Client) -> Result<v1::KeyAnswer, Error> {
    client.create_key(v1::CreateKeyRequest::default()).await
}

/// Starts a node that never answers, however many attempts fit into the deadline.
fn silent_node(pki: &Pki) -> Node {
    Node::start(pki, &vec![Step::Hang; 100])
}

fn ids(node: &Node) -> Vec<String> {
    node.script.seen().into_iter().map(|seen| seen.request_id).collect()
}

#[tokio::test]
async fn an_unreachable_node_is_passed_over_and_the_good_one_kept() {
    let pki = Pki::new();
    let good = Node::start(&pki, &[Step::Answer(7), Step::Answer(8)]);
    let client = pki.client(&[closed_addr(), good.addr], LONG).build().unwrap();
    assert_eq!(create(&client).await.unwrap().log_index, 7);
    assert_eq!(create(&client).await.unwrap().log_index, 8);
    let ids = ids(&good);
    assert!(ids.iter().all(|id| Uuid::parse_str(id).is_ok()) && ids[0] != ids[1], "{ids:?}");
}

#[tokio::test]
async fn a_call_fails_immediately_if_no_node_is_reachable() {
    let pki = Pki::new();
    let client = pki.client(&[closed_addr(), closed_addr()], LONG).build().unwrap();
    let start = Instant::now();
    let error = create(&client).await.unwrap_err();
    assert_eq!(error.reason, Reason::Unreachable);
    assert!(error.request_id.is_some());
    assert!(start.elapsed() < LONG / 2);
}

#[tokio::test]
async fn a_sealed_node_is_passed_over_and_all_sealed_is_final() {
    let pki = Pki::new();
    let one = Node::start(&pki, &[SEALED, SEALED]);
    let two = Node::start(&pki, &[Step::Answer(3), SEALED]);
    let client = pki.client(&[one.addr, two.addr], LONG).build().unwrap();
    assert_eq!(create(&client).await.unwrap().log_index, 3);
    let start = Instant::now();
    assert_eq!(create(&client).await.unwrap_err().reason, Reason::Sealed);
    assert!(start.elapsed() < LONG / 2);
    assert_eq!((ids(&one).len(), ids(&two).len()), (2, 2));
}

#[tokio::test]
async fn a_lost_quorum_is_waited_out_among_several_and_final_for_one() {
    let pki = Pki::new();
    let one = Node::start(&pki, &[NO_QUORUM, NO_QUORUM, NO_QUORUM]);
    let two = Node::start(&pki, &[NO_QUORUM, NO_QUORUM, Step::Answer(5)]);
    let both = pki.client(&[one.addr, two.addr], LONG).build().unwrap();
    assert_eq!(create(&both).await.unwrap().log_index, 5);
    let mut all = [ids(&one), ids(&two)].concat();
    assert_eq!(all.len(), 6);
    all.dedup();
    assert_eq!(all.len(), 1, "one call, one request id");

    let alone = Node::start(&pki, &[NO_QUORUM]);
    let client = pki.client(&[alone.addr], LONG).build().unwrap();
    assert_eq!(create(&client).await.unwrap_err().reason, Reason::NoQuorum);
    assert_eq!(ids(&alone).len(), 1);
}

#[tokio::test]
async fn a_quorum_that_stays_lost_is_named_within_the_deadline() {
    let pki = Pki::new();
    let steps = vec![NO_QUORUM; 100];
    let one = Node::start(&pki, &steps);
    let two = Node::start(&pki, &steps);
    let client = pki.client(&[one.addr, two.addr], SHORT).build().unwrap();
    let start = Instant::now();
    assert_eq!(create(&client).await.unwrap_err().reason, Reason::NoQuorum);
    assert!(start.elapsed() <= SHORT + SHORT / 2, "{:?}", start.elapsed());
}

#[tokio::test]
async fn a_refusal_of_the_request_is_final() {
    let pki = Pki::new();
    let one = Node::start(&pki, &[Step::Refuse(Code::FailedPrecondition, "KEY_STATE")]);
    let two = Node::start(&pki, &[]);
    let client = pki.client(&[one.addr, two.addr], LONG).build().unwrap();
    let error = create(&client).await.unwrap_err();
    assert_eq!(error.reason, Reason::KeyState);
    assert_eq!(error.request_id.unwrap().to_string(), ids(&one)[0]);
    assert!(two.script.seen().is_empty());
}

#[tokio::test]
async fn a_silent_node_leaves_time_for_the_next_under_the_same_request_id() {
    let pki = Pki::new();
    let silent = Node::start(&pki, &[Step::Hang]);
    let good = Node::start(&pki, &[Step::Answer(9)]);
    let client = pki.client(&[silent.addr, good.addr], SHORT).build().unwrap();
    assert_eq!(create(&client).await.unwrap().log_index, 9);
    assert_eq!(ids(&silent), ids(&good));
}

#[tokio::test]
async fn a_timeout_makes_a_change_unknown_and_a_read_exceed_its_deadline() {
    let pki = Pki::new();
    let (one, two) = (silent_node(&pki), silent_node(&pki));
    let client = pki.client(&[one.addr, two.addr], SHORT).build().unwrap();
    let start = Instant::now();
    let error = create(&client).await.unwrap_err();
    assert!(start.elapsed() <= SHORT + SHORT / 2, "{:?}", start.elapsed());
    assert_eq!(error.reason, Reason::OutcomeUnknown);
    let id = error.request_id.unwrap().to_string();
    assert!(error.next.contains(&id), "{}", error.next);
    assert!(ids(&one).iter().chain(&ids(&two)).all(|seen| *seen == id));
    assert_eq!(client.get_key("k").await.unwrap_err().reason, Reason::DeadlineExceeded);
}

/// Every attempt and retry of a mutation carries the log index seen before the first attempt, not a later one.
#[tokio::test]
async fn a_change_carries_the_index_seen_before_its_first_attempt() {
    let pki = Pki::new();
    let (one, two) = (silent_node(&pki), silent_node(&pki));
    one.server.set_index(41);
    let client = pki.client(&[one.addr, two.addr], SHORT).build().unwrap();
    assert_eq!(client.first_index(), None);
    let error = create(&client).await.unwrap_err();
    assert_eq!(error.reason, Reason::OutcomeUnknown);
    let repeat = error.request_id.unwrap();
    assert_eq!((repeat.seen_index, client.first_index()), (Some(41), Some(41)));
    assert!(error.next.contains(&format!("`request_id` {}@41;", repeat.id)), "{}", error.next);

    let good = Node::start(&pki, &[Step::Answer(50)]);
    let fresh = pki.client(&[good.addr], LONG).build().unwrap();
    let request_id = repeat.to_string();
    let request = v1::CreateKeyRequest { request_id, ..Default::default() };
    fresh.create_key(request).await.unwrap();
    let seen = [one.script.seen(), two.script.seen(), good.script.seen()];
    assert!(seen.iter().all(|requests| !requests.is_empty()));
    let seen = seen.concat();
    let said = |seen: &Seen| {
        seen.metadata.get("x-conclave-min-index").map(|index| index.to_str().unwrap().to_owned())
    };
    let said: Vec<_> = seen.iter().map(said).collect();
    assert_eq!(said, vec![Some("41".to_owned()); seen.len()]);
    assert!(seen.iter().all(|seen| seen.request_id == repeat.id.to_string()));
}

#[tokio::test]
async fn a_stale_index_is_retried_only_for_a_generated_request_id() {
    let pki = Pki::new();
    let refusals = [Step::TooOld(90), Step::TooOld(91)];
    let steps = [&[Step::TooOld(70), Step::Answer(71)][..], &refusals].concat();
    let node = Node::start(&pki, &steps);
    node.server.set_index(9);
    let client = pki.client(&[node.addr], LONG).build().unwrap();
    assert_eq!(create(&client).await.unwrap().log_index, 71, "it was new");
    // A caller-supplied id may belong to a mutation that ran and was since forgotten, so it is not retried.
    for seen_index in [Some(60), None] {
        let request_id = RequestId { id: Uuid::now_v7(), seen_index }.to_string();
        let repeat = v1::CreateKeyRequest { request_id, ..Default::default() };
        assert_eq!(client.create_key(repeat).await.unwrap_err().reason, Reason::RequestTooOld);
    }
}

#[tokio::test]
async fn an_unknown_outcome_is_not_hidden_by_a_later_lost_quorum() {
    let pki = Pki::new();
    let silent = silent_node(&pki);
    let minority = Node::start(&pki, &vec![NO_QUORUM; 99]);
    let client = pki.client(&[silent.addr, minority.addr], SHORT).build().unwrap();
    assert_eq!(create(&client).await.unwrap_err().reason, Reason::OutcomeUnknown);
}

#[tokio::test]
async fn a_change_at_a_node_that_dies_is_settled_when_it_is_back() {
    let pki = Pki::new();
    let mut dying = Node::start(&pki, &[Step::Hang]);
    let client = pki.client(&[dying.addr], LONG).build().unwrap();
    let call = tokio::spawn(async move { create(&client).await });
    dying.script.called().await;
    let addr = dying.addr;
    dying.server.kill();
    let back = Node::start_at(&pki, &[Step::Answer(4)], addr);
    assert_eq!(call.await.unwrap().unwrap().log_index, 4);
    assert_eq!(ids(&dying), ids(&back));
}

#[tokio::test]
async fn a_node_that_was_started_again_is_reached_by_a_client_from_before() {
    let pki = Pki::new();
    let mut node = Node::start(&pki, &[Step::Answer(1)]);
    let client = pki.client(&[node.addr], LONG).build().unwrap();
    create(&client).await.unwrap();
    for index in 2..10 {
        let addr = node.addr;
        node.server.kill();
        node = Node::start_at(&pki, &[Step::Answer(index)], addr);
        assert_eq!(create(&client).await.unwrap().log_index, index);
    }
}

#[tokio::test]
async fn init_is_never_sent_twice() {
    let pki = Pki::new();
    let silent = Node::start(&pki, &[Step::Hang]);
    let other = Node::start(&pki, &[]);
    let client = pki.client(&[closed_addr(), silent.addr, other.addr], SHORT).build().unwrap();
    let start = Instant::now();
    let error = client.init(v1::InitRequest::default()).await.unwrap_err();
    assert_eq!(error.reason, Reason::OutcomeUnknown);
    assert!(start.elapsed() >= SHORT / 2, "what is sent once has all of the time");
    assert_eq!((silent.script.seen().len(), other.script.seen().len()), (1, 0));
}

#[tokio::test]
async fn a_later_call_asks_for_a_state_at_least_as_fresh() {
    let pki = Pki::new();
    let one = Node::start(&pki, &[Step::Answer(41), SEALED]);
    let two = Node::start(&pki, &[Step::Answer(40), Step::Answer(42)]);
    let client = pki.client(&[one.addr, two.addr], LONG).build().unwrap();
    create(&client).await.unwrap();
    assert_eq!(client.seen_index(), 41);
    client.get_key("k").await.unwrap();
    client.get_key("k").await.unwrap();
    assert_eq!(client.seen_index(), 42);
    let asked = |node: &Node, call: usize| {
        let seen = node.script.seen();
        seen[call].metadata.get("x-conclave-min-index").map(|v| v.to_str().unwrap().to_owned())
    };
    assert_eq!(asked(&one, 0), None);
    assert_eq!(asked(&two, 0).as_deref(), Some("41"));
    assert_eq!(asked(&two, 1).as_deref(), Some("41"));
}

#[tokio::test]
async fn every_attempt_names_the_instance_or_none_does() {
    let pki = Pki::new();
    let one = Node::start(&pki, &[SEALED, SEALED, SEALED]);
    let two = Node::start(&pki, &[Step::Answer(1), Step::Answer(2), Step::Answer(3)]);
    let named = pki.client(&[one.addr, two.addr], LONG).instance("prod").build().unwrap();
    create(&named).await.unwrap();
    named.get_key("k").await.unwrap();
    let none = pki.client(&[one.addr, two.addr], LONG).build().unwrap();
    create(&none).await.unwrap();
    let seen = [one.script.seen(), two.script.seen()].concat();
    let instances: Vec<Option<&str>> = seen
        .iter()
        .map(|seen| Some(seen.metadata.get("x-conclave-instance")?.to_str().unwrap()))
        .collect();
    let (prod, absent) = (Some("prod"), None);
    assert_eq!(instances, [prod, absent, prod, prod, absent]);
    let wrong = pki.client(&[one.addr], LONG).instance("two words").build().unwrap_err();
    assert_eq!(wrong.reason, Reason::InvalidArgument);
}
