//! Unary peer RPCs on the simulated network: a request and its response, as two independent messages.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use conclave_core::codec;
use conclave_raft::transport::{NotAdmitted, TransportError};
use conclave_raft::wire::{Answer, Header, Proposed, Request};
use futures::future::join;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::fate::Fate;
use super::route::{Endpoint, Route, too_long};
use super::state::Posted;

type Answered = Result<Answer, NotAdmitted>;
type Reply = oneshot::Sender<Result<Answer, TransportError>>;

/// Sends a request and awaits the response. Hangs if a message is lost, so the caller must apply a timeout.
pub(super) async fn ask(route: Route, request: Request) -> Result<Answer, TransportError> {
    let noted = noted_of_request(&request);
    let length = match &request {
        Request::Seal(message) => message.len(),
        _ => noted.len(),
    };
    if let Some(error) = too_long(length) {
        return Err(TransportError::Lost(error));
    }
    if let Request::Append(append) = &request
        && append.vote.committed
    {
        let leader = &append.vote.leader_id;
        route.net.saw_leadership(Some((leader.term, leader.voted_for)));
    }
    let posted = route.net.post(route.from.node, route.to.node, &noted);
    if let Fate::Refused { after } = posted.fate {
        route.net.refused(route.from.node, route.to.node);
        sleep(after).await;
        return Err(TransportError::NotSent("no connection could be made".to_owned()));
    }
    let (reply, answered) = oneshot::channel();
    // Use a separate task, because the callee keeps processing a request after its caller has given up.
    tokio::spawn(carry(route, request, posted, reply));
    match answered.await {
        Ok(answer) => answer,
        Err(_) => pending().await,
    }
}

/// Delivers the request and its response, and possibly a duplicate of the request.
async fn carry(route: Route, request: Request, there: Posted, reply: Reply) {
    let Route { net, from, to, header } = &route;
    if !net.arrives(from, to, &there).await {
        return;
    }
    let again = there.again.map(|after| (after, request.clone()));
    let Some(answered) = handle(to, header.clone(), request).await else { return };
    let again = again.filter(|_| may_be_repeated(&answered));
    let back = net.post(to.node, from.node, &noted_of_answer(&answered));
    join(bring_back(&route, back, answered, reply), bring_again(&route, again)).await;
}

/// Runs the callee's handler. Returns `None` if the callee stops before it responds.
async fn handle(to: &Arc<Endpoint>, from: Header, request: Request) -> Option<Answered> {
    tokio::select! {
        biased;
        () = to.alive.ended() => None,
        answered = to.side.call(from, request) => Some(answered),
    }
}

async fn bring_back(route: &Route, back: Posted, answered: Answered, reply: Reply) {
    if route.net.arrives(&route.to, &route.from, &back).await {
        let answer =
            answered.map_err(|why| TransportError::Lost(format!("FailedPrecondition: {why}")));
        // The caller may have given up.
        let _ = reply.send(answer);
    }
}

/// Delivers the duplicate request, if any. Its response is discarded, because no caller waits for it.
async fn bring_again(route: &Route, again: Option<(Duration, Request)>) {
    let Some((after, request)) = again else { return };
    sleep(after).await;
    if route.to.alive.is() {
        route.net.duplicated(route.from.node, route.to.node);
        let _ = handle(&route.to, route.header.clone(), request).await;
    }
}

/// Whether the request may be duplicated after this response. A response that means "no effect" must stay true, because
/// the caller reports it to its client as final. Real connections never deliver a request twice, so they cannot break
/// this either.
fn may_be_repeated(answered: &Answered) -> bool {
    !matches!(answered, Err(_) | Ok(Answer::NotNow(_) | Answer::Proposed(Proposed::NotEntered)))
}

/// Returns the bytes that the trace records for a request. Seal messages contribute only their length, because their
/// ciphertexts and ephemeral keys come from the crypto library's RNG, which cannot be seeded.
fn noted_of_request(request: &Request) -> Vec<u8> {
    match request {
        Request::Seal(message) => codec::encode(&(message.len() as u64)),
        _ => codec::encode(request),
    }
}

/// Returns the bytes that the trace records for a response.
fn noted_of_answer(answered: &Answered) -> Vec<u8> {
    match answered {
        Ok(Answer::Seal(message)) => codec::encode(&(message.len() as u64)),
        Ok(answer) => codec::encode(answer),
        Err(NotAdmitted(why)) => why.as_bytes().to_vec(),
    }
}
