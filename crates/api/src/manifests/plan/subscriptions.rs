//! Plans subscriptions. One that differs is replaced.

use super::{Described, Planner, Purpose, Stop, items, mistake};
use crate::events::{check_topics, parse};
use conclave_core::events::model::{NotificationDestination, SubscriptionRecord};
use conclave_core::ids::RecipientId;
use conclave_core::machine::command::{AddSubscription, Command, RemoveSubscription};
use conclave_crypto::hierarchy::wrap::WrapContext;
use conclave_crypto::identity::webhook::Webhook;
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::events::webhook_context;

impl Planner<'_> {
    pub(super) fn subscription(&mut self, entry: &v1::ManifestSubscription) -> Result<(), Stop> {
        let caller = self.reach.who.caller().principal();
        let (instance, name) = match entry.name.contains('/') {
            true => self.within(&entry.name).map(|(instance, name)| (Some(instance.id), name))?,
            false if self.reach.proposes => {
                return Err(mistake(
                    "a proposal can have only the subscriptions of teams",
                    "write INSTANCE/NAME",
                )
                .into());
            }
            false => self.covers(None).map(|()| (None, entry.name.as_str()))?,
        };
        parse::subscription(name)?;
        self.describe(Described::Named("subscription", entry.name.clone()))?;

        let mut named = self.state().subscriptions_named(name).into_iter();
        let present =
            named.find(|it| it.instance == instance && (instance.is_some() || it.owner == caller));
        let topics = match (&entry.events, &present) {
            (None, Some(present)) => present.topics.clone(),
            (listed, _) => parse::topics(items(listed))?,
        };
        if let Some(present) = present {
            if topics == present.topics && self.has_destination(&present, entry)? {
                return Ok(());
            }
            self.push(Command::RemoveSubscription(RemoveSubscription {
                name: present.name,
                id: present.id,
            }))?;
        }

        check_topics(
            &self.state(),
            self.reach.point,
            instance.is_none().then_some(caller),
            &topics,
        )?;
        let (id, name, to) =
            (RecipientId(self.new_id()), name.to_owned(), self.destination(entry)?);
        self.push(Command::AddSubscription(AddSubscription { id, name, to, topics, instance }))?;
        self.subscriptions.push((self.draft.parts().len() - 1, self.entry(), entry.clone()));
        Ok(())
    }

    fn destination(
        &self,
        entry: &v1::ManifestSubscription,
    ) -> Result<NotificationDestination, ApiError> {
        let Some(webhook) = &entry.webhook else {
            return parse::mail("email", &entry.email).map(NotificationDestination::Mail);
        };
        let host = match (webhook.url.as_str(), self.purpose) {
            ("", Purpose::Diff) => "the host in its file".to_owned(),
            ("", Purpose::Apply) => {
                return Err(mistake(
                    "the webhook has no address",
                    "provide the file that has its URL",
                ));
            }
            (url, _) => parse::webhook_host(url)?,
        };
        Ok(NotificationDestination::Webhook {
            host,
            wrapped: self.blank_secret(),
            is_chat: webhook.chat.then_some(true),
        })
    }

    fn has_destination(
        &mut self,
        present: &SubscriptionRecord,
        entry: &v1::ManifestSubscription,
    ) -> Result<bool, ApiError> {
        let (wrapped, wanted) = match (&present.to, &entry.webhook) {
            (NotificationDestination::Webhook { wrapped, is_chat, .. }, Some(wanted))
                if wanted.chat == is_chat.is_some() =>
            {
                (wrapped, wanted)
            }
            (_, None) if entry.email.is_empty() => return Ok(true),
            (to, webhook) => {
                return Ok(
                    webhook.is_none() && *to == NotificationDestination::Mail(entry.email.clone())
                );
            }
        };
        if wanted.url.is_empty() {
            self.notes.push(format!(
                "the address of the subscription {} was not compared, because its file is missing",
                entry.name
            ));
            return Ok(true);
        }

        let stored = self.node.key_use.with_wrapping(
            self.reach.point,
            Some(wrapped.generation),
            |keyspace, wrapping| webhook_context(keyspace, present.id).open(wrapping, wrapped),
        )?;
        let Some(stored) = stored.ok().as_ref().and_then(Webhook::split) else { return Ok(false) };
        if stored.url() != wanted.url || wanted.secret.is_empty() {
            return Ok(stored.url() == wanted.url);
        }
        let (secret, _) = parse::webhook(&wanted.url, &wanted.secret)?;
        Ok(Webhook::new(&wanted.url, secret).sign("", 0, &[]) == stored.sign("", 0, &[]))
    }
}
