//! Adds the warnings about stored rows to the response to a change.

use super::KeysService;
use conclave_core::ids::KeyId;
use conclave_core::state::State;
use conclave_proto::v1;
use conclave_service::keys::row_warnings::RowRisk;
use conclave_service::request::call_context::CallContext;

impl KeysService {
    /// The risks come from the request, because a retry builds no command and must warn too.
    pub(super) fn with_warnings(
        &self,
        call: &CallContext,
        mut answer: v1::KeyAnswer,
        risks: &[RowRisk],
    ) -> v1::KeyAnswer {
        if risks.is_empty() {
            return answer;
        }

        let snapshot = call.visible_state(self.ctx.replica().state());
        let state = State(&*snapshot);
        let now = self.ctx.local().now;

        if let Some(key) = answer.key_id.parse().ok().and_then(|id| state.key(KeyId(id))) {
            answer.warnings.extend(risks.iter().filter_map(|risk| risk.warning(&state, &key, now)));
        }
        answer
    }
}
