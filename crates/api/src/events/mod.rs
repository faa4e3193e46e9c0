//! The service `conclave.v1.Events`: manages subscriptions to event notifications.

pub mod parse;

use crate::handler_macro::handlers;
use crate::pagination::PageRequest;
use conclave_core::access::Authenticated;
use conclave_core::access::roles::Action;
use conclave_core::events::model::{NotificationDestination, SubscriptionRecord};
use conclave_core::events::topic::Topic;
use conclave_core::events::{MANAGES_TEAM, NotificationRecipient, has_own_role, may_know_of};
use conclave_core::ids::{PrincipalId, RecipientId};
use conclave_core::machine::command::{AddSubscription, Command, RemoveSubscription};
use conclave_core::machine::outcome::{Effect, ObjectKind};
use conclave_core::ports::platform::{Entropy, random_uuid};
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_crypto::hierarchy::wrap::WrapContext;
use conclave_crypto::identity::webhook::Webhook;
use conclave_formats::Reason;
use conclave_proto::v1::add_subscription_request::To;
use conclave_proto::v1::events_server::Events;
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::events::notification_test_limit::SubscriptionTestLimiter;
use conclave_service::events::{NotificationBuilder, webhook_context};
use conclave_service::keyring::KeyUseAuthorizer;
use conclave_service::keys::render;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::{
    AppliedMutation, Mutation, MutationPipeline, unexpected_effect,
};
use conclave_service::request::node_context::NodeContext;
use conclave_service::request::read_point::{AccessTarget, ViewAndTime};
use conclave_service::request::selector;
use conclave_service::time::timestamp;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Maximum number of events scanned to count a subscription's undelivered events.
const MAX_EVENTS_COUNTED: usize = 1_000;

/// Implements the `Events` gRPC service. See `proto/conclave/v1/events.proto`.
#[derive(Clone)]
pub struct EventsService {
    ctx: Arc<NodeContext>,
    entropy: Arc<dyn Entropy>,
    mutations: Arc<MutationPipeline>,
    key_use: Arc<KeyUseAuthorizer>,
    tests: Arc<SubscriptionTestLimiter>,
}

conclave_proto::events_calls! { handlers Events for EventsService, into_inner }

/// The validated destination of a new subscription: a webhook with its host name, or a mail address.
pub(crate) enum SubscriptionDestination {
    Webhook { webhook: Webhook, host: String, is_chat: bool },
    Mail(String),
}

impl EventsService {
    pub(crate) fn new(
        ctx: Arc<NodeContext>,
        entropy: Arc<dyn Entropy>,
        mutations: Arc<MutationPipeline>,
        key_use: Arc<KeyUseAuthorizer>,
        tests: Arc<SubscriptionTestLimiter>,
    ) -> Self {
        Self { ctx, entropy, mutations, key_use, tests }
    }

    async fn add_subscription(
        &self,
        call: &CallContext,
        mut request: v1::AddSubscriptionRequest,
    ) -> Result<v1::SubscriptionAnswer, ApiError> {
        let webhook = match &mut request.to {
            // Exclude the webhook from the request digest, which is logged and would allow guessing the secret.
            Some(To::Webhook(webhook)) => Some(std::mem::take(webhook)),
            _ => None,
        };
        let idempotency = call.idempotency_key::<rpc::AddSubscription>(&request)?;
        let v1::AddSubscriptionRequest { name, to, events, instance, .. } = request;
        let team = (!instance.is_empty())
            .then(|| selector::instance("instance", &instance))
            .transpose()?;
        // Authorize first, so that unauthorized callers cannot make this node resolve host names.
        let point = self.ctx.fresh(call).await?;
        let owner = point.judge(call, Action::Status)?.caller().principal();
        let mut instance = None;
        if let Some(team) = &team {
            let state = self.ctx.replica().state();
            point.authorize_on(
                call,
                MANAGES_TEAM,
                &State(&*state),
                AccessTarget::Instance(team),
            )?;
            instance = Some(point.within_named(call, Some(team))?);
        }
        parse::subscription(&name)?;
        let topics = parse::topics(&events)?;
        let own = team.is_none().then_some(owner);
        check_topics(&State(&*self.ctx.replica().state()), &point, own, &topics)?;
        let wanted = self.wanted(owner, to, webhook).await?;
        let id = RecipientId(random_uuid(&*self.entropy));
        let mutation =
            Mutation { call, idempotency, action: Action::Status, on: AccessTarget::Cluster };
        let done = self
            .mutations
            .run(mutation, &mut |preparation| {
                let to = self.sealed(preparation.point, id, &wanted)?;
                let (name, topics) = (name.clone(), topics.clone());
                Ok(Command::AddSubscription(AddSubscription { id, name, to, topics, instance }))
            })
            .await?;
        self.answer(call, &done, &name).await
    }

    /// Returns the destination of the subscription `id` as the state stores it.
    pub(crate) fn sealed(
        &self,
        point: &ViewAndTime,
        id: RecipientId,
        wanted: &SubscriptionDestination,
    ) -> Result<NotificationDestination, ApiError> {
        Ok(match wanted {
            SubscriptionDestination::Mail(address) => {
                NotificationDestination::Mail(address.clone())
            }
            SubscriptionDestination::Webhook { webhook, host, is_chat } => {
                NotificationDestination::Webhook {
                    host: host.clone(),
                    is_chat: is_chat.then_some(true),
                    wrapped: self.key_use.with_wrapping(point, None, |of, wrapping| {
                        webhook_context(of, id).seal(wrapping, &webhook.join())
                    })?,
                }
            }
        })
    }

    /// Validates a subscription's destination and checks that this node's configuration allows sending to it.
    pub(crate) async fn wanted(
        &self,
        owner: PrincipalId,
        to: Option<To>,
        webhook: Option<v1::Webhook>,
    ) -> Result<SubscriptionDestination, ApiError> {
        let transport = self.ctx.config.notices.0.as_ref();
        let nobody = || Err("this node is not configured to send notifications".to_owned());
        match to {
            Some(To::Email(address)) => {
                let address = parse::mail("email", &address)?;
                let permitted = transport.map_or_else(nobody, |it| it.permits_mail(&address));
                permitted.map_err(|why| {
                    ApiError::field("email", why).with_next(
                        "ask an operator to set notice.smtp and notice.allow in the node configuration",
                    )
                })?;
                Ok(SubscriptionDestination::Mail(address))
            }
            Some(To::Webhook(_)) => {
                let mut webhook = webhook.unwrap_or_default();
                if webhook.chat && webhook.secret.is_empty() {
                    // Chat services check no signature. Their URL is the secret.
                    webhook.secret = parse::random_secret(&*self.entropy);
                }
                let (secret, host) = parse::webhook(&webhook.url, &webhook.secret)?;
                let _slot = self.ctx.webhook_checks.acquire(owner).await.ok_or_else(|| {
                    let message = "too many of your webhooks are waiting to be checked";
                    ApiError::new(Reason::RateLimited, message, "retry with fewer calls at once")
                        .with_retry_after(std::time::Duration::from_secs(1))
                })?;
                let permitted = match transport {
                    Some(transport) => transport.permits(webhook.url.clone()).await,
                    None => nobody(),
                };
                permitted.map_err(|why| {
                    ApiError::field("webhook.url", why).with_next(
                        "ask an operator to add the destination to notice.allow in the node configuration",
                    )
                })?;
                let (is_chat, webhook) = (webhook.chat, Webhook::new(&webhook.url, secret));
                Ok(SubscriptionDestination::Webhook { webhook, host, is_chat })
            }
            _ => Err(ApiError::field("to", "specify `webhook` or `email`")),
        }
    }

    async fn remove_subscription(
        &self,
        call: &CallContext,
        request: v1::RemoveSubscriptionRequest,
    ) -> Result<v1::SubscriptionAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::RemoveSubscription>(&request)?;
        let name = request.name;
        let mutation =
            Mutation { call, idempotency, action: Action::Status, on: AccessTarget::Cluster };
        let done = self
            .mutations
            .run(mutation, &mut |preparation| {
                let who = preparation.point.authenticate(call)?;
                let SubscriptionRecord { name, id, .. } =
                    find(&preparation.state, preparation.point, &who, &name)?;
                Ok(Command::RemoveSubscription(RemoveSubscription { name, id }))
            })
            .await;

        let done = match done {
            // An earlier attempt of this request may have removed the subscription. Its name is then unknown, or ambiguous
            // among those of other principals.
            Err(error)
                if matches!(error.reason(), Some(Reason::NotFound | Reason::InvalidArgument)) =>
            {
                self.mutations.replay_or(call, idempotency, Action::Status, error).await?
            }
            done => done?,
        };
        self.answer(call, &done, &name).await
    }

    async fn answer(
        &self,
        call: &CallContext,
        done: &AppliedMutation,
        name: &str,
    ) -> Result<v1::SubscriptionAnswer, ApiError> {
        let Effect::Subscription(id) = done.effect else { return Err(unexpected_effect()) };
        let snapshot = self.ctx.state_at(done.index, &call.deadline).await?;
        let (state, point) = (State(&*snapshot), self.ctx.local());
        let found = state.subscriptions_named(name).into_iter().find(|found| found.id == id);
        Ok(v1::SubscriptionAnswer {
            subscription: found.map(|found| shown(&state, &point, found)),
            log_index: done.index,
            replayed: done.replayed,
        })
    }

    async fn list_subscriptions(
        &self,
        call: &CallContext,
        request: v1::ListSubscriptionsRequest,
    ) -> Result<v1::ListSubscriptionsAnswer, ApiError> {
        let page = PageRequest::new(request.limit, request.cursor)?;
        let point = self.ctx.fresh(call).await?;
        let who = point.judge(call, Action::Status)?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let (own, held) = (who.caller().principal(), point.held(&who));
        let seen = state.subscriptions().into_iter().filter(|it| it.is_managed_by(own, &held));
        let (seen, next_cursor) = page.select(seen, |subscription| subscription.id.0);
        Ok(v1::ListSubscriptionsAnswer {
            next_cursor,
            subscriptions: seen.into_iter().map(|found| shown(&state, &point, found)).collect(),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
        })
    }

    async fn test_subscription(
        &self,
        call: &CallContext,
        request: v1::TestSubscriptionRequest,
    ) -> Result<v1::TestSubscriptionAnswer, ApiError> {
        let point = self.ctx.fresh(call).await?;
        let who = point.judge(call, Action::Status)?;
        let found = find(&State(&*self.ctx.replica().state()), &point, &who, &request.name)?;
        let now_ms = self.ctx.clock.elapsed_ms();
        self.tests.0.count(who.caller().principal(), now_ms).map_err(|pause| {
            let message = "too many test notifications in a short time";
            ApiError::new(Reason::RateLimited, message, "wait, then retry").with_retry_after(pause)
        })?;
        let desk = NotificationBuilder { ctx: &self.ctx, key_use: &self.key_use, point: &point };
        let (outgoing, mut next) = (desk.test(&found)?, 0);
        let sent = outgoing.send(&self.ctx, &mut next);
        let sent = tokio::time::timeout(call.deadline.remaining(), sent);
        let why_not = match sent.await {
            Ok(Ok(())) => String::new(),
            Ok(Err(error)) => error.why,
            Err(_) => "the destination did not respond in time".to_owned(),
        };
        Ok(v1::TestSubscriptionAnswer { why_not })
    }
}

/// Checks that a subscription may have these topics. It belongs to `owner`, or else to a team.
pub(crate) fn check_topics(
    state: &State<'_>,
    point: &ViewAndTime,
    owner: Option<PrincipalId>,
    topics: &BTreeSet<Topic>,
) -> Result<(), ApiError> {
    let Some(owner) = owner else {
        let foreign = topics.iter().find(|it| it.is_about_the_cluster());
        let problem = foreign.map(|topic| format!("{} is no event of an instance", topic.name()));
        return problem.map_or(Ok(()), |problem| Err(ApiError::field("events", problem)));
    };

    if !has_own_role(state, owner, point.now) {
        let message = "a subscription requires a role of your own; your roles come only from the groups in your token";
        let next = "ask an Administrator to bind a role to your principal";
        return Err(ApiError::new(Reason::PermissionDenied, message, next));
    }
    if let Some(topic) = topics.iter().find(|it| !may_know_of(state, owner, **it, point.now)) {
        let message = format!("your roles do not permit subscribing to {}", topic.name());
        let next = "omit that event, or ask an Administrator for a role";
        return Err(ApiError::new(Reason::PermissionDenied, message, next));
    }
    Ok(())
}

/// Finds a subscription by `NAME` or `OWNER/NAME`. A bare name prefers the caller's own.
fn find(
    state: &State<'_>,
    point: &ViewAndTime,
    who: &Authenticated,
    given: &str,
) -> Result<SubscriptionRecord, ApiError> {
    let (owner, name) =
        given.rsplit_once('/').map_or((None, given), |(owner, name)| (Some(owner), name));
    let (own, held) = (who.caller().principal(), point.held(who));
    let mut found = state.subscriptions_named(name);
    found.retain(|it| it.is_managed_by(own, &held));

    let owner_of = |it: &SubscriptionRecord| match it.instance.and_then(|id| state.instance(id)) {
        Some(instance) => format!("instance:{}", instance.name),
        None => render::name_of(&point.view, it.owner),
    };
    let is_own = |it: &SubscriptionRecord| it.instance.is_none() && it.owner == own;
    match owner {
        Some(owner) => found.retain(|it| owner_of(it) == owner),
        None if found.iter().any(is_own) => found.retain(is_own),
        None => {}
    }

    if let [first, _, ..] = &found[..] {
        let several = format!(
            "several subscriptions are named {name}; specify OWNER/{name}, such as {}/{name}",
            owner_of(first)
        );
        return Err(ApiError::field("name", several));
    }
    found.pop().ok_or_else(|| ApiError::not_found(ObjectKind::Subscription, given))
}

fn shown(state: &State<'_>, point: &ViewAndTime, record: SubscriptionRecord) -> v1::Subscription {
    let told = state.delivery(record.id);
    let next = told.as_ref().map_or(u64::MAX, |told| told.next);
    // Count only events that this subscription receives: even the number of other events must not leak.
    let waiting =
        NotificationRecipient::of(state, record.clone(), point.now).map_or(0, |recipient| {
            let events = state.events(next, MAX_EVENTS_COUNTED).into_iter();
            events.filter(|event| recipient.should_notify(state, event, point.now)).count()
        });
    let (webhook, email) = match record.to {
        NotificationDestination::Webhook { host, .. } => (host, String::new()),
        NotificationDestination::Mail(address) => (String::new(), address),
    };
    let failing = told.as_ref().and_then(|told| told.failing.clone());
    v1::Subscription {
        name: record.name,
        instance: record
            .instance
            .and_then(|id| state.instance(id))
            .map(|it| it.name)
            .unwrap_or_default(),
        owner: render::name_of(&point.view, record.owner),
        webhook,
        email,
        events: record.topics.into_iter().map(|topic| topic.name().to_owned()).collect(),
        created_at: Some(timestamp(record.created_at_ms)),
        waiting: waiting as u64,
        missed_at: told.and_then(|told| told.missed_ms).map(timestamp),
        failing_since: failing.as_ref().map(|failing| timestamp(failing.since_ms)),
        why: failing.map_or_else(String::new, |failing| failing.why),
    }
}

#[cfg(test)]
mod tests;
