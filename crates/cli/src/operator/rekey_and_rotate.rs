//! `conclave operator rekey …` and `conclave operator rotate-wrapping-key …`.

use super::custodian::{self, CustodianClient};
use super::share_input::ShareInputArgs;
use super::share_output::{self, ShareFiles};
use super::unseal::report;
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{self, CliResult, CommandOutput};
use crate::offline::OfflineRunner;
use crate::status::seal::{self, REKEY, ROTATE};
use conclave_client::{Client, Error, Reason, v1};
use conclave_core::machine::command::CustodianIntent;
use conclave_formats::limits::MAX_SHARES;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use uuid::Uuid;

/// Default directory for new encrypted shares. The current directory is avoided: it may hold the old shares.
const NEW_SHARES: &str = "new-shares";

/// Verbs of `operator rekey`.
#[derive(Debug, Subcommand)]
pub enum RekeySubcommand {
    /// An Administrator says which shares there are to be
    Start(StartRekeyArgs),
    /// A custodian gives an old share; whoever gives the last one gets the new shares, to hand them out
    Share(SubmitRekeyShareArgs),
    /// A new custodian proves that the new share has arrived; with the last proof the old shares stop working
    Prove(ShareInputArgs),
    /// Switch to the new shares though not all are proven. An Administrator asks, and a Manager must agree
    Finish,
    /// Show how far it is, and what comes next
    Status(StatusArgs),
    /// Cancel it; the old shares stay valid. An old share signs this, and is not sent
    Cancel(CancelArgs),
}

/// Verbs of `operator rotate-wrapping-key`.
#[derive(Debug, Subcommand)]
pub enum RotateWrappingKeySubcommand {
    /// An Administrator asks the custodians for their shares
    Start,
    /// A custodian gives a share; after the last one the nodes rewrap everything in the background
    Share(SubmitShareArgs),
    /// Show how far it is, and what comes next
    Status(StatusArgs),
    /// Cancel it while shares are missing. A share signs this, and is not sent
    Cancel(CancelArgs),
}

/// Arguments of `rekey start`.
#[derive(Debug, Args)]
pub struct StartRekeyArgs {
    /// Number of new shares [default: one for each recipient, or as many as now]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=MAX_SHARES as i64))]
    shares: Option<u32>,
    /// Number of new shares needed to unseal [default: as now]
    #[arg(long, value_name = "T", value_parser = clap::value_parser!(u32).range(1..=MAX_SHARES as i64))]
    threshold: Option<u32>,
    /// age recipient (`age1…`) to encrypt a new share for; give one for each share, in order. Without recipients the
    /// custodians must give their old shares at your terminal
    #[arg(long = "recipient", value_name = "AGE")]
    recipients: Vec<String>,
    /// Index of an old share that is lost or stolen: it can neither take part nor cancel. May be given several times
    #[arg(long, value_name = "INDEX")]
    exclude: Vec<u32>,
    /// Allow --threshold 1, with which any single share unseals the cluster
    #[arg(long)]
    allow_single_share: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

/// Arguments of `share`.
#[derive(Debug, Args)]
pub struct SubmitShareArgs {
    #[command(flatten)]
    given: ShareInputArgs,
    /// Send nothing unless the ceremony has this id, which the Administrator has told you
    #[arg(long, value_name = "ID")]
    id: Option<Uuid>,
}

/// Arguments of `rekey share`.
#[derive(Debug, Args)]
pub struct SubmitRekeyShareArgs {
    #[command(flatten)]
    share: SubmitShareArgs,
    /// Directory for the new shares, one file (0600) for each. Without this option encrypted shares go to ./new-shares,
    /// and others are shown on the terminal, one by one
    #[arg(long, value_name = "DIR")]
    shares_dir: Option<PathBuf>,
    /// Also show each new share as a QR code, on the terminal
    #[arg(long, conflicts_with = "shares_dir")]
    qr: bool,
    /// New shares were dealt and are lost: deal others. All proofs begin again
    #[arg(long)]
    again: bool,
}

/// Arguments of `status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    /// Stay, and show the progress, until it is over
    #[arg(long)]
    wait: bool,
}

/// Arguments of `cancel`.
#[derive(Debug, Args)]
pub struct CancelArgs {
    #[command(flatten)]
    given: ShareInputArgs,
    /// Without a share: an Administrator asks, and a Manager must agree
    #[arg(long, conflicts_with = "share_files")]
    by_approval: bool,
}

pub(super) async fn rekey(
    verb: RekeySubcommand,
    globals: &GlobalArgs,
    offline: OfflineRunner,
) -> CliResult {
    let custodian = CustodianClient::new(globals, offline)?;
    let at = RenewalCeremonyRunner { kind: REKEY, globals, custodian };
    match verb {
        RekeySubcommand::Start(args) => at.start_rekey(args).await,
        RekeySubcommand::Share(args) => at.deal(&args).await,
        RekeySubcommand::Prove(given) => at.prove(&given).await,
        RekeySubcommand::Finish => {
            let renewal = at.proving().await?;
            at.end(renewal.id, renewal.epoch).await
        }
        RekeySubcommand::Status(args) => at.status(args.wait).await,
        RekeySubcommand::Cancel(args) => at.cancel(&args).await,
    }
}

pub(super) async fn rotate(
    verb: RotateWrappingKeySubcommand,
    globals: &GlobalArgs,
    offline: OfflineRunner,
) -> CliResult {
    let custodian = CustodianClient::new(globals, offline)?;
    let at = RenewalCeremonyRunner { kind: ROTATE, globals, custodian };
    match verb {
        RotateWrappingKeySubcommand::Start => {
            let request = v1::RotateWrappingKeyRequest { request_id: globals.request_id() };
            let id = globals.client()?.rotate_wrapping_key(request).await?.id;
            Ok(at.done(json!({"id": id}), "").await)
        }
        RotateWrappingKeySubcommand::Share(args) => {
            args.given.check()?;
            let answer =
                give(&at.custodian.client, &at.running(args.id).await?, &args.given).await?;
            Ok(at.done(given_json(&answer), "").await)
        }
        RotateWrappingKeySubcommand::Status(args) => at.status(args.wait).await,
        RotateWrappingKeySubcommand::Cancel(args) => at.cancel(&args).await,
    }
}

/// Runs the CLI side of one kind of renewal ceremony: a rekey or a wrapping-key rotation.
struct RenewalCeremonyRunner<'a> {
    kind: &'static str,
    globals: &'a GlobalArgs,
    custodian: CustodianClient,
}

impl RenewalCeremonyRunner<'_> {
    async fn start_rekey(&self, args: StartRekeyArgs) -> CliResult {
        let question = ConfirmationPrompt::new(args.yes, "operator rekey start")?;
        question.ask("The cluster gets a new root key and new shares. The present shares stop working when all new ones are proven.").await?;
        let request = v1::RekeyRequest {
            request_id: self.globals.request_id(),
            shares: args.shares.unwrap_or(args.recipients.len().try_into().unwrap_or(u32::MAX)),
            threshold: args.threshold.unwrap_or_default(),
            recipients: args.recipients,
            excluded: args.exclude,
            allow_single_share: args.allow_single_share,
        };
        let id = self.globals.client()?.rekey(request).await?.id;
        Ok(self.done(json!({"id": id}), "").await)
    }

    async fn deal(&self, args: &SubmitRekeyShareArgs) -> CliResult {
        args.share.given.check()?;
        let renewal = self.running(args.share.id).await?;
        if renewal.epoch != 0 && !args.again {
            let next = "each new custodian runs: conclave operator rekey prove; if the new shares are lost: conclave operator rekey share --again";
            return Err(Error::new(
                Reason::AlreadyExists,
                "the new shares are already dealt, so your old share is not needed",
                next,
            )
            .into());
        }
        // This share may reach the threshold, so prepare the output for the new shares before sending it.
        let is_plain = renewal.recipients.is_empty();
        let dir = args.shares_dir.as_deref().or((!is_plain).then_some(Path::new(NEW_SHARES)));
        if dir.is_none() && !share_output::can_show(self.globals) {
            let text = "new shares are shown only on a terminal, never in a pipe, a redirected file or JSON";
            return Err(CliError::usage(text, "give --shares-dir DIR"));
        }
        let ending = if is_plain { "txt" } else { "age" };
        let files = dir.map(|dir| ShareFiles::create(dir, renewal.shares, ending)).transpose()?;
        let client = if is_plain { self.globals.client()? } else { self.custodian.client.clone() };
        let answer = give(&client, &renewal, &args.share.given).await?;
        let paths = share_output::hand_out(files, &answer.new_shares, args.qr).await.map_err(|failure| {
            let text = format!("the new shares could not be saved: {}", failure.error().message);
            let next = "the old shares are still valid; give them once more: conclave operator rekey share --again";
            Error::new(failure.error().reason.clone(), text, next)
        })?;
        let text = if paths.is_empty() {
            String::new()
        } else {
            format!("new shares: {}\n", paths.join(", "))
        };
        let mut json = given_json(&answer);
        json["shares_files"] = paths.into();
        Ok(self.done(json, &text).await)
    }

    async fn prove(&self, given: &ShareInputArgs) -> CliResult {
        given.check()?;
        let intent = CustodianIntent::NewShare(custodian::id(&self.proving().await?.id)?);
        let mut proven = Vec::new();
        for share in given.read().await? {
            let index = self.custodian.sign(share, Some(intent)).await?.index;
            output::note(&format!(
                "new share {index} is proven; the share itself stayed on this machine"
            ));
            proven.push(index);
        }
        Ok(self.done(json!({"proven": proven}), "").await)
    }

    async fn cancel(&self, args: &CancelArgs) -> CliResult {
        let renewal = self.running(None).await?;
        if args.by_approval {
            return self.end(renewal.id, 0).await;
        }
        let intent = CustodianIntent::Cancel(custodian::id(&renewal.id)?);
        self.custodian.sign(args.given.read_one().await?, Some(intent)).await?;
        let mut text = "cancelled; the shares from before stay valid\n".to_owned();
        if renewal.epoch != 0 {
            text.push_str(&format!("next: destroy the new shares, of epoch {}\n", renewal.epoch));
        }
        Ok(self.done(json!({"cancelled": renewal.id}), &text).await)
    }

    async fn end(&self, id: String, accept_epoch: u32) -> CliResult {
        let request =
            v1::EndRenewalRequest { request_id: self.globals.request_id(), id, accept_epoch };
        let id = self.globals.client()?.end_renewal(request).await?.id;
        Ok(self.done(json!({"id": id}), "").await)
    }

    async fn status(&self, waits: bool) -> CliResult {
        // Prefer the authenticated client: only authenticated callers see the key counts of the rewrap progress.
        let client = match self.globals.client() {
            Ok(client) if client.status(None).await.is_ok() => client,
            _ => self.custodian.client.clone(),
        };
        let mut now = custodian::seal(&client).await?;
        if waits {
            now =
                custodian::follow(&client, |now| Some(seal::progress(now, now.renewal.as_ref()?)))
                    .await?;
        }
        let none = if now.renewal.is_none() {
            "no rekey and no rotation of the wrapping key is under way\n"
        } else {
            ""
        };
        Ok(seal::answer(Some(&now), json!({}), none))
    }

    /// Returns the running rekey or rotation (per `kind`). Fails unless it awaits custodians and matches `id`.
    async fn running(&self, id: Option<Uuid>) -> Result<v1::Renewal, CliError> {
        let verb = seal::verb(self.kind);
        let renewal = self.custodian.seal().await?.renewal.filter(|it| it.kind == self.kind);
        let (reason, text, next) = match renewal {
            None => (
                Reason::NotFound,
                "no such ceremony is under way".to_owned(),
                format!("an Administrator starts one: {verb} start"),
            ),
            Some(it) if id.is_some_and(|id| id.to_string() != it.id) => (
                Reason::NotFound,
                format!("the ceremony under way has another id: {}", it.id),
                "nothing was sent; ask the Administrator why".to_owned(),
            ),
            Some(it) if it.expires_at.is_none() => (
                Reason::AlreadyExists,
                "the custodians have done their part".to_owned(),
                format!("nothing is needed; to watch the rest: {verb} status --wait"),
            ),
            Some(it) => return Ok(it),
        };
        Err(Error::new(reason, text, next).into())
    }

    async fn proving(&self) -> Result<v1::Renewal, CliError> {
        let next = "custodians give their old shares first: conclave operator rekey share";
        let dealt = Some(self.running(None).await?).filter(|it| it.epoch != 0);
        Ok(dealt
            .ok_or_else(|| Error::new(Reason::TooEarly, "no new shares are dealt yet", next))?)
    }

    /// Builds the output of a completed step, followed by the ceremony's progress if a node can report it.
    async fn done(&self, json: Value, text: &str) -> CommandOutput {
        seal::answer(self.custodian.seal().await.ok().as_ref(), json, text)
    }
}

/// Shows what the renewal will do, then submits shares until the threshold is reached or none are left.
async fn give(
    client: &Client,
    renewal: &v1::Renewal,
    given: &ShareInputArgs,
) -> Result<v1::SubmitShareAnswer, CliError> {
    output::note(&format!("You give your share for the {}", seal::plan(renewal)));
    let mut answer = v1::SubmitShareAnswer::default();
    for share in given.read().await? {
        answer = client.submit_share_for(renewal.id.clone(), share.encode().to_string()).await?;
        report(&answer);
        if answer.have >= answer.needed {
            break;
        }
    }
    Ok(answer)
}

fn given_json(answer: &v1::SubmitShareAnswer) -> Value {
    json!({"accepted": answer.accepted, "index": answer.index, "have": answer.have, "needed": answer.needed})
}
