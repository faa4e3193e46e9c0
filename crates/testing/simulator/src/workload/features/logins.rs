//! Logs in, creates child tokens, and revokes single logins and the API tokens behind them.

use conclave_proto::v1;

use super::CLIENT;
use super::driver::{Driver, FeatureClient};
use super::observer::{Observer, outcome_of};
use crate::cluster::Reply;
use crate::feature_history::{CredentialChange, OK};
use crate::workload::REQUEST_TIMEOUT;
use crate::workload::api_client::SimApiClient;
use crate::workload::setup::WorkloadSetup;

const PRINCIPAL: &str = "feature-logins";
/// The lifetime of the logins that expire during a run.
const SHORT_TTL_S: u64 = 2;

#[derive(Clone)]
pub(super) struct LoginClient {
    admin: SimApiClient,
    /// All credentials so far, by number.
    credentials: Vec<Credential>,
}

#[derive(Clone)]
struct Credential {
    id: String,
    secret: String,
}

impl FeatureClient for LoginClient {
    const NAME: &'static str = "logins";
    type Change = CredentialChange;
    type Probe = usize;
    type Target = usize;

    async fn round(&mut self, driver: &mut Driver<Self>) -> Option<()> {
        let token = self.create_token(driver).await?;
        let login = self.log_in(driver, token, false, 0).await?;
        let child = self.log_in(driver, login, true, 0).await?;
        let ttl_s = *driver.dice().pick(&[0, 0, SHORT_TTL_S]);
        let sibling = self.log_in(driver, token, false, ttl_s).await?;
        driver.probe(self, &[login, child]);

        let revoked = *driver.dice().pick(&[login, login, child]);
        self.revoke(driver, revoked).await?;
        driver.probe(self, &[login, child, sibling]);

        // Older credentials have been through restarts, snapshots and seals.
        for _ in 0..3 {
            driver.pause().await?;
            let older = driver.dice().below(self.credentials.len() as u64) as usize;
            driver.probe(self, &[older]);
        }

        // The first token stays valid, so that only its own revocation refuses the first revoked login.
        if token > 0 && driver.dice().chance(60) {
            self.revoke(driver, token).await?;
            driver.probe(self, &[child, sibling]);
        }
        driver.pause().await
    }

    async fn probe(&self, observer: &Observer<Self>, node: u32, credential: usize) -> bool {
        let start = observer.begin_probe(node);
        let reply = self.holder(credential).get_caller(node, v1::GetCallerRequest {}).await;
        let reply = reply.map(|caller| outcome_of(caller.principal == PRINCIPAL));
        observer.end_probe(start, credential, reply)
    }
}

impl LoginClient {
    pub(super) async fn prepare(setup: &mut WorkloadSetup<'_>) -> LoginClient {
        setup.principal_without_role(PRINCIPAL).await;
        LoginClient { admin: setup.admin.clone(), credentials: Vec::new() }
    }

    async fn create_token(&mut self, driver: &mut Driver<Self>) -> Option<usize> {
        let create = |node, request_id| {
            let principal = PRINCIPAL.to_owned();
            let request = v1::CreateTokenRequest { request_id, principal, ..Default::default() };
            self.admin.create_token(node, request)
        };
        let answer = driver.request("CreateToken", create).await?;
        // The response to a retry has no secret.
        if answer.secret.is_empty() {
            return None;
        }

        let id = answer.token.expect("the token needs no approval").id;
        let credential = Credential { id, secret: answer.secret };
        Some(self.add(driver, CredentialChange::CreateToken, credential))
    }

    /// Logs in with the credential `parent`. A `ttl_s` of 0 asks for the longest lifetime.
    async fn log_in(
        &mut self,
        driver: &mut Driver<Self>,
        parent: usize,
        child: bool,
        ttl_s: u64,
    ) -> Option<usize> {
        let holder = &self.holder(parent);
        let observer = &driver.observer.clone();
        // A fault can end the parent, so each attempt is also a probe, and the invariant judges its refusal.
        let log_in = |node, _| async move {
            let start = observer.begin_probe(node);
            match holder.log_in(node, v1::LogInRequest { ttl_s, child, ..Default::default() }).await
            {
                Reply::Answer(answer) => {
                    observer.end_probe(start, parent, Reply::Answer(OK));
                    Reply::Answer(Some((node, answer)))
                }
                Reply::Refused(reason) if has_ended(&reason) => {
                    observer.end_probe(start, parent, Reply::Refused(reason));
                    Reply::Answer(None)
                }
                other => other.map(|_| None),
            }
        };
        let (issuer, answer) = driver.request("LogIn", log_in).await??;

        let token = answer.token.expect("the response describes the login");
        let expiry = token.expires_at.expect("every login expires");
        let expires_at_ms = expiry.seconds as u64 * 1_000 + expiry.nanos as u64 / 1_000_000;
        let change = CredentialChange::LogIn { parent, issuer, expires_at_ms };
        Some(self.add(driver, change, Credential { id: token.id, secret: answer.secret }))
    }

    /// Records a new credential, which nobody can have presented yet, and returns its number.
    fn add(&mut self, driver: &Driver<Self>, change: CredentialChange, new: Credential) -> usize {
        driver.observer.begin_change(change);
        driver.observer.acknowledge_change();
        self.credentials.push(new);
        self.credentials.len() - 1
    }

    /// Revokes a credential as its holder or as the Administrator.
    async fn revoke(&self, driver: &mut Driver<Self>, credential: usize) -> Option<()> {
        let signs_out = driver.dice().chance(50);
        let revoke = |node, request_id: String| async move {
            let token_id = self.credentials[credential].id.clone();
            if signs_out {
                let request = v1::SignOutRequest {
                    request_id: request_id.clone(),
                    token_id: token_id.clone(),
                    revoke_own_token: true,
                };
                match self.holder(credential).sign_out(node, request).await {
                    // The holder cannot tell whether an earlier attempt or a fault has ended the credential.
                    Reply::Refused(reason) if has_ended(&reason) => {}
                    reply => return reply,
                }
            }
            self.admin.revoke_token(node, v1::RevokeTokenRequest { request_id, token_id }).await
        };
        driver.change(CredentialChange::Revoke(credential), revoke).await.map(drop)
    }

    fn holder(&self, credential: usize) -> SimApiClient {
        let secret = &self.credentials[credential].secret;
        SimApiClient::nobody(self.admin.cluster(), CLIENT, REQUEST_TIMEOUT).showing(secret)
    }
}

/// Whether a call was refused because its credential is no longer valid.
fn has_ended(reason: &str) -> bool {
    ["UNAUTHENTICATED", "TOKEN_EXPIRED"].contains(&reason)
}
