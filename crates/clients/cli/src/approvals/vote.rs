//! Signs and sends the caller's approvals, including that of a request which it has just made.

use super::bundle;
use super::sign::Signer;
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::key_file::KeyFile;
use crate::io::output;
use conclave_client::{Client, Error, Reason, v1};
use conclave_core::approvals::statement::ApprovalStatement;
use conclave_verify::approvals::command;
use std::path::Path;

/// The caller as an approver.
pub(super) struct Voter<'a> {
    pub(super) globals: &'a GlobalArgs,
    pub(super) client: Client,
    pub(super) question: ConfirmationPrompt<'static>,
    pub(super) key_file: Option<KeyFile<'a>>,
    /// The key, once it has been read. Its passphrase is asked only once.
    pub(super) signer: Option<Signer>,
}

impl<'a> Voter<'a> {
    pub(super) fn new(
        globals: &'a GlobalArgs,
        passphrase_file: Option<&'a Path>,
        select: Option<&'a str>,
    ) -> Result<Self, CliError> {
        let key_file = globals
            .sign_key
            .as_deref()
            .map(|path| KeyFile { select: Some(select), ..KeyFile::new(path, passphrase_file) });
        if key_file.is_none() && (passphrase_file.is_some() || select.is_some()) {
            return Err(CliError::usage(
                "--passphrase-file and --select apply to a signing key",
                NAME_KEY,
            ));
        }

        let yes = globals.yes || !output::can_prompt();
        let question = ConfirmationPrompt { yes, command: "approval approve" };
        Ok(Self { globals, client: globals.client()?, question, key_file, signer: None })
    }

    async fn sign_request(&mut self, approval: &v1::Approval) -> Result<v1::Approval, CliError> {
        self.read_key().await?;
        // The node that has named the request may be an impostor, so the user sees what it really is.
        let notice = format!(
            "{}This change needs approval. You are about to sign: {}",
            super::changes::text(approval)?,
            signed_command(approval)?.1
        );
        self.question.ask(&notice).await?;
        let signature = self.sign(approval).await?;
        self.submit(approval.id.clone(), signature).await
    }

    pub(super) async fn read_key(&mut self) -> Result<(), CliError> {
        if let Some(file) = self.key_file.take() {
            self.signer = Some(Signer::read(file).await?);
        }
        Ok(())
    }

    pub(super) async fn fetch(&self, id: &str) -> Result<v1::Approval, CliError> {
        let approval = self.client.get_approval(id).await?.approval.unwrap_or_default();
        if id.parse::<uuid::Uuid>().ok() != approval.id.parse().ok() {
            let text = format!("the node returned a different approval request instead of {id}");
            return Err(Error::new(Reason::ApprovalDenied, text, "do not trust this node").into());
        }
        Ok(approval)
    }

    pub(super) async fn sign(
        &self,
        approval: &v1::Approval,
    ) -> Result<Option<v1::Signature>, CliError> {
        let Some(signer) = &self.signer else { return Ok(None) };
        let (statement, command) = signed_command(approval)?;

        // A security key does not show what a touch approves.
        if self.question.yes && output::stderr_is_terminal() && matches!(signer, Signer::OpenSsh(_))
        {
            output::note(&format!("You are about to sign: {command}"));
        }
        signer.sign(&statement).await.map(Some)
    }

    /// Sends an approval under a request ID of its own, because the run's ID belongs to another change.
    pub(super) async fn submit(
        &self,
        id: String,
        signature: Option<v1::Signature>,
    ) -> Result<v1::Approval, CliError> {
        let request = v1::ApproveRequest { request_id: String::new(), id, signature };
        Ok(self.client.approve(request).await?.approval.unwrap_or_default())
    }
}

pub(super) const NAME_KEY: &str = "name your signing key with --sign-key FILE or CONCLAVE_SIGN_KEY";

/// Returns the statement of a request, and describes its command without trusting the node.
pub(super) fn signed_command(
    approval: &v1::Approval,
) -> Result<(ApprovalStatement, String), CliError> {
    let statement = bundle::statement(approval).ok_or_else(bundle::missing_statement_error)?;
    // The changes of a manifest are listed by themselves.
    let summary = command::signed_manifest(&statement)
        .map(|it| it.summary("the cluster") + ", as listed above");
    let command = summary.or_else(|| command::describe(&statement)).ok_or_else(|| {
        let text = format!(
            "cannot sign request {}: this version of conclave cannot decode its command",
            approval.id
        );
        Error::new(Reason::ApprovalDenied, text, "use the same version as the nodes")
    })?;
    let command = output::escape_hidden_chars(&command).to_string();
    Ok((statement, command))
}

/// Returns the request that the caller has just made, after signing it if it needs a signature and the caller has a key.
pub(crate) async fn sign_own(id: &str, globals: &GlobalArgs) -> Result<v1::Approval, CliError> {
    let mut voter = Voter::new(globals, None, None)?;
    let approval = voter.fetch(id).await?;
    let can_sign = approval.signed && approval.state == "open" && approval.vote_problem.is_empty();
    if !can_sign || voter.key_file.is_none() {
        return Ok(approval);
    }

    // The request stands, so the failure must not hide it.
    Ok(voter.sign_request(&approval).await.unwrap_or_else(|failure| {
        output::warn(&format!("you have not signed the request: {}", failure.error().message));
        approval
    }))
}
