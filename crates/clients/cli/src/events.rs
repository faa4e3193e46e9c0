//! `conclave notify …`: manages webhook and email subscriptions to event notifications.

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output::{CliResult, CommandOutput, change_json};
use crate::io::value_formats::{text_json, time_json, time_or_empty};
use crate::io::{table, text_file};
use crate::options::narrowing;
use conclave_client::v1;
use conclave_client::v1::add_subscription_request::To;
use conclave_conventions::exit;
use conclave_formats::token::find_webhook_secret;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::{Value, json};

/// Verbs of `notify`.
#[derive(Debug, Subcommand)]
pub enum NotifySubcommand {
    /// Subscribe a webhook or an email address to the events that you have permission to see
    ///
    /// With --instance, the subscription belongs to that instance's team. It gets the instance's events, and stays when you leave.
    Add(AddSubscriptionArgs),
    /// List your subscriptions and their pending events; an Administrator sees all subscriptions
    List,
    /// Remove a subscription
    Remove(SubscriptionNameArg),
    /// Send a test notification to a subscription
    Test(SubscriptionNameArg),
}

/// Arguments of `notify add`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("to").required(true).args(["webhook", "chat", "email"]))]
pub struct AddSubscriptionArgs {
    /// Name of the subscription: 1 to 64 characters of a-z 0-9 . _ @ -
    name: String,
    /// Webhook URL; must be allowed by notice.allow in the nodes' configuration
    #[arg(long, value_name = "URL", requires = "secret_file")]
    webhook: Option<String>,
    /// File containing the webhook signing secret: whsec_ followed by 24 to 64 random bytes in base64
    #[arg(long, value_name = "FILE", requires = "webhook", conflicts_with_all = ["chat", "email"])]
    secret_file: Option<PathBuf>,
    /// File with the URL of an incoming webhook of Slack, Mattermost or Teams. That URL is a secret
    #[arg(long, value_name = "FILE")]
    chat: Option<PathBuf>,
    /// Email address
    #[arg(long, value_name = "ADDRESS")]
    email: Option<String>,
    /// Subscribe only to these events, such as key.state_changed,approval.waits [default: all]
    #[arg(long, value_name = "EVENT", value_delimiter = ',')]
    events: Vec<String>,
}

/// The subscription that a verb is about.
#[derive(Debug, Args)]
pub struct SubscriptionNameArg {
    /// Name of the subscription; OWNER/NAME if several have that name
    name: String,
}

impl SubscriptionNameArg {
    /// A typed `--instance` is the owner, so that the command cannot meet another subscription of that name.
    fn full_name(self, globals: &GlobalArgs) -> String {
        let team = narrowing::typed_or_warn(globals, "your own subscription comes first");
        let owner = team.map(|team| format!("instance:{team}/")).unwrap_or_default();
        format!("{owner}{}", self.name.trim_start_matches(&owner))
    }
}

pub(crate) async fn run(verb: NotifySubcommand, globals: &GlobalArgs) -> CliResult {
    let client = globals.client()?;
    let request_id = globals.request_id();
    let answer = match verb {
        NotifySubcommand::List => {
            let answer = client.list_subscriptions().await?;
            let subscriptions: Vec<Value> = answer.subscriptions.iter().map(shown_json).collect();
            let json = json!({"subscriptions": subscriptions, "log_index": answer.log_index});
            return Ok(CommandOutput::new(json, list_text(&answer.subscriptions)));
        }
        NotifySubcommand::Test(subscription) => {
            let name = subscription.full_name(globals);
            return Ok(tested(&name, &client.test_subscription(&name).await?));
        }
        NotifySubcommand::Add(args) => client.add_subscription(request(args, globals)?).await?,
        NotifySubcommand::Remove(subscription) => {
            let name = subscription.full_name(globals);
            client.remove_subscription(v1::RemoveSubscriptionRequest { request_id, name }).await?
        }
    };
    let json = change_json!(answer, "subscription": answer.subscription.as_ref().map(shown_json));
    let text = match &answer.subscription {
        Some(subscription) => list_text(std::slice::from_ref(subscription)),
        None => "subscription removed".to_owned(),
    };
    Ok(CommandOutput::new(json, text))
}

fn request(
    args: AddSubscriptionArgs,
    globals: &GlobalArgs,
) -> Result<v1::AddSubscriptionRequest, CliError> {
    let AddSubscriptionArgs { name, webhook, secret_file, chat, email, events } = args;
    let to = match (webhook.zip(secret_file), chat, email) {
        (Some((url, file)), _, _) => {
            Some(To::Webhook(v1::Webhook { url, secret: read_secret(&file)?, chat: false }))
        }
        (_, Some(file), _) => Some(To::Webhook(v1::Webhook {
            url: read_url(&file)?,
            secret: String::new(),
            chat: true,
        })),
        (_, _, Some(address)) => Some(To::Email(address)),
        _ => None,
    };
    let instance =
        narrowing::typed_or_warn(globals, "the subscription is your own").unwrap_or_default();
    let (request_id, instance) = (globals.request_id(), instance.to_owned());
    Ok(v1::AddSubscriptionRequest { request_id, name, to, events, instance })
}

/// Reads the signing secret of a webhook.
pub(crate) fn read_secret(file: &Path) -> Result<String, CliError> {
    let next = "create a secret: echo whsec_$(openssl rand -base64 32)";
    let secret = find_webhook_secret(&text_file::read(file)?);
    Ok(secret.map_err(|error| text_file::invalid(file, error, next))?.to_string())
}

/// Reads the URL of a webhook.
pub(crate) fn read_url(file: &Path) -> Result<String, CliError> {
    let only_word = |text: &str| {
        let url = Some(text.trim())
            .filter(|url| url.starts_with("http") && !url.contains(char::is_whitespace));
        url.map(str::to_owned).ok_or(())
    };
    let text = text_file::read(file)?;
    text.parse_exact(only_word).map_err(|()| {
        text_file::invalid(file, text.missing("URL"), "save only the webhook's URL in the file")
    })
}

fn tested(name: &str, answer: &v1::TestSubscriptionAnswer) -> CommandOutput {
    let json = json!({"arrived": answer.why_not.is_empty(), "why_not": text_json(&answer.why_not)});
    match answer.why_not.is_empty() {
        true => CommandOutput::new(json, format!("test notification delivered to {name}")),
        false => {
            let text =
                format!("test notification could not be delivered to {name}: {}", answer.why_not);
            CommandOutput::new(json, text).with_code(exit::REFUSED)
        }
    }
}

fn shown_json(subscription: &v1::Subscription) -> Value {
    json!({
        "name": subscription.name,
        "owner": subscription.owner,
        "instance": text_json(&subscription.instance),
        "webhook": text_json(&subscription.webhook),
        "email": text_json(&subscription.email),
        "events": subscription.events,
        "created_at": time_json(subscription.created_at),
        "waiting": subscription.waiting,
        "missed_at": time_json(subscription.missed_at),
        "failing_since": time_json(subscription.failing_since),
        "why": text_json(&subscription.why),
    })
}

fn list_text(subscriptions: &[v1::Subscription]) -> String {
    let rows = subscriptions.iter().map(|subscription| {
        let to =
            if subscription.email.is_empty() { &subscription.webhook } else { &subscription.email };
        let events = match subscription.events.is_empty() {
            true => "all".to_owned(),
            false => subscription.events.join(","),
        };
        let state = if subscription.why.is_empty() { "ok" } else { &subscription.why };
        [
            subscription.name.clone(),
            match &subscription.instance[..] {
                "" => subscription.owner.clone(),
                team => format!("instance:{team}"),
            },
            to.clone(),
            events,
            subscription.waiting.to_string(),
            time_or_empty(subscription.missed_at),
            state.to_owned(),
        ]
    });
    table::table(["NAME", "OWNER", "TO", "EVENTS", "PENDING", "LAST MISSED", "STATE"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscription_has_its_stable_json_fields() {
        let subscription = v1::Subscription {
            name: "hook".to_owned(),
            owner: "app".to_owned(),
            webhook: "hooks.example".to_owned(),
            waiting: 3,
            failing_since: Some(prost_types::Timestamp { seconds: 1_795_255_200, nanos: 0 }),
            why: "it answers 500".to_owned(),
            ..Default::default()
        };
        let expected = json!({
            "name": "hook", "owner": "app", "instance": null, "webhook": "hooks.example", "email": null,
            "events": [], "created_at": null, "waiting": 3, "missed_at": null,
            "failing_since": "2026-11-21T10:00:00Z", "why": "it answers 500",
        });
        assert_eq!(shown_json(&subscription), expected);
        assert_eq!(
            list_text(&[subscription]),
            "NAME  OWNER  TO             EVENTS  PENDING  LAST MISSED  STATE\n\
             hook  app    hooks.example  all     3                     it answers 500\n"
        );
    }

    #[test]
    fn a_message_that_has_not_arrived_is_a_failure() {
        let answer = |why_not: &str| v1::TestSubscriptionAnswer { why_not: why_not.to_owned() };
        assert_eq!(tested("hook", &answer("")).code(), exit::DONE);
        assert_eq!(tested("hook", &answer("it does not answer")).code(), exit::REFUSED);
    }
}
