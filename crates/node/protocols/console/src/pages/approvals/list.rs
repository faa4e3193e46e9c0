//! Lists of approval requests, newest first.

use crate::display::query_string;
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::approvals::ApprovalState;
use conclave_proto::{rpc, v1};

/// Number of approval requests per page.
const PAGE: usize = 100;
/// The tabs: the parameter `state` and the label.
const TABS: [(&str, &str); 3] = [("", "For you"), ("open", "Open"), ("any", "All")];

#[derive(Template)]
#[template(path = "approvals.html")]
struct ApprovalListPage<'a> {
    frame: PageLayout,
    visit: &'a ConsoleRequest,
    instances: Vec<&'a str>,
    list: RequestList,
}

/// One page of requests.
#[derive(Default)]
pub(in crate::pages) struct RequestList {
    pub(in crate::pages) requests: Vec<v1::Approval>,
    /// The requests that wait for the user, but on which the session's credential cannot decide.
    pub(in crate::pages) out_of_reach: Vec<v1::Approval>,
    /// The cursor of the next page.
    pub(in crate::pages) next: Option<String>,
}

impl RequestList {
    pub(in crate::pages) async fn waiting_for_user(
        visit: &ConsoleRequest,
        limit: usize,
    ) -> Result<Self, ConsoleError> {
        let filter = v1::ListApprovalsRequest { waits_for_caller: true, ..Default::default() };
        Self::read(visit, filter, limit).await
    }

    pub(in crate::pages) async fn read(
        visit: &ConsoleRequest,
        filter: v1::ListApprovalsRequest,
        limit: usize,
    ) -> Result<Self, ConsoleError> {
        let is_work_list = filter.waits_for_caller;
        // One more than is shown tells whether there are more.
        let request =
            v1::ListApprovalsRequest { newest_first: true, limit: limit as u32 + 1, ..filter };
        let v1::ListApprovalsAnswer { mut approvals, next_cursor } =
            visit.call::<rpc::ListApprovals>(request).await?;

        approvals.truncate(limit);
        let next = approvals.last().filter(|_| !next_cursor.is_empty()).map(|last| last.id.clone());
        let (out_of_reach, requests) =
            approvals.into_iter().partition(|it| is_work_list && !it.credential_problem.is_empty());
        Ok(Self { requests, out_of_reach, next })
    }

    fn len(&self) -> u64 {
        (self.requests.len() + self.out_of_reach.len()) as u64
    }
}

/// Returns the number of approvals that count. The requester counts as one, unless signatures are required.
pub(in crate::pages) fn agreed(request: &v1::Approval) -> u32 {
    request.needed.saturating_sub(request.missing.unwrap_or_default())
}

impl ApprovalListPage<'_> {
    fn tab_url(&self, state: &str) -> String {
        let kept = ["requester", "instance", "key"].map(|name| (name, self.visit.query(name)));
        match query_string(&[&[("state", state)], &kept[..]].concat()).as_str() {
            "" => format!("{ROOT}/approvals"),
            query => format!("{ROOT}/approvals?{query}"),
        }
    }

    fn next_url(&self) -> Option<String> {
        self.list.next.as_ref().map(|after| self.visit.url_with(&[("after", after)]))
    }
}

pub(in crate::pages) async fn show(visit: &ConsoleRequest) -> PageResult {
    let given = |name| visit.query(name).trim().to_owned();
    let state = given("state");
    if !["", "any"].iter().chain(&ApprovalState::NAMES).any(|known| *known == state) {
        let states = ApprovalState::NAMES.join(", ");
        return Err(PageError::field(&format!("state: use {states} or any.")).into());
    }

    let filter = v1::ListApprovalsRequest {
        waits_for_caller: state.is_empty(),
        state: if state == "any" { String::new() } else { state },
        requested_by: given("requester"),
        instance: given("instance"),
        key_id: given("key"),
        cursor: given("after"),
        ..Default::default()
    };
    let viewer = Viewer::of(visit).await?;
    let mut frame = PageLayout::new(visit, &viewer, "/approvals");
    let list = match RequestList::read(visit, filter, PAGE).await {
        // The user corrects a mistyped filter on this page.
        Err(ConsoleError::Refused(refused)) => {
            frame.refused = Some(refused);
            RequestList::default()
        }
        list => list?,
    };

    Ok(ConsoleResponse::page(&ApprovalListPage {
        frame,
        visit,
        instances: viewer.instances().collect(),
        list,
    }))
}
