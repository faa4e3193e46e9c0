//! Tests for listing keys by ring, state and instance, and for pagination.

use crate::testing::{DAY, FakeCluster, TestCaller, reason};
use conclave_proto::v1;

fn list() -> v1::ListKeysRequest {
    v1::ListKeysRequest::default()
}

fn in_ring(ring: &str) -> v1::ListKeysRequest {
    v1::ListKeysRequest { ring: ring.to_owned(), ..list() }
}

fn in_states(states: &[v1::KeyState]) -> v1::ListKeysRequest {
    let states = states.iter().map(|state| i32::from(*state)).collect();
    v1::ListKeysRequest { states, ..list() }
}

/// Fetches all pages. Returns each key's first alias, sorted, and the number of pages.
async fn pages(actor: &TestCaller, request: v1::ListKeysRequest) -> (Vec<String>, usize) {
    let (mut seen, mut pages, mut cursor) = (Vec::new(), 0, String::new());
    loop {
        let request = v1::ListKeysRequest { cursor, ..request.clone() };
        let page = actor.list_keys(request).await.unwrap();
        seen.extend(page.keys.into_iter().map(|key| key.aliases[0].clone()));
        pages += 1;
        cursor = page.next_cursor;
        if cursor.is_empty() {
            seen.sort();
            return (seen, pages);
        }
    }
}

async fn names(actor: &TestCaller, request: v1::ListKeysRequest) -> Vec<String> {
    pages(actor, request).await.0
}

#[tokio::test]
async fn a_list_covers_one_instance_and_optionally_one_ring() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let id = admin.instance("team", v1::PolicyChange::default()).await;
    let there = admin.in_instance("team");
    let ring = admin.ring("payroll").await;
    there.ring("payroll").await;
    admin.key("one").await;
    admin.key_in("payroll", "two").await;
    there.key_in("payroll", "three").await;
    let by_id = admin.in_instance(&id);
    for (actor, request, expected) in [
        (&admin, list(), vec!["one", "two"]),
        (&admin, in_ring("default"), vec!["one"]),
        (&admin, in_ring("payroll"), vec!["two"]),
        (&admin, in_ring(&ring), vec!["two"]),
        (&there, list(), vec!["three"]),
        (&by_id, list(), vec!["three"]),
        (&there, in_ring("default"), vec![]),
        (&there, in_ring("payroll"), vec!["three"]),
    ] {
        assert_eq!(names(actor, request.clone()).await, expected, "{request:?}");
    }
    // A ring is found only in its own instance, even by id.
    for (actor, ring) in [(&admin, "nowhere"), (&there, ring.as_str())] {
        let refused = actor.list_keys(in_ring(ring)).await.unwrap_err();
        assert_eq!(reason(&refused), "NOT_FOUND");
        assert!(refused.message().contains(ring), "{}", refused.message());
    }
}

#[tokio::test]
async fn destroyed_keys_are_listed_on_request_and_time_counts_without_an_entry() {
    use v1::KeyState::{Deactivated, Destroyed, Disabled, Enabled, PendingDeletion};
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    for key in ["enabled", "disabled", "pending", "destroyed"] {
        admin.key(key).await;
    }
    let request = v1::CreateKeyRequest {
        request_id: crate::testing::request_id(),
        alias: "expiring".to_owned(),
        expires_at: Some(prost_types::Timestamp { seconds: 1_798_761_600 + 86_400, nanos: 0 }),
        ..Default::default()
    };
    admin.create_key(request).await.unwrap();
    admin.disable_key(TestCaller::of_key("disabled")).await.unwrap();
    admin.delete("pending", false).await.unwrap();
    admin.delete("destroyed", false).await.unwrap();
    admin.delete_now(TestCaller::of_key("destroyed")).await.unwrap();
    let all = [Enabled, Disabled, Deactivated, PendingDeletion, Destroyed];
    let index = cluster.index();
    let at_first: [(&[v1::KeyState], &[&str]); 7] = [
        (&[], &["disabled", "enabled", "expiring", "pending"]),
        (&[Enabled], &["enabled", "expiring"]),
        (&[Disabled], &["disabled"]),
        (&[Deactivated], &[]),
        (&[PendingDeletion], &["pending"]),
        (&[Destroyed], &["destroyed"]),
        (&all, &["destroyed", "disabled", "enabled", "expiring", "pending"]),
    ];
    for (states, expected) in at_first {
        assert_eq!(names(&admin, in_states(states)).await, expected, "{states:?}");
    }
    cluster.clock.advance_ms(3 * DAY + 1);
    let after_three_days: [(&[v1::KeyState], &[&str]); 4] = [
        (&[], &["disabled", "enabled", "expiring"]),
        (&[Enabled], &["enabled"]),
        (&[Deactivated], &["expiring"]),
        (&[Destroyed], &["destroyed", "pending"]),
    ];
    for (states, expected) in after_three_days {
        assert_eq!(names(&admin, in_states(states)).await, expected, "{states:?}");
    }
    cluster.clock.advance_ms(87 * DAY);
    assert_eq!(names(&admin, in_states(&[Destroyed])).await, ["pending"]);
    assert_eq!(cluster.index(), index);
}

#[tokio::test]
async fn pages_of_a_ring_hold_its_keys_alone() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    admin.ring("payroll").await;
    for number in 0..7 {
        admin.key(&format!("other-{number}")).await;
        admin.key_in("payroll", &format!("key-{number}")).await;
    }
    admin.disable_key(TestCaller::of_key("key-3")).await.unwrap();
    let all: Vec<String> = (0..7).map(|number| format!("key-{number}")).collect();
    let request = v1::ListKeysRequest { limit: 3, ..in_ring("payroll") };
    assert_eq!(pages(&admin, request.clone()).await, (all.clone(), 3));
    let enabled = v1::ListKeysRequest { states: vec![v1::KeyState::Enabled.into()], ..request };
    let without: Vec<String> = all.into_iter().filter(|name| name != "key-3").collect();
    assert_eq!(pages(&admin, enabled).await, (without, 2));
}

/// Each row holds a search string and the first aliases of the expected keys, in order.
#[tokio::test]
async fn a_search_finds_parts_of_aliases_and_whole_ids() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    for alias in ["orders", "old-orders", "bills"] {
        admin.key(alias).await;
    }
    let id = admin.key("last").await;
    let search = |text: &str| v1::ListKeysRequest { search: text.to_owned(), ..list() };
    for (text, expected) in [
        ("order", vec!["old-orders", "orders"]),
        ("ORDERS", vec!["old-orders", "orders"]),
        ("l", vec!["bills", "last", "old-orders"]),
        (&id, vec!["last"]),
        ("nothing", vec![]),
    ] {
        assert_eq!(names(&admin, search(text)).await, expected, "{text}");
    }
    admin.ring("billing").await;
    admin.key_in("billing", "ordered").await;
    let in_ring = v1::ListKeysRequest { ring: "billing".to_owned(), ..search("order") };
    assert_eq!(names(&admin, in_ring).await, ["ordered"]);
    let one_each = v1::ListKeysRequest { limit: 1, ..search("l") };
    assert_eq!(pages(&admin, one_each).await.0, ["bills", "last", "old-orders"]);
}

#[tokio::test]
async fn keys_can_be_sorted_by_their_next_deadline() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    for alias in ["later", "soon", "never"] {
        admin.key(alias).await;
    }
    let upcoming = async |actor: &TestCaller| {
        let answer = actor.list_upcoming(v1::ListUpcomingRequest::default()).await.unwrap();
        answer.keys.into_iter().map(|key| key.aliases[0].clone()).collect::<Vec<_>>()
    };
    assert!(upcoming(&admin).await.is_empty());
    admin.delete("soon", false).await.unwrap();
    cluster.clock.advance_ms(DAY);
    admin.delete("later", false).await.unwrap();
    assert_eq!(upcoming(&admin).await, ["soon", "later"]);
    let nobody = admin.colleague("nobody", "").await;
    assert!(upcoming(&nobody).await.is_empty());
}

/// Fetches all pages, and returns each key's description.
async fn descriptions(actor: &TestCaller, mut request: v1::ListKeysRequest) -> Vec<String> {
    let mut seen = Vec::new();
    loop {
        let page = actor.list_keys(request.clone()).await.unwrap();
        seen.extend(page.keys.into_iter().map(|key| key.description));
        if page.next_cursor.is_empty() {
            return seen;
        }
        request.cursor = page.next_cursor;
    }
}

#[tokio::test]
async fn keys_are_sorted_and_found_by_description_and_label() {
    use v1::KeyOrder::{Alias, NewestFirst, OldestFirst};
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    // More than one batch of ids. Aliases run backwards, and every tenth key has none.
    for number in 0..600 {
        let alias =
            if number % 10 == 0 { String::new() } else { format!("key-{}", 2_000 - number) };
        let labels = [("team".to_owned(), format!("T{}", number % 200))].into();
        let description = format!("Öl {number}");
        let request = v1::CreateKeyRequest { alias, description, labels, ..Default::default() };
        admin.key_with(request).await.unwrap();
        cluster.clock.advance_ms(1 + number % 3 * 1_000);
    }
    let named = (0..600).rev().filter(|number| number % 10 > 0);
    let cases: [(_, _, Vec<u64>); 6] = [
        (OldestFirst, "", (0..600).collect()),
        (NewestFirst, "", (0..600).rev().collect()),
        (Alias, "", named.chain((0..600).step_by(10)).collect()),
        (NewestFirst, "TEAM=t199", vec![599, 399, 199]),
        (Alias, "öL 59", (591..600).rev().chain([59, 590]).collect()),
        (OldestFirst, "key-", vec![]),
    ];
    for (order, text, numbers) in cases {
        let expected: Vec<_> = numbers.iter().map(|number| format!("Öl {number}")).collect();
        for limit in [10, 540, 1_000] {
            let (order, text) = (order.into(), text.to_owned());
            let request = v1::ListKeysRequest { order, text, limit, ..list() };
            assert_eq!(descriptions(&admin, request.clone()).await, expected, "{request:?}");
        }
    }
}

#[tokio::test]
async fn a_role_on_one_ring_shows_no_alias_and_no_binding_beyond_it() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    admin.ring("billing").await;
    admin.key_in("billing", "bills").await;
    admin.key("orders").await;
    let manager = admin.colleague_in("ring:billing", "mary", "Manager").await;
    admin.colleague_in("key:orders", "rita", "Reader").await;
    let by_alias = v1::ListKeysRequest { order: v1::KeyOrder::Alias.into(), ..list() };
    assert_eq!(reason(&manager.list_keys(by_alias).await.unwrap_err()), "INVALID_ARGUMENT");
    let subjects = async |actor: &TestCaller, key: &str| {
        let request = v1::ListKeyBindingsRequest { key: key.to_owned(), ..Default::default() };
        let found =
            actor.list_key_bindings(request).await?.bindings.into_iter().map(|it| it.subject);
        Ok::<_, tonic::Status>(
            found.collect::<std::collections::BTreeSet<_>>().into_iter().collect::<Vec<_>>(),
        )
    };
    assert_eq!(subjects(&admin, "bills").await.unwrap(), ["principal:admin", "principal:mary"]);
    assert_eq!(subjects(&manager, "bills").await.unwrap(), ["principal:mary"]);
    assert_eq!(reason(&subjects(&manager, "orders").await.unwrap_err()), "NOT_FOUND");
}

#[tokio::test]
async fn labels_must_all_match_exactly() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let labels = |text: &str| {
        let pairs = text.split(' ').map(|pair| pair.split_once('=').unwrap());
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    };
    for (alias, text) in [("one", "team=a"), ("two", "team=a env=prod"), ("three", "team=ab")] {
        let request = v1::CreateKeyRequest {
            alias: alias.into(),
            labels: labels(text),
            ..Default::default()
        };
        admin.key_with(request).await.unwrap();
    }

    for (text, expected) in [("team=a", "one two"), ("team=a env=prod", "two"), ("team=A", "")] {
        let found = names(&admin, v1::ListKeysRequest { labels: labels(text), ..list() }).await;
        assert_eq!(found.join(" "), expected, "{text}");
    }
}

#[tokio::test]
async fn a_total_is_bounded_and_has_only_what_the_caller_can_list() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    admin.ring("team").await;
    for number in 0..20 {
        admin.key_in(if number < 8 { "team" } else { "default" }, &format!("key-{number}")).await;
    }
    let member = admin.colleague_in("ring:team", "member", "Viewer").await;
    let search = |text: &str| v1::ListKeysRequest { search: text.to_owned(), ..list() };

    for (actor, request, scan_limit, expected) in [
        (&admin, list(), 8, (20, false)),
        (&admin, in_states(&[v1::KeyState::Disabled]), 8, (0, false)),
        (&admin, in_ring("team"), 8, (8, false)),
        (&admin, search("key-1"), 0, (11, false)),
        (&admin, search("key"), 8, (8, true)),
        (&member, list(), 8, (8, false)),
    ] {
        let request = v1::ListKeysRequest { count: true, limit: 1, scan_limit, ..request };
        let page = actor.list_keys(request.clone()).await.unwrap();
        assert_eq!((page.total, page.total_is_lower_bound), expected, "{request:?}");
    }

    let all = names(&admin, search("key-1")).await;
    for order in [v1::KeyOrder::OldestFirst, v1::KeyOrder::NewestFirst, v1::KeyOrder::Alias] {
        let request = v1::ListKeysRequest { order: order.into(), scan_limit: 1, ..search("key-1") };
        let (found, page_count) = pages(&admin, request).await;
        assert_eq!(found, all, "{order:?}");
        assert!(page_count > 2, "{order:?}");
    }
}
