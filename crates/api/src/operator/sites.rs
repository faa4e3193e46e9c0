//! The calls about sites, and the checks that sites add to membership changes.

use super::OperatorService;
use super::membership::MembershipHandler;
use conclave_core::access::roles::Action;
use conclave_core::machine::command::{ChangeSites, Command, InviteMember, MemberChange};
use conclave_core::membership::Member;
use conclave_core::membership::sites::SiteLoss;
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
        let (node, site) = (request.node, site_name(&request.site)?);
        self.change_sites::<rpc::SetSite>(call, &request, |members| {
            let is_known = members.iter().any(|it| it.node_id == node)
                || self.ctx.view.load().members().expects(node);
            is_known
                .then_some(ChangeSites::Site(node, site))
                .ok_or_else(|| not_found(format!("node {node} is not a member of the cluster")))
        })
        .await
    }

    pub(super) async fn prefer_site(
        &self,
        call: &CallContext,
        request: v1::PreferSiteRequest,
    ) -> Result<v1::SitesAnswer, ApiError> {
        let site = site_name(&request.site)?;
        self.change_sites::<rpc::PreferSite>(call, &request, |members| {
            let view = self.ctx.view.load();
            let layout = view.members().layout();
            let can_lead = |it: &Member| {
                layout.site_of(it.node_id) == site.as_deref() && !layout.is_witness(it.node_id)
            };
            match &site {
                Some(site) if !members.iter().any(can_lead) => {
                    Err(not_found(format!("the site {site} has no member, or only witnesses")))
                }
                _ => Ok(ChangeSites::Prefer(site)),
            }
        })
        .await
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
        self.change_sites::<rpc::RecordSiteDrill>(call, &request, |_| Ok(change)).await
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
                "remove the section [offsite] from the configuration of every node, and restart those nodes first",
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
        change: impl FnOnce(&[Member]) -> Result<ChangeSites, ApiError>,
    ) -> Result<v1::SitesAnswer, ApiError> {
        self.ctx.fresh(call).await?.judge(call, Action::ManageMembers)?;
        let command = change(&self.ctx.replica().members()).map(Command::ChangeSites);
        let done = self.members.change_members::<R>(call, request, command).await?;
        Ok(v1::SitesAnswer { log_index: done.index, replayed: done.replayed })
    }
}

impl MembershipHandler {
    /// Refuses a node that may have held the wrapping keys, or may be about to get them.
    pub(super) fn witness_invitation(&self, invitation: InviteMember) -> Result<Command, ApiError> {
        let (node, view) = (invitation.node_id, self.ctx.view.load());
        if !self.ctx.is_witness(node)
            && self
                .ctx
                .replica()
                .members()
                .iter()
                .chain(&view.members().coming)
                .any(|it| it.node_id == node)
        {
            return Err(ApiError::new(
                Reason::AlreadyExists,
                format!("node {node} is a member that can hold keys"),
                "give the witness a new node ID",
            ));
        }
        Ok(Command::ChangeSites(ChangeSites::InviteWitness(invitation)))
    }

    /// Refuses a change after which the loss of a site would do more harm. Pending changes count as done, and
    /// the promotions of the members in `together` count as part of this change.
    pub(super) fn check_sites(
        &self,
        member: &Member,
        to: MemberChange,
        together: &[&Member],
        force: bool,
    ) -> Result<(), ApiError> {
        let (view, mut before) = (self.ctx.view.load(), self.ctx.replica().members());
        let (desired, node) = (view.members(), member.node_id);
        desired
            .coming
            .iter()
            .filter(|it| it.voter)
            .for_each(|it| apply(&mut before, it, MemberChange::Voter));
        desired.pending_demotions().for_each(|it| apply(&mut before, it, MemberChange::Learner));
        desired.leaving.iter().for_each(|it| apply(&mut before, it, MemberChange::Removed));
        let mut after = before.clone();
        apply(&mut after, member, to);
        for promoted in together {
            apply(&mut before, promoted, MemberChange::Learner);
            apply(&mut after, promoted, MemberChange::Voter);
        }

        let layout = desired.layout();
        if to == MemberChange::Leader && layout.is_witness(node) {
            return Err(ApiError::field("node", format!("node {node} is a witness"))
                .with_next("name a node that holds keys"));
        }
        let holds_keys = |members: &[Member]| {
            members.iter().any(|it| it.voter && !layout.is_witness(it.node_id))
        };
        if holds_keys(&before) && !holds_keys(&after) && !layout.witnesses.is_empty() {
            return Err(ApiError::field(
                "node",
                format!("without node {node}, only witnesses would vote"),
            )
            .with_next("promote another node first: `ChangeMember`"));
        }
        let Some((site, loss)) = layout.worsened(&before, &after).filter(|_| !force) else {
            return Ok(());
        };
        let harm = if loss == SiteLoss::LosesData {
            "lose data"
        } else {
            "stop the service until a promotion"
        };
        let next = match layout.site_of(node) {
            None => "give the node a site first: `SetSite`",
            Some(_) => "pass --force if this is intended, or is one step towards a better layout",
        };
        Err(ApiError::field(
            "node",
            format!("after this change, losing the site {site} would {harm}"),
        )
        .with_next(next))
    }
}

fn apply(members: &mut Vec<Member>, changed: &Member, to: MemberChange) {
    match to {
        MemberChange::Removed => members.retain(|it| it.node_id != changed.node_id),
        MemberChange::Leader => {}
        _ => members
            .iter_mut()
            .filter(|it| it.member == changed.member)
            .for_each(|it| it.voter = to == MemberChange::Voter),
    }
}

fn site_name(text: &str) -> Result<Option<String>, ApiError> {
    let checked = (!text.is_empty()).then(|| names::site_name(text).map(|()| text.to_owned()));
    checked.transpose().map_err(|error| ApiError::field("site", error))
}

fn not_found(message: String) -> ApiError {
    ApiError::new(Reason::NotFound, message, "list the members and their sites: `Status`")
}
