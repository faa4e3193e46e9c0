//! Exports the clusters that random requests leave behind, and applies those manifests.

use super::protocol::Protocol;
use super::world::World;
use super::{Findings, native, step};
use conclave_api::testing::{FakeCluster, TestCaller};
use conclave_proto::v1;
use conclave_testkit::scale;
use std::collections::BTreeSet;
use std::rc::Rc;

/// The calls that change what a manifest describes, or stop something of it.
const CALLS: &str = "CreateKey ConfigureKey SetKeyPolicy UpdateKey AddAlias DisableKey DeleteKey LockKeyExport SetCacheAge \
    SetPublication SetKeyExpiry CreateKeyRing SetKeyRingDefaults CreateInstance SetInstancePolicy SetQuota OnboardPrincipal \
    OnboardTeam AddCredential AddToGroup BindRole BindNarrowedRole UnbindRole SetHomeRing UpdatePrincipal AddIssuer \
    SetApprovalPolicy AddSubscription ScheduleBackups ImportKey";

async fn random_cluster(seed: u64) -> Rc<World> {
    let world = Rc::new(World::new(seed, Protocol::Native.instances()).await);
    let mut operations = native::operations();
    operations.retain(|it| CALLS.split_whitespace().any(|name| name == it.name));

    for _ in 0..40 {
        let operation = world.below(operations.len());
        world.act_as_administrator();
        step(Protocol::Native, &mut operations[operation], &world, &mut Findings::default()).await;
    }
    world.settle();
    world
}

/// An instance may permit only one call a second.
fn refill_quotas(cluster: &FakeCluster) {
    cluster.clock.advance_ms(1_000);
}

async fn export(caller: &TestCaller) -> v1::Manifest {
    caller.export_manifest(Default::default()).await.unwrap().manifest.unwrap()
}

async fn changes(caller: &TestCaller, manifest: &v1::Manifest) -> Vec<v1::ManifestChange> {
    let request =
        v1::ApplyManifestRequest { manifest: Some(manifest.clone()), ..Default::default() };
    let applied = caller.accepting("uncovered-keys").apply_manifest(request).await;
    applied.unwrap_or_else(|error| panic!("{error}\n{manifest:#?}")).difference.unwrap().changes
}

/// Leaves out the IDs, and all that needs a secret.
fn portable(mut manifest: v1::Manifest) -> v1::Manifest {
    let (kept, others): (Vec<_>, Vec<_>) =
        manifest.keys.into_iter().partition(|it| !it.imported && !it.name.ends_with('/'));
    let scopes: BTreeSet<_> =
        others.iter().flat_map(|it| [&it.name, &it.id]).map(|it| format!("key:{it}")).collect();

    // A key that has expired is described without its expiry.
    let never = Some(Default::default());
    manifest.keys = kept
        .into_iter()
        .map(|key| v1::ManifestKey {
            id: String::new(),
            expires_at: key.expires_at.or(never),
            ..key
        })
        .collect();
    manifest.bindings.retain(|it| !scopes.contains(&it.scope));
    manifest.policies.retain(|it| !scopes.contains(&it.scope));
    manifest.subscriptions.retain(|it| it.webhook.is_none());
    manifest
}

#[tokio::test(start_paused = true)]
async fn an_export_changes_nothing_and_builds_an_equal_cluster() {
    let mut created = 0;
    for seed in 0..scale::pick(20, 200) {
        let world = random_cluster(seed).await;
        refill_quotas(&world.node.cluster);
        let exported = export(&world.node.admin).await;
        let owns = exported
            .instances
            .iter()
            .map(|it| format!("instance:{}", it.name))
            .chain(["cluster".into()])
            .collect();
        refill_quotas(&world.node.cluster);
        let index = world.node.cluster.index();
        assert_eq!(
            changes(&world.node.admin, &v1::Manifest { owns, ..exported.clone() }).await,
            [],
            "seed {seed}"
        );
        assert_eq!(world.node.cluster.index(), index);

        let (empty, admin, _) = FakeCluster::unsealed(1).await;
        empty.clock.advance_ms(world.node.cluster.time().at_ms - empty.time().at_ms);
        // Nobody grants roles to themselves, so another Administrator applies it.
        let builder = admin.colleague("builder", "Administrator").await;
        for role in ["Manager", "Operator"] {
            admin.bind(role, "builder").await.unwrap();
        }

        let mut wanted = portable(exported);
        wanted.subscriptions.retain(|it| it.name.contains('/'));
        created += changes(&builder, &wanted).await.len();
        refill_quotas(&empty);
        assert_eq!(changes(&builder, &wanted).await, [], "seed {seed}");

        refill_quotas(&empty);
        let mut rebuilt = portable(export(&builder).await);
        rebuilt.principals.retain(|it| it.name != "builder");
        assert_eq!(rebuilt, wanted, "seed {seed}");
        [&world.node.cluster, &empty].iter().for_each(|it| it.nodes[0].drop_services());
    }
    assert!(created > 100, "{created}");
}
