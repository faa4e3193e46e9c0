//! The calls about sites.

use super::OperatorService;
use super::membership::MembershipHandler;
use conclave_core::access::roles::Action;
use conclave_core::machine::command::{ChangeSites, Command};
use conclave_core::machine::outcome::Refusal;
use conclave_core::membership::targets::CheckTargets;
use conclave_formats::{Reason, names};
use conclave_proto::rpc::{self, Change, Rpc};
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::health::offsite_alarms;
use conclave_service::request::call_context::CallContext;

impl OperatorService {
    pub(super) async fn set_site(
        &self,
        call: &CallContext,
        request: v1::SetSiteRequest,
    ) -> Result<v1::SitesAnswer, ApiError> {
        let change = ChangeSites::Site(request.node, site_name(&request.site)?);
        self.change_sites::<rpc::SetSite>(call, &request, change).await
    }

    pub(super) async fn prefer_site(
        &self,
        call: &CallContext,
        request: v1::PreferSiteRequest,
    ) -> Result<v1::SitesAnswer, ApiError> {
        let change = ChangeSites::Prefer(site_name(&request.site)?);
        self.change_sites::<rpc::PreferSite>(call, &request, change).await
    }

    pub(super) async fn record_site_drill(
        &self,
        call: &CallContext,
        request: v1::RecordSiteDrillRequest,
    ) -> Result<v1::SitesAnswer, ApiError> {
        let change = ChangeSites::Drilled(
            site_name(&request.site)?,
            Some(request.backup_log_index).filter(|it| *it > 0),
        );
        self.change_sites::<rpc::RecordSiteDrill>(call, &request, change).await
    }

    pub(super) async fn end_offsite_backups(
        &self,
        call: &CallContext,
        request: v1::EndOffsiteBackupsRequest,
    ) -> Result<v1::SitesAnswer, ApiError> {
        self.ctx.fresh(call).await?.judge(call, Action::ManageMembers)?;
        let reports = self.ctx.replica().report_all(None, call.deadline.remaining() / 2).await;

        let command = match offsite_alarms::uploaders(&reports).next() {
            None => Ok(Command::ChangeSites(ChangeSites::EndUploads)),
            Some((member, _)) => Err(ApiError::new(
                Reason::InvalidArgument,
                format!("node {} is still configured to upload off-site backups", member.node_id),
                "remove the section [offsite] from the configuration of every node, and reload those nodes first",
            )),
        };
        let done =
            self.members.change_members::<rpc::EndOffsiteBackups>(call, &request, command).await?;
        Ok(v1::SitesAnswer { log_index: done.index, replayed: done.replayed })
    }

    async fn change_sites<R: Rpc<Request: Change>>(
        &self,
        call: &CallContext,
        request: &R::Request,
        change: ChangeSites,
    ) -> Result<v1::SitesAnswer, ApiError> {
        self.ctx.fresh(call).await?.judge(call, Action::ManageMembers)?;
        let command = self.members.sites_command(change);
        let done = self.members.change_members::<R>(call, request, command).await?;
        Ok(v1::SitesAnswer { log_index: done.index, replayed: done.replayed })
    }
}

impl MembershipHandler {
    /// Returns the command for a change that fits the members.
    pub(super) fn sites_command(&self, change: ChangeSites) -> Result<Command, ApiError> {
        let actual = self.ctx.replica().members();
        change
            .check_targets(&actual, self.ctx.view.load().members())
            .map_err(Refusal::Precondition)?;
        Ok(Command::ChangeSites(change))
    }
}

fn site_name(text: &str) -> Result<Option<String>, ApiError> {
    let checked = (!text.is_empty()).then(|| names::site_name(text).map(|()| text.to_owned()));
    checked.transpose().map_err(|error| ApiError::field("site", error))
}
