//! The `ConfirmRestore` RPC, which resumes the deletion timers that a restore from backup has put on hold.

use crate::operator::OperatorService;
use conclave_core::access::roles::Action;
use conclave_core::machine::command::{Command, ConfirmRestore};
use conclave_core::machine::outcome::Effect;
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::{Mutation, PrepareContext, unexpected_effect};
use conclave_service::request::read_point::AccessTarget;

impl OperatorService {
    pub(crate) async fn release_holds(
        &self,
        call: &CallContext,
        request: &v1::ConfirmRestoreRequest,
    ) -> Result<v1::ConfirmRestoreAnswer, ApiError> {
        let asked = call.asked::<rpc::ConfirmRestore>(request)?;
        let (action, on) = (Action::SetDeletionFloor, AccessTarget::Cluster);
        let mutation = Mutation { call, asked, action, on };
        let confirm = &mut |_: &PrepareContext<'_>| Ok(Command::ConfirmRestore(ConfirmRestore));
        let done = self.members.mutations.run(mutation, confirm).await?;
        let Effect::RestoreConfirmed = done.effect else { return Err(unexpected_effect()) };
        Ok(v1::ConfirmRestoreAnswer { log_index: done.index, replayed: done.replayed })
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{FakeCluster, reason, request_id};
    use conclave_proto::v1;

    #[tokio::test]
    async fn only_an_administrator_confirms_and_a_retry_is_replayed() {
        let (_cluster, admin, _) = FakeCluster::unsealed(1).await;
        let request = v1::ConfirmRestoreRequest { request_id: request_id() };
        let manager = admin.colleague("max", "Manager").await;
        let refused = manager.confirm_restore(request.clone()).await.unwrap_err();
        assert_eq!(reason(&refused), "PERMISSION_DENIED");
        for replayed in [false, true] {
            assert_eq!(admin.confirm_restore(request.clone()).await.unwrap().replayed, replayed);
        }
    }
}
