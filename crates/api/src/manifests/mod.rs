//! The service `conclave.v1.Manifests`.

mod export;
mod plan;
mod reach;

use crate::events::{EventsService, SubscriptionDestination};
use crate::handler_macro::handlers;
use conclave_core::ids::PrincipalId;
use conclave_core::machine::command::{ApplyManifest, Command, Scope};
use conclave_core::ports::platform::Entropy;
use conclave_core::state::State;
use conclave_crypto::KeyMaterial;
use conclave_formats::Reason;
use conclave_proto::v1::add_subscription_request::To;
use conclave_proto::v1::manifests_server::Manifests;
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::keyring::KeyUseAuthorizer;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::{Mutation, MutationPipeline};
use conclave_service::request::node_context::NodeContext;
use conclave_service::request::read_point::{AccessTarget, ViewAndTime};
use conclave_service::request::selector::InstanceSelector;
use plan::{Plan, Purpose};
use reach::Reach;
use std::sync::Arc;

/// Implements the `Manifests` gRPC service. See `proto/conclave/v1/manifests.proto`.
#[derive(Clone)]
pub struct ManifestsService {
    pub(crate) ctx: Arc<NodeContext>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) mutations: Arc<MutationPipeline>,
    pub(crate) key_use: Arc<KeyUseAuthorizer>,
    pub(crate) events: EventsService,
}

conclave_proto::manifests_calls! { handlers Manifests for ManifestsService, into_inner }

/// What a part needs that no plan holds.
enum Secret {
    Material(KeyMaterial),
    Destination(SubscriptionDestination),
}

impl ManifestsService {
    async fn export_manifest(
        &self,
        call: &CallContext,
        request: v1::ExportManifestRequest,
    ) -> Result<v1::ExportManifestAnswer, ApiError> {
        self.ctx
            .work_on_manifest(call, move |ctx, call, point| {
                let records = ctx.replica().state();
                let state = State(&*records);
                let reach = Reach::of(call, point, &state, &request.instance, false)?;

                let manifest = Some(export::export(&state, &reach)?);
                Ok(v1::ExportManifestAnswer { manifest, log_index: records.applied_index() })
            })
            .await
    }

    async fn diff_manifest(
        &self,
        call: &CallContext,
        request: v1::DiffManifestRequest,
    ) -> Result<v1::DiffManifestAnswer, ApiError> {
        let plan = self.plan(call, request.manifest.unwrap_or_default(), Purpose::Diff).await?;
        Ok(v1::DiffManifestAnswer { difference: Some(plan.difference), log_index: plan.log_index })
    }

    async fn apply_manifest(
        &self,
        call: &CallContext,
        mut request: v1::ApplyManifestRequest,
    ) -> Result<v1::ApplyManifestAnswer, ApiError> {
        // The request's digest is logged, and would confirm a guess of a secret.
        let manifest = request.manifest.take().unwrap_or_default();
        request.manifest = Some(manifest.clone().without_secrets());
        let idempotency = call.idempotency_key::<rpc::ApplyManifest>(&request)?;

        let plan = self.plan(call, manifest, Purpose::Apply).await?;
        if plan.difference.has_more && !request.first_step {
            return Err(too_many_changes());
        }
        if plan.parts.is_empty() {
            let (difference, log_index) = (Some(plan.difference), plan.log_index);
            return Ok(v1::ApplyManifestAnswer { difference, log_index, replayed: false });
        }

        let secrets = call.deadline.paused_during(self.secrets(call, &plan)).await?;
        let command = ApplyManifest {
            scope: plan.instance.map_or(Scope::Cluster, Scope::Instance),
            parts: plan.parts,
            proposes: plan.proposes,
            digest: plan.digest,
        };
        let instance = plan.instance.map(InstanceSelector::Id);
        let on = instance.as_ref().map_or(AccessTarget::Cluster, AccessTarget::Instance);
        let mutation = Mutation { call, idempotency, action: command.action(), on };

        let done = self
            .mutations
            .run(mutation, &mut |preparation| {
                self.with_secrets(preparation.point, command.clone(), &secrets)
            })
            .await?;
        Ok(v1::ApplyManifestAnswer {
            difference: Some(plan.difference),
            log_index: done.index,
            replayed: done.replayed,
        })
    }

    async fn plan(
        &self,
        call: &CallContext,
        manifest: v1::Manifest,
        purpose: Purpose,
    ) -> Result<Plan, ApiError> {
        let node = self.clone();
        self.ctx
            .work_on_manifest(call, move |_, call, point| {
                node.plan_at(call, point, &manifest, purpose)
            })
            .await
    }

    /// Generates the material of new keys, and checks the destinations of new subscriptions. Each has the position of its part.
    async fn secrets(
        &self,
        call: &CallContext,
        plan: &Plan,
    ) -> Result<Vec<(usize, Secret)>, ApiError> {
        let mut secrets = Vec::new();
        for (position, part) in plan.parts.iter().enumerate() {
            if let Command::CreateKey(create) = part {
                let material = self.key_use.generate(
                    create.instance,
                    create.algorithm,
                    &self.key_use.generation,
                );
                secrets.push((position, Secret::Material(material.await?)));
            }
        }

        for (position, entry, subscription) in &plan.subscriptions {
            let to = subscription
                .webhook
                .clone()
                .map_or(To::Email(subscription.email.clone()), To::Webhook);
            let wanted = self.events.wanted(
                call.principal().unwrap_or(PrincipalId::NOBODY),
                Some(to),
                subscription.webhook.clone(),
            );
            let wanted = wanted.await.map_err(|error| error.with("entry", entry))?;
            secrets.push((*position, Secret::Destination(wanted)));
        }
        Ok(secrets)
    }

    fn with_secrets(
        &self,
        point: &ViewAndTime,
        mut manifest: ApplyManifest,
        secrets: &[(usize, Secret)],
    ) -> Result<Command, ApiError> {
        for (position, secret) in secrets {
            match (&mut manifest.parts[*position], secret) {
                (Command::CreateKey(create), Secret::Material(material)) => {
                    create.material = self.key_use.wrap(point, create.key, 1, material)?;
                }
                (Command::AddSubscription(add), Secret::Destination(wanted)) => {
                    add.to = self.events.sealed(point, add.id, wanted)?;
                }
                _ => return Err(ApiError::alarm("a secret does not fit its change")),
            }
        }
        Ok(Command::ApplyManifest(manifest))
    }
}

fn too_many_changes() -> ApiError {
    let next = "apply it in steps: set first_step, and repeat the call until no change remains";
    ApiError::new(Reason::InvalidArgument, ApplyManifest::excess(), next)
}

#[cfg(test)]
mod tests;
