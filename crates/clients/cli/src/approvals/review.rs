//! `conclave approval approve`: shows an approver one request, or all that wait, before it is approved.

use super::key_list::KeyList;
use super::sign::Signer;
use super::vote::{NAME_KEY, Voter, signed_command};
use super::{detailed_text, list_text, request_json};
use crate::error::CliError;
use crate::io::output::{self, CliResult, CommandOutput};
use conclave_client::{Error, Reason, v1};
use serde_json::{Value, json};

impl Voter<'_> {
    /// Approves a request. On a terminal, first shows the request and asks for confirmation.
    pub(super) async fn approve(&mut self, id: &str) -> Result<v1::ApprovalAnswer, CliError> {
        let mut signature = None;
        if self.key_file.is_some() || !self.question.yes {
            self.read_key().await?;
            let approval = self.fetch(id).await?;
            // Without a question or a touch to spare, the node refuses and records the attempt, or answers a retry.
            if !self.question.yes || matches!(self.signer, Some(Signer::OpenSsh(_))) {
                self.check(&approval)?;
            }
            self.question.ask(&self.presentation(&approval).await?).await?;
            signature = self.sign(&approval).await?;
        }

        let request_id = self.globals.request_id();
        Ok(self
            .client
            .approve(v1::ApproveRequest { request_id, id: id.to_owned(), signature })
            .await?)
    }

    /// Asks about each request that the caller can approve, oldest first.
    pub(super) async fn review_all(&mut self) -> CliResult {
        if self.question.yes {
            return Err(CliError::usage(
                "without an ID, each request must be read and confirmed on a terminal",
                "pass the ID of one request; find it with: conclave approval list --state open",
            ));
        }
        self.read_key().await?;

        let mut approved = Vec::new();
        let mut skipped = 0;
        for listed in super::list("open".to_owned(), self.globals).await? {
            // An earlier approval can have ended the request, or changed what it does.
            let approval = self.fetch(&listed.id).await?;
            if approval.state != "open" || !approval.vote_problem.is_empty() {
                continue;
            }

            self.check(&approval)?;
            if self.question.ask(&self.presentation(&approval).await?).await.is_err() {
                output::note("Skipped, because the answer was not yes.");
                skipped += 1;
                continue;
            }
            let signature = self.sign(&approval).await?;
            approved.push(self.submit(approval.id, signature).await?);
        }

        let text = match (approved.is_empty(), skipped) {
            (true, 0) => "No request waits for your approval.\n".to_owned(),
            (true, _) => format!("approved: 0, skipped: {skipped}\n"),
            (false, _) => format!(
                "{}approved: {}, skipped: {skipped}\n",
                list_text(&approved),
                approved.len()
            ),
        };
        let requests: Vec<Value> = approved.iter().map(request_json).collect();
        let output = CommandOutput::new(json!({"requests": requests, "skipped": skipped}), text);
        Ok(output.failed_unless(approved.iter().all(|approval| approval.state != "failed")))
    }

    /// Refuses an approval that would not count.
    fn check(&self, approval: &v1::Approval) -> Result<(), Error> {
        if !approval.vote_problem.is_empty() {
            return Err(Error::new(
                Reason::ApprovalDenied,
                &approval.vote_problem,
                "ask another approver; if none is left, the custodians can override the request",
            ));
        }
        if approval.signed && approval.state == "open" && self.signer.is_none() {
            return Err(Error::new(
                Reason::ApprovalDenied,
                "the approval policy requires signed approvals",
                NAME_KEY,
            ));
        }
        Ok(())
    }

    async fn presentation(&self, approval: &v1::Approval) -> Result<String, CliError> {
        let keys =
            super::changes::text(approval)? + &KeyList::fetch(&self.client, approval).await?.text();
        let act = match self.signer {
            Some(_) => format!("sign: {}", signed_command(approval)?.1),
            None => "approve this request.".to_owned(),
        };
        Ok(format!("{keys}{}\nYou are about to {act}", detailed_text(approval)))
    }
}
