//! `conclave instance …`.

pub(crate) mod key_ring;
mod render;
mod ring_defaults;
mod team;

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{CliResult, CommandOutput, change_json};
use crate::io::value_formats::{parse_seconds, seconds_text};
use crate::keys::deletion_policy::{DeletionPolicyArgs, POLICY_FLAGS, WINDOW_FLAGS};
use clap::{Args, Subcommand};
use conclave_client::Consequence;
use conclave_client::{Client, v1};
use conclave_formats::names::qualified;
use serde_json::{Value, json};

const QUOTA_FLAGS: [&str; 2] = ["keys", "calls_per_second"];

/// Verbs of `instance`. An instance is given by name or id.
#[derive(Debug, Subcommand)]
pub enum InstanceSubcommand {
    /// Create an instance
    ///
    /// The instance's deletion policy decides how long its deleted keys can be recovered. The policy starts from
    /// --preset, which is `layered` if you omit it. The other options change single settings.
    Create {
        /// Name of the instance: 2 to 63 characters from a-z 0-9 -; must not be a UUID
        name: String,
        #[command(flatten)]
        policy: DeletionPolicyArgs,
    },
    /// List the instances that you can read
    List,
    /// Show an instance: its deletion policy and how many keys are in each state
    Show(NameArg),
    /// Change an instance's team, its quota, or the deletion policy and other settings that its new keys get
    ///
    /// One command changes one of these. A central Administrator sets the team and the quota, and a Manager the deletion policy
    /// and the defaults of a key ring. Existing keys keep their settings; use `conclave key update` to change one of them.
    #[command(override_usage = "conclave instance update [OPTIONS] <NAME>")]
    Update(Box<UpdateArgs>),
    /// Close an instance, in order to delete it with all its keys
    ///
    /// An Administrator runs this command, and a Manager approves it. The keys then stop working. You can reopen the
    /// instance for 72 hours, or for the cluster's deletion floor if that is longer. After that, the cluster purges the
    /// keys and deletes the instance.
    Close {
        /// The instance
        #[command(flatten)]
        args: DeleteOrCloseArgs,
        /// Close the instance even if its keys have registered resources or are active KMIP objects
        #[arg(long)]
        force: bool,
    },
    /// Reopen a closed instance; its keys return to their previous states
    Reopen(NameArg),
    /// Delete an instance that has no keys left
    ///
    /// If the only keys left are destroyed and past their purge floor, the command purges them, which requires the
    /// KeyPurge role. To delete an instance with its keys, use `conclave instance close`.
    Delete(DeleteOrCloseArgs),
    /// Show or set the minimum time for which deleted keys stay recoverable
    ///
    /// This time is the cluster's deletion floor. In every deletion policy that is set afterwards, the grace period and
    /// the restore window must add up to at least the floor. Existing policies do not change.
    Floor {
        /// New floor, such as 30d, 12h, 1h30m or "90 days"; 0s for no floor
        #[arg(value_parser = parse_seconds)]
        duration: Option<u64>,
    },
}

/// The instance that a command acts on.
#[derive(Debug, Args)]
pub struct NameArg {
    /// Name or ID
    name: String,
}

/// Arguments of `instance update`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true).args(QUOTA_FLAGS).args(POLICY_FLAGS).args(WINDOW_FLAGS).args(team::FLAGS).arg("ring"))]
pub struct UpdateArgs {
    /// Name or ID
    name: String,
    /// Maximum number of keys; a key counts until it is purged. 0 restores the default of 2000000
    #[arg(long, value_name = "N")]
    keys: Option<u64>,
    /// Maximum requests per second on each node; 0 for no limit
    #[arg(long, value_name = "N")]
    calls_per_second: Option<u32>,
    #[command(flatten)]
    team: team::TeamArgs,
    #[command(flatten)]
    defaults: ring_defaults::RingDefaultsArgs,
    #[command(flatten)]
    policy: DeletionPolicyArgs,
}

/// Arguments of `instance delete` and `instance close`.
#[derive(Debug, Args)]
pub struct DeleteOrCloseArgs {
    /// Name or ID
    name: String,
}

pub(crate) async fn run(verb: InstanceSubcommand, globals: &GlobalArgs) -> CliResult {
    let client = globals.client()?;
    let request_id = globals.request_id();
    let answer = match verb {
        InstanceSubcommand::List => return list(&client).await,
        InstanceSubcommand::Delete(args) => {
            args.confirm("instance delete", globals, &client, render::delete_impact).await?;
            let request = v1::InstanceRequest { request_id, instance: args.name };
            return Ok(deleted_answer("instance", &client.delete_instance(request).await?));
        }
        InstanceSubcommand::Floor { duration } => return floor(duration, globals, &client).await,
        InstanceSubcommand::Create { name, policy } => {
            let policy = policy.change();
            client
                .create_instance(v1::CreateInstanceRequest {
                    request_id,
                    name,
                    policy,
                    ..Default::default()
                })
                .await?
        }
        InstanceSubcommand::Close { args, force } => {
            args.confirm("instance close", globals, &client, render::close_impact).await?;
            let forced = [Consequence::RegisteredKeys, Consequence::ActiveObject];
            let client = client.accepting(forced.into_iter().filter(|_| force));
            client.close_instance(v1::InstanceRequest { request_id, instance: args.name }).await?
        }
        InstanceSubcommand::Reopen(args) => {
            client.reopen_instance(v1::InstanceRequest { request_id, instance: args.name }).await?
        }
        InstanceSubcommand::Show(args) => client.get_instance(&args.name).await?,
        InstanceSubcommand::Update(args) => return update(*args, request_id, &client).await,
    };
    Ok(output(answer))
}

fn output(answer: v1::InstanceAnswer) -> CommandOutput {
    CommandOutput::new(answer_json(&answer), render::text(&answer.instance.unwrap_or_default()))
}

async fn update(args: UpdateArgs, request_id: String, client: &Client) -> CliResult {
    let UpdateArgs { name: instance, keys, calls_per_second, team, defaults, policy } = args;
    let (policy, has_quota) = (policy.change(), keys.is_some() || calls_per_second.is_some());

    let parts = [team.is_given(), has_quota, defaults.ring.is_some(), policy.is_some()];
    if parts.into_iter().filter(|is_given| *is_given).count() > 1 {
        return Err(CliError::usage(
            "the team, the quota, a ring's defaults and the deletion policy need different roles or approvals",
            "run the command once for each of them",
        ));
    }

    if let Some(ring) = &defaults.ring {
        let name = client.get_instance(&instance).await?.instance.unwrap_or_default().name;
        let (named, ring) = qualified::split_ring(ring);
        if let Some(other) = named.filter(|named| *named != name) {
            let problem =
                format!("--ring names the instance {other}, but the command is for {name}");
            return Err(CliError::usage(problem, "name the key ring without its instance"));
        }
        let (ring, defaults) = (format!("{name}/{ring}"), Some(defaults.settings()));
        let request = v1::SetKeyRingDefaultsRequest { request_id, ring, defaults };
        return Ok(key_ring::ring_answer(&client.set_key_ring_defaults(request).await?));
    }

    let answer = if team.is_given() {
        client.onboard_team(team.request(request_id, &instance)?).await?;
        client.get_instance(&instance).await?
    } else if has_quota {
        client
            .set_quota(v1::SetQuotaRequest { request_id, instance, keys, calls_per_second })
            .await?
    } else {
        let request =
            v1::SetInstancePolicyRequest { request_id, instance, policy, ..Default::default() };
        client.set_instance_policy(request).await?
    };
    Ok(output(answer))
}

pub(crate) fn answer_json(answer: &v1::InstanceAnswer) -> Value {
    let instance = answer.instance.clone().unwrap_or_default();
    change_json!(answer, "instance": render::json(&instance))
}

/// Formats the result of deleting an instance or a key ring; `what` names the kind of object.
pub(crate) fn deleted_answer(what: &str, answer: &v1::DeletedAnswer) -> CommandOutput {
    let json = change_json!(answer, "deleted": json!({"id": answer.id}));
    CommandOutput::new(json, format!("Deleted {what} {}.", answer.id))
}

async fn list(client: &Client) -> CliResult {
    let answer = client.list_instances().await?;
    let instances: Vec<Value> = answer.instances.iter().map(render::json).collect();
    let json = json!({"instances": instances, "log_index": answer.log_index});
    Ok(CommandOutput::new(json, render::list(&answer.instances)))
}

async fn floor(duration: Option<u64>, globals: &GlobalArgs, client: &Client) -> CliResult {
    let answer = match duration {
        None => client.get_deletion_floor().await?,
        Some(floor_s) => {
            let request_id = globals.request_id();
            client.set_deletion_floor(v1::SetDeletionFloorRequest { request_id, floor_s }).await?
        }
    };
    let json = change_json!(answer, "floor_s": answer.floor_s);
    Ok(CommandOutput::new(json, seconds_text(answer.floor_s)))
}

impl DeleteOrCloseArgs {
    /// Shows the `impact` of `command` on the instance and asks for confirmation, unless `--yes` was given.
    async fn confirm(
        &self,
        command: &str,
        globals: &GlobalArgs,
        client: &Client,
        impact: fn(&v1::Instance) -> String,
    ) -> Result<(), CliError> {
        let question = ConfirmationPrompt::new(globals.yes, command)?;
        let instance = match client.get_instance(&self.name).await {
            // The command itself reports the problem, or replays its earlier result.
            Err(error) if globals.yes && !error.is_unavailable() => return Ok(()),
            answer => answer?.instance.unwrap_or_default(),
        };

        if !instance.closing_warning.is_empty() {
            crate::io::output::warn(&instance.closing_warning);
        }
        question.ask(&impact(&instance)).await
    }
}
