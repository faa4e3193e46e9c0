//! Changes that may need a second person, who approves only the request that the last response has named.
//!
//! The requester repeats each waiting call before and after its approval, as scripts do. A change fails if it opens a
//! second request, or if one approval does not execute it.

use conclave_core::approvals::signing::SigningRule;
use conclave_proto::rpc::{self, Change, Rpc};
use conclave_proto::{codec, v1};
use conclave_report::history::PolicyState;
use conclave_testkit::passkey::Passkey;
use conclave_testkit::signing;
use conclave_testkit::ssh_signer::SshSigner;
use data_encoding::HEXLOWER;
use prost::Message;
use tonic::Status;
use tonic::codegen::Bytes;
use tonic_types::StatusExt;

use super::logbook::preset;
use super::site::{ADMINISTRATORS, MANAGERS, Site, answer};
use crate::workload::api_client::SimApiClient;

/// The people who have a key file and a security key. The number of the former is their position, counted from 1.
const SIGNERS: [&str; 4] = [ADMINISTRATORS[0], ADMINISTRATORS[1], MANAGERS[0], MANAGERS[1]];

/// How long the cluster's policy stays removed.
pub(super) const POLICY_GAP_MS: u64 = 60_000;

/// The approval policy of the site's cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClusterPolicy {
    None,
    SignedDualControl,
}

/// A principal, with the credential that it uses for one change.
pub(super) struct Person {
    pub(super) name: &'static str,
    pub(super) client: SimApiClient,
}

/// A request that was approved and executed.
#[derive(Debug, PartialEq)]
pub(super) struct ApprovedChange {
    pub(super) day: u64,
    pub(super) command: String,
    pub(super) id: String,
    pub(super) requester: String,
    pub(super) approvers: Vec<String>,
    pub(super) reason: String,
    pub(super) signed: bool,
}

enum Response<T> {
    Done(T),
    /// The call waits for the request with this ID.
    Waits(String),
}

impl Site {
    pub(super) fn person(&self, name: &'static str) -> Person {
        Person { name, client: self.client(name) }
    }

    /// Gives the staff their signing keys. An instance's policy would have to accept later ones.
    pub(super) async fn add_signing_keys(&mut self, admin: &SimApiClient) -> Result<(), String> {
        for name in SIGNERS {
            let number = key_number(name);
            for key in [
                signing::public(number).to_vec(),
                security_key(name).public(),
                Passkey::new(number).public(),
            ] {
                let request = v1::AddCredentialRequest {
                    request_id: self.request_id(),
                    principal: name.to_owned(),
                    credential: Some(v1::add_credential_request::Credential::SigningKey(key)),
                };
                answer(admin.add_credential(1, request).await)?;
            }
        }
        Ok(())
    }

    pub(super) async fn set_dual_control(&mut self, signing: SigningRule) -> Result<(), String> {
        let request = v1::SetApprovalPolicyRequest {
            request_id: self.request_id(),
            scope: "cluster".to_owned(),
            preset: "dual-control".to_owned(),
            signed: signing.is_required(),
            security_keys: signing.needs_security_key(),
            passkeys: Some(signing.allows_passkeys()),
            ..Default::default()
        };
        answer(self.client(ADMINISTRATORS[0]).set_approval_policy(1, request).await)?;

        let policy = preset("dual-control", signing);
        self.logbook.note_policy(self.day, "cluster", policy, Some(ADMINISTRATORS[0]));
        Ok(())
    }

    /// Has the cluster's policy removed, and sets it again a minute later, with security keys.
    pub(super) async fn interrupt_dual_control(&mut self) -> Result<(), String> {
        let admin = self.person(ADMINISTRATORS[1]);
        let mut request = v1::RemoveApprovalPolicyRequest {
            request_id: String::new(),
            scope: "cluster".to_owned(),
        };
        let Response::Waits(id) =
            self.submit::<rpc::RemoveApprovalPolicy>(&admin, &mut request).await?
        else {
            return Err("one person has removed the policy".to_owned());
        };
        self.approve(&admin, &self.second_person(&admin)?, &id).await?;
        self.logbook.note_policy(self.day, "cluster", PolicyState::None, Some(admin.name));

        self.skip(POLICY_GAP_MS).await?;
        self.set_dual_control(SigningRule::SecurityKey).await
    }

    /// Returns a client of `person` that gives today's ticket as its reason.
    pub(super) fn requester(&self, person: &Person) -> SimApiClient {
        person.client.clone().with_reason(self.ticket())
    }

    fn ticket(&self) -> String {
        format!("CHG-{:04}", self.day)
    }

    /// Makes a change that only the cluster's policy may delay. After an approval, the repeated call must succeed.
    pub(super) async fn change<R: Rpc<Request: Change>>(
        &mut self,
        by: &Person,
        mut request: R::Request,
    ) -> Result<R::Answer, String> {
        let id = match self.submit::<R>(by, &mut request).await? {
            Response::Done(response) => return Ok(response),
            Response::Waits(id) => id,
        };

        self.check_finds_request::<R>(by, &mut request, &id).await?;
        self.approve(by, &self.second_person(by)?, &id).await?;

        match self.submit::<R>(by, &mut request).await {
            Ok(Response::Done(response)) => Ok(response),
            Ok(Response::Waits(_)) => Err(format!("{} waits again after its approval", R::PATH)),
            Err(reason) => Err(format!("{} fails with {reason} after its approval", R::PATH)),
        }
    }

    /// Makes a change that must wait for `approver`. Afterwards, the repeated call may be refused because it is done.
    pub(super) async fn change_together<R: Rpc<Request: Change>>(
        &mut self,
        by: &Person,
        approver: &Person,
        mut request: R::Request,
    ) -> Result<(), String> {
        let Response::Waits(id) = self.submit::<R>(by, &mut request).await? else {
            return Err("the call has needed no approval".to_owned());
        };

        self.check_finds_request::<R>(by, &mut request, &id).await?;
        self.approve(by, approver, &id).await?;

        match self.submit::<R>(by, &mut request).await {
            Ok(Response::Waits(_)) => Err(format!("{} waits again after its approval", R::PATH)),
            Ok(Response::Done(_)) | Err(_) => Ok(()),
        }
    }

    /// Has the request for a credential approved, and returns the token or access key that it has created.
    pub(super) async fn approved_credential(
        &mut self,
        by: &Person,
        id: &str,
        owner: &str,
    ) -> Result<v1::Token, String> {
        let executed = self.approve(by, &self.second_person(by)?, id).await?;

        let request = v1::ListTokensRequest { principal: owner.to_owned(), ..Default::default() };
        let tokens = answer(by.client.list_tokens(self.node(), request).await)?.tokens;
        let created = tokens.into_iter().find(|token| executed.description.contains(&token.id));
        created.ok_or(format!("{owner} lacks the credential that was approved"))
    }

    /// Fails if a job has opened a request that no response has named.
    pub(super) async fn check_nothing_waits(&self) -> Result<(), String> {
        let open = v1::ListApprovalsRequest { state: "open".to_owned(), ..Default::default() };
        let open = answer(self.client(MANAGERS[0]).list_approvals(self.node(), open).await)?;

        match open.approvals.first() {
            Some(request) => Err(format!("a request was left open: {}", request.description)),
            None => Ok(()),
        }
    }

    fn second_person(&self, requester: &Person) -> Result<Person, String> {
        if self.policy == ClusterPolicy::None {
            return Err("APPROVAL_REQUIRED".to_owned());
        }
        Ok(self.person(MANAGERS.into_iter().find(|name| *name != requester.name).unwrap()))
    }

    async fn check_finds_request<R: Rpc<Request: Change>>(
        &mut self,
        by: &Person,
        request: &mut R::Request,
        id: &str,
    ) -> Result<(), String> {
        match self.submit::<R>(by, request).await? {
            Response::Waits(found) if found == id => Ok(()),
            _ => Err(format!("a repeated {} does not find its open request", R::PATH)),
        }
    }

    /// Sends a request under a new idempotency key.
    async fn submit<R: Rpc<Request: Change>>(
        &mut self,
        by: &Person,
        request: &mut R::Request,
    ) -> Result<Response<R::Answer>, String> {
        *request.request_id() = self.request_id();
        let message = request.encode_to_vec().into();
        let reply = self.requester(by).send_encoded(self.node(), R::PATH, message, interpret).await;

        Ok(match answer(reply)? {
            Response::Done(bytes) => Response::Done(codec::decode(bytes).unwrap()),
            Response::Waits(id) => Response::Waits(id),
        })
    }

    async fn approve(
        &mut self,
        requester: &Person,
        approver: &Person,
        id: &str,
    ) -> Result<v1::Approval, String> {
        if self.policy == ClusterPolicy::SignedDualControl {
            self.vote(requester, id).await?;
        }

        let (approval, signed) = self.vote(approver, id).await?;
        if approval.state != "executed" {
            return Err(format!(
                "the request is {} after its approval {}",
                approval.state, approval.failure
            ));
        }

        self.approved.push(ApprovedChange {
            day: self.day,
            command: approval.command.clone(),
            id: id.to_owned(),
            requester: requester.name.to_owned(),
            approvers: vec![approver.name.to_owned()],
            reason: self.ticket(),
            signed,
        });
        Ok(approval)
    }

    /// Returns the request after the vote, and whether the voter has signed.
    async fn vote(&mut self, voter: &Person, id: &str) -> Result<(v1::Approval, bool), String> {
        let request = v1::GetApprovalRequest { id: id.to_owned() };
        let shown =
            answer(voter.client.get_approval(self.node(), request).await)?.approval.unwrap();

        let signature = shown.signed.then(|| {
            if shown.security_keys {
                let signer = security_key(voter.name);
                return v1::Signature {
                    key: signer.public(),
                    signature: signer.sign(&shown.digest),
                };
            }

            if shown.passkeys && self.day.is_multiple_of(2) {
                let passkey = Passkey::new(key_number(voter.name));
                return v1::Signature {
                    key: passkey.public(),
                    signature: passkey.sign(&shown.digest),
                };
            }

            let digest = HEXLOWER.decode(shown.digest.as_bytes()).unwrap();
            let message = [b"conclave approval v1\n", &digest[..]].concat();
            let number = key_number(voter.name);
            v1::Signature {
                key: signing::public(number).to_vec(),
                signature: signing::sign(number, &message).to_vec(),
            }
        });

        let request = v1::ApproveRequest { request_id: self.request_id(), id: shown.id, signature };
        let approval = answer(voter.client.approve(self.node(), request).await)?.approval.unwrap();
        Ok((approval, shown.signed))
    }
}

fn key_number(name: &str) -> u8 {
    1 + SIGNERS.iter().position(|signer| *signer == name).unwrap() as u8
}

fn security_key(name: &str) -> SshSigner {
    SshSigner::security_key(key_number(name) + SIGNERS.len() as u8)
}

fn interpret(response: Result<Bytes, Status>) -> Result<Response<Bytes>, Status> {
    response.map(Response::Done).or_else(|status| match status.get_details_error_info() {
        Some(info) if info.reason == "APPROVAL_REQUIRED" => {
            Ok(Response::Waits(info.metadata["approval"].clone()))
        }
        _ => Err(status),
    })
}
