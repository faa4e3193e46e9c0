//! The same random requests, from a person who has every role on one instance. None may change anything outside it.

use super::protocol::{Outcome, Protocol};
use super::world::World;
use super::{aws_kms, console, key_protect, kmip, native, transit};
use conclave_core::state::State;
use conclave_proto::rpc;
use conclave_testkit::{scale, tenants};
use serde_json::json;
use std::collections::BTreeSet;
use std::rc::Rc;

const LEAD: &str = "tess";

#[tokio::test(start_paused = true)]
async fn a_team_changes_nothing_outside_its_instance_in_any_protocol() {
    for (protocol, operations) in [
        (Protocol::Native, native::operations()),
        (Protocol::Transit, transit::operations()),
        (Protocol::AwsKms, aws_kms::operations()),
        (Protocol::KeyProtect, key_protect::operations()),
        (Protocol::Console, console::operations()),
        (Protocol::Kmip, kmip::operations()),
    ] {
        let (mut successes, mut refusals) = (0, 0);
        let rounds = (0..scale::pick(1, 10)).flat_map(|_| operations.chunks(20));

        for (seed, operations) in (0..).zip(rounds) {
            let world = Rc::new(with_team(seed, protocol).await);
            for operation in operations {
                world.act_as(LEAD);
                let Some(request) = (operation.generate)(world.clone()).await else { continue };
                // A share is a custodian's credential.
                if request.is_slow || operation.name == "SubmitShare" {
                    continue;
                }

                let credential = protocol.credential(&world).await;
                world.settle();
                let before = outside(&world);
                let reply = world
                    .node
                    .with_running_clock(protocol.send(&world, &credential, &request))
                    .await;

                let changed: Vec<_> =
                    outside(&world).symmetric_difference(&before).cloned().collect();
                assert!(
                    changed.is_empty(),
                    "{protocol:?}, {}: {request}\n{changed:#?}",
                    world.describe()
                );
                match protocol.outcome(&request, &reply) {
                    Outcome::Refused => refusals += 1,
                    Outcome::Done | Outcome::Waits => successes += 1,
                }
            }
            world.node.cluster.nodes[0].drop_services();
        }
        assert!(successes > 0 && refusals > 0, "{protocol:?}: {successes} and {refusals}");
    }
}

async fn with_team(seed: u64, protocol: Protocol) -> World {
    let world = World::new(seed, &["shop", "shop", "default"]).await;
    if protocol == Protocol::Kmip {
        kmip::enroll(&world).await;
        world.select("shop");
        world.prepare::<rpc::SetHomeRing>(json!({"principal": LEAD, "ring": "default"})).await;
    }
    for role in ["Administrator", "Auditor", "KeyPurge"] {
        world
            .prepare::<rpc::BindRole>(
                json!({"role": role, "principal": LEAD, "scope": "instance:shop"}),
            )
            .await;
    }
    world
}

fn outside(world: &World) -> BTreeSet<String> {
    let records = world.node.cluster.newest().0;
    let state = State(&records);
    tenants::outside(
        &state,
        state.instance_named("shop").unwrap(),
        &[state.principal_named(LEAD).unwrap()],
    )
}
