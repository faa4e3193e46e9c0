//! `ReviewCeremony`: tells a custodian who has proved a share what a ceremony would do.

use super::OperatorService;
use conclave_core::access::Resource;
use conclave_core::approvals::bulk::BulkRequest;
use conclave_core::ids::{ApprovalId, KeyId};
use conclave_core::seal::review_proof::ReviewSubject;
use conclave_core::state::State;
use conclave_proto::v1;
use conclave_proto::v1::review_ceremony_request::Subject;
use conclave_service::approvals::custodian_review;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::validate;

/// How many keys a call reads before it lets the other calls on its thread run.
const KEYS_PER_TURN: usize = 64;

impl OperatorService {
    pub(super) async fn review_ceremony(
        &self,
        call: &CallContext,
        request: v1::ReviewCeremonyRequest,
    ) -> Result<v1::ReviewCeremonyAnswer, ApiError> {
        let subject = match &request.subject {
            None => ReviewSubject::Shares,
            Some(Subject::Ceremony(id)) => {
                ReviewSubject::Ceremony(validate::ceremony("ceremony", id)?)
            }
            Some(Subject::Approval(id)) => ReviewSubject::Approval(validate::approval_id(id)?),
        };
        let signed = request.proof.unwrap_or_default();
        let (proof, point) = self.ceremonies.verify_review(call, &signed, subject).await?;

        let mut review = custodian_review::of(&**self.ctx.replica(), &point, subject)?;
        if let Some(review) = &mut review
            && let Ok(id) = review.approval.parse()
        {
            review.keys = self.key_names(ApprovalId(id)).await;
        }

        let seal = self.watch.seal_for_custodian(call, &point, &proof).await;
        Ok(v1::ReviewCeremonyAnswer { review, seal })
    }

    /// Names every key of a request for many keys, because a shortened list could hide the one that matters.
    async fn key_names(&self, id: ApprovalId) -> Vec<String> {
        let bulk = {
            let snapshot = self.ctx.replica().state();
            let state = State(&*snapshot);
            state.approval(id).and_then(|record| BulkRequest::read(&state, &record))
        };
        let Some(bulk) = bulk else { return Vec::new() };

        let mut names = Vec::new();
        for turn in bulk.list.keys.chunks(KEYS_PER_TURN) {
            tokio::task::yield_now().await;
            let snapshot = self.ctx.replica().state();
            let name = |id: &KeyId| {
                let key = State(&*snapshot).key(*id);
                let key = key.filter(|key| Resource::of_key(key).is_in(bulk.command.scope()));
                key.and_then(|key| key.aliases.into_iter().next()).unwrap_or_else(|| id.to_string())
            };
            names.extend(turn.iter().map(name));
        }
        names
    }
}
