use super::*;
use conclave_proto::peer::Frame;
use conclave_proto::peer::peer_server::{Peer, PeerServer};
use futures::StreamExt;
use futures::stream::BoxStream;
use hyper_util::rt::TokioIo;
use std::io;
use tonic::transport::Endpoint;
use tonic::{Request, Response, Status, Streaming};
use tower::service_fn;

const PATIENCE: Duration = Duration::from_secs(5);

/// A test peer that responds to requests in pairs, in reverse order, and closes the stream on an empty request.
struct ReverseOrderPeer;

#[tonic::async_trait]
impl Peer for ReverseOrderPeer {
    type ExchangeStream = BoxStream<'static, Result<Letter, Status>>;
    type AppendStream = BoxStream<'static, Result<Frame, Status>>;

    async fn exchange(
        &self,
        call: Request<Streaming<Letter>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let pairs = call.into_inner().map(Result::unwrap).chunks(2);
        let answers = pairs.flat_map(|pair| {
            let letters = pair.into_iter().rev();
            let answers = letters.map(|letter| match letter.body.is_empty() {
                true => Err(Status::aborted("an empty question")),
                false => Ok(letter),
            });
            futures::stream::iter(answers.collect::<Vec<_>>())
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn call(&self, _: Request<Frame>) -> Result<Response<Frame>, Status> {
        Err(Status::unimplemented("not asked"))
    }

    async fn append(
        &self,
        _: Request<Streaming<Frame>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        Err(Status::unimplemented("not asked"))
    }

    async fn snapshot(&self, _: Request<Streaming<Frame>>) -> Result<Response<Frame>, Status> {
        Err(Status::unimplemented("not asked"))
    }
}

/// Opens an in-memory multiplexed stream to [`ReverseOrderPeer`].
fn multiplexed() -> MultiplexedStream {
    let connector = service_fn(|_: http::Uri| async {
        let (ours, theirs) = tokio::io::duplex(64 * 1024);
        let incoming = futures::stream::iter([Ok::<_, io::Error>(theirs)]);
        let incoming = incoming.chain(futures::stream::pending());
        let server =
            tonic::transport::Server::builder().add_service(PeerServer::new(ReverseOrderPeer));
        tokio::spawn(server.serve_with_incoming(incoming));
        Ok::<_, io::Error>(TokioIo::new(ours))
    });
    open(Endpoint::from_static("http://memory").connect_with_connector_lazy(connector))
}

fn open(channel: Channel) -> MultiplexedStream {
    MultiplexedStream::open(PeerClient::new(channel), Request::new)
}

#[tokio::test]
async fn responses_match_their_requests_in_any_order() {
    let multiplexed = multiplexed();
    let ask = |body: &[u8]| multiplexed.ask(body.to_vec()).unwrap().answer(PATIENCE);
    for _ in 0..10 {
        let answers = tokio::join!(ask(b"first"), ask(b"second"));
        assert_eq!(answers, (Ok(b"first".to_vec()), Ok(b"second".to_vec())));
    }
    assert!(multiplexed.asked.lock().waiting.is_empty());
}

#[tokio::test]
async fn a_closed_stream_fails_pending_requests_and_needs_a_new_lane() {
    let multiplexed = multiplexed();
    let ask = |body: &[u8]| multiplexed.ask(body.to_vec()).unwrap().answer(PATIENCE);
    let (ended, waiting) = tokio::join!(ask(b""), ask(b""));
    assert!(matches!(ended, Err(TransportError::Lost(_))), "{ended:?}");
    assert!(matches!(waiting, Err(TransportError::Lost(_))), "{waiting:?}");
    assert!(multiplexed.ask(b"more".to_vec()).is_none());
}

/// A request reported as not sent must never be sent later: the proposal may be retried on another member.
#[tokio::test(start_paused = true)]
async fn a_request_that_waits_for_the_stream_can_be_cancelled() {
    let never = service_fn(|_: http::Uri| {
        std::future::pending::<Result<TokioIo<tokio::io::DuplexStream>, io::Error>>()
    });
    let multiplexed =
        open(Endpoint::from_static("http://nowhere").connect_with_connector_lazy(never));
    let answer = multiplexed.ask(b"question".to_vec()).unwrap().answer(PATIENCE).await;
    assert!(matches!(answer, Err(TransportError::NotSent(_))), "{answer:?}");
    assert!(multiplexed.asked.lock().waiting.is_empty());
    // The stream must not carry the withdrawn request even if it opens later.
    let (letters, outgoing) = mpsc::unbounded_channel();
    let mut wanted = OutgoingFrames { letters: outgoing, asked: multiplexed.asked.clone() };
    letters.send(Letter { number: 1, body: Vec::new() }).unwrap();
    drop(letters);
    assert_eq!(wanted.next().await, None);
}
