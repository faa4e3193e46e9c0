//! Multiplexes small requests to a peer over one gRPC stream. A separate call per request would cost several times as
//! much on both sides: headers, an HTTP/2 stream and trailers.

use super::connect::{failure, lost, not_sent};
use crate::transport::TransportError;
use conclave_proto::peer::{Letter, peer_client::PeerClient};
use futures::Stream;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tonic::transport::Channel;

type EncodedResponseResult = Result<Vec<u8>, TransportError>;

/// Handle to a multiplexed request stream to one peer. The stream may already have closed.
pub(super) struct MultiplexedStream {
    letters: mpsc::UnboundedSender<Letter>,
    asked: Arc<Mutex<PendingRequestTable>>,
}

/// The requests of a multiplexed stream that await a response, by request number.
#[derive(Default)]
pub(super) struct PendingRequestTable {
    last: u64,
    waiting: BTreeMap<u64, ResponseWaiter>,
    ended: bool,
}

struct ResponseWaiter {
    answered: oneshot::Sender<EncodedResponseResult>,
    /// Whether the request has been handed to the network.
    sent: bool,
}

/// Handle to a request that awaits its response. Dropping the handle abandons the request.
pub(super) struct InFlightRequest {
    number: u64,
    asked: Arc<Mutex<PendingRequestTable>>,
    answer: oneshot::Receiver<EncodedResponseResult>,
}

impl MultiplexedStream {
    /// Opens the stream in a background task on the current runtime. Requests made in the meantime are queued.
    pub(super) fn open(
        client: PeerClient<Channel>,
        request: impl FnOnce(OutgoingFrames) -> tonic::Request<OutgoingFrames>,
    ) -> Self {
        let (letters, outgoing) = mpsc::unbounded_channel();
        let asked = Arc::new(Mutex::new(PendingRequestTable::default()));
        let request = request(OutgoingFrames { letters: outgoing, asked: asked.clone() });
        tokio::spawn(carry(client, request, asked.clone()));
        Self { letters, asked }
    }

    /// Queues a request. Returns `None` if the stream has closed and a new one must be opened.
    pub(super) fn ask(&self, body: Vec<u8>) -> Option<InFlightRequest> {
        let (answered, answer) = oneshot::channel();
        let number = {
            let mut asked = self.asked.lock();
            if asked.ended {
                return None;
            }
            asked.last += 1;
            let number = asked.last;
            asked.waiting.insert(number, ResponseWaiter { answered, sent: false });
            number
        };
        let request = InFlightRequest { number, asked: self.asked.clone(), answer };
        self.letters.send(Letter { number, body }).is_ok().then_some(request)
    }
}

impl InFlightRequest {
    /// Waits up to `timeout` for the encoded response.
    pub(super) async fn answer(mut self, timeout: Duration) -> EncodedResponseResult {
        match tokio::time::timeout(timeout, &mut self.answer).await {
            Ok(Ok(answered)) => answered,
            Ok(Err(_)) => Err(lost("the stream has ended")),
            Err(_) => Err(self.given_up()),
        }
    }
}

impl InFlightRequest {
    /// Abandons the request after a timeout. If it is still queued, it is withdrawn and will never be sent.
    fn given_up(&self) -> TransportError {
        match self.asked.lock().waiting.remove(&self.number) {
            Some(ResponseWaiter { sent: false, .. }) => not_sent("timed out opening the stream"),
            _ => lost("timed out waiting for a response"),
        }
    }
}

impl Drop for InFlightRequest {
    fn drop(&mut self) {
        self.asked.lock().waiting.remove(&self.number);
    }
}

/// The stream of outgoing request frames. Skips requests that their callers have abandoned.
pub(super) struct OutgoingFrames {
    letters: mpsc::UnboundedReceiver<Letter>,
    asked: Arc<Mutex<PendingRequestTable>>,
}

impl Stream for OutgoingFrames {
    type Item = Letter;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Letter>> {
        loop {
            let Some(letter) = ready!(self.letters.poll_recv(context)) else {
                return Poll::Ready(None);
            };
            if let Some(waiter) = self.asked.lock().waiting.get_mut(&letter.number) {
                waiter.sent = true;
                return Poll::Ready(Some(letter));
            }
        }
    }
}

/// Dispatches responses to their callers, and fails all pending requests when the stream closes.
async fn carry(
    mut client: PeerClient<Channel>,
    request: tonic::Request<OutgoingFrames>,
    asked: Arc<Mutex<PendingRequestTable>>,
) {
    let ended = match client.exchange(request).await {
        // Only a failure to open the stream can prove that no request was sent.
        Err(status) => failure(status),
        Ok(opened) => {
            let mut answers = opened.into_inner();
            loop {
                match answers.message().await {
                    Ok(Some(Letter { number, body })) => {
                        if let Some(waiter) = asked.lock().waiting.remove(&number) {
                            // The caller may just have given up waiting.
                            let _ = waiter.answered.send(Ok(body));
                        }
                    }
                    Ok(None) => break lost("the stream has ended"),
                    Err(status) => break lost(&failure(status).to_string()),
                }
            }
        }
    };
    let mut asked = asked.lock();
    asked.ended = true;
    for waiter in std::mem::take(&mut asked.waiting).into_values() {
        let error = if waiter.sent { ended.clone() } else { not_sent("the stream has ended") };
        let _ = waiter.answered.send(Err(error));
    }
}

#[cfg(test)]
mod tests;
