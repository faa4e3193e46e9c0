//! Serves one client connection: the TLS handshake, the client's identity and its requests.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use axum::Router;
use axum::body::Body;
use conclave_formats::limits::MAX_MESSAGE;
use conclave_front::{RequestMemory, is_grpc_request};
use conclave_proto::{BufferedBody, BufferingUnit};
use conclave_service::access::client_identity::{
    CertificateIdentity, ConnectionAuthState, PeerIdentity,
};
use futures::future::Either;
use http::Request;
use hyper::body::{Bytes, Frame, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tonic::Status;
use tower::Service as _;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::connection_slots::{ConnectionSlot, UnauthenticatedMemGuard};
use super::drain::DrainReceiver;
use super::proxy_protocol;
use crate::limits::{
    CLOSE_DELAY_AFTER_SHARE, FIRST_REQUEST_TIMEOUT, HEADER_FIELD_BYTES, HTTP1_BUFFER,
    KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, MAX_CONCURRENT_STREAMS, MAX_HEADER_BYTES,
    MESSAGE_RECEIVE_TIMEOUT, TLS_HANDSHAKE_TIMEOUT, WINDOW_BYTES,
};
use crate::tls::{san, sha256};

/// An accepted connection that is being passed to a worker.
pub struct AcceptedConnection {
    /// The socket, not registered with any runtime.
    pub stream: std::net::TcpStream,
    /// The client's address.
    pub source: std::net::SocketAddr,
    /// Whether `source` is a trusted proxy, which may name its client in a PROXY protocol header.
    pub is_proxy: bool,
    /// The connection's slot in the node's connection limit.
    pub place: ConnectionSlot,
}

/// The TLS acceptor, router and HTTP settings with which a worker serves its connections.
pub struct ConnectionHandler {
    acceptor: TlsAcceptor,
    router: Router,
    http: Builder<TokioExecutor>,
}

impl ConnectionHandler {
    /// Serves `router` over TLS, HTTP/2 or HTTP/1.1 as the client chooses.
    pub fn new(tls: Arc<ServerConfig>, router: Router) -> Self {
        Self { acceptor: TlsAcceptor::from(tls), router, http: http() }
    }

    /// Serves one connection until it closes or is evicted to make room for another.
    pub async fn serve(self: Arc<Self>, accepted: AcceptedConnection, drain: DrainReceiver) {
        let AcceptedConnection { stream, source, is_proxy, place } = accepted;
        let place = Arc::new(place);
        tokio::select! {
            () = self.serve_in(&place, stream, source, is_proxy, drain) => {}
            () = place.displaced() => tracing::debug!(%source, "connection evicted: the connection limit was reached"),
        }
    }

    /// Runs the TLS handshake and serves requests. On a drain signal, only in-flight requests are completed.
    async fn serve_in(
        &self,
        place: &Arc<ConnectionSlot>,
        stream: std::net::TcpStream,
        source: std::net::SocketAddr,
        is_proxy: bool,
        mut drain: DrainReceiver,
    ) {
        // A handshake carries no client data, so sealing the node does not abort it. Otherwise a custodian who connects
        // at that moment to unseal would be disconnected.
        let shaken = tokio::select! {
            shaken = self.handshake(stream, source.ip(), is_proxy, place) => shaken,
            () = drain.stop() => return,
        };
        match shaken {
            Ok((tls, client)) => {
                drain.begin();
                place.established();
                let identity = identity(&tls, client.unwrap_or(source), place.standing().clone());
                self.calls(tls, identity, place, drain).await;
            }
            Err(error) => tracing::debug!(%source, %error, "the TLS handshake failed"),
        }
    }

    /// Also returns the client's address, if a proxy named it.
    async fn handshake(
        &self,
        stream: std::net::TcpStream,
        source: std::net::IpAddr,
        is_proxy: bool,
        place: &ConnectionSlot,
    ) -> std::io::Result<(TlsStream<TcpStream>, Option<std::net::SocketAddr>)> {
        let mut stream = TcpStream::from_std(stream)?;
        let handshake = async {
            let client = proxy_protocol::client_address(&mut stream, source, is_proxy).await?;
            if let Some(client) = client {
                place.comes_from(client.ip());
            }
            Ok((self.acceptor.accept(stream).await?, client))
        };
        tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, handshake).await.unwrap_or_else(|elapsed| {
            Err(std::io::Error::new(std::io::ErrorKind::TimedOut, elapsed))
        })
    }

    async fn calls(
        &self,
        tls: TlsStream<TcpStream>,
        identity: PeerIdentity,
        place: &Arc<ConnectionSlot>,
        mut drain: DrainReceiver,
    ) {
        let asked = Arc::new(AtomicBool::new(false));
        let (router, called) = (self.router.clone(), asked.clone());
        let service = service_fn(move |request: Request<Incoming>| {
            called.store(true, Ordering::Relaxed);
            let call = match place.call(|| header_memory(&request)) {
                Ok(call) => call,
                // Drop the request now, before the next one is decoded.
                Err(refused) => return Either::Left(std::future::ready(Ok(refused.into_http()))),
            };
            // Only gRPC reflection responds before the request stream ends, and only to authenticated clients.
            let unit = match request.uri().path().starts_with("/grpc.reflection.") {
                _ if !is_grpc_request(request.headers()) => BufferingUnit::Body,
                true => BufferingUnit::Message,
                false => BufferingUnit::Request,
            };
            let unauthenticated = call.clone();
            let mut request = request.map(|body| MeteredBody {
                body: BufferedBody::new(
                    body,
                    unit,
                    place.clone(),
                    MAX_MESSAGE,
                    MESSAGE_RECEIVE_TIMEOUT,
                ),
                unauthenticated,
            });
            request.extensions_mut().insert(identity.clone());
            if let Some(call) = call.clone() {
                request
                    .extensions_mut()
                    .insert(RequestMemory(Arc::new(move |bytes| call.pay(bytes))));
            }
            let answer = router.clone().call(request);
            Either::Right(async move {
                match call {
                    None => answer.await,
                    Some(call) => {
                        Ok(answer.await?.map(|body| Body::new(ReservationHoldingBody(body, call))))
                    }
                }
            })
        });
        let mut connection = std::pin::pin!(self.http.serve_connection(TokioIo::new(tls), service));
        let mut silence = std::pin::pin!(tokio::time::sleep(FIRST_REQUEST_TIMEOUT));
        let (mut watching, mut ending, mut holds_shares) = (true, false, false);
        loop {
            tokio::select! {
                ended = connection.as_mut() => {
                    if let Err(error) = ended {
                        tracing::debug!(error, "connection closed with an error");
                    }
                    return;
                }
                () = drain.end(), if !ending => {
                    connection.as_mut().graceful_shutdown();
                    ending = true;
                }
                () = place.standing().has_carried_shares() => {
                    silence.as_mut().reset(tokio::time::Instant::now() + CLOSE_DELAY_AFTER_SHARE);
                    (watching, holds_shares) = (true, true);
                }
                () = silence.as_mut(), if watching => {
                    watching = false;
                    if (holds_shares || !asked.load(Ordering::Relaxed)) && !ending {
                        connection.as_mut().graceful_shutdown();
                        ending = true;
                    }
                }
            }
        }
    }
}

/// Estimates the memory that a request's headers take, with the copies that authentication makes of a token.
fn header_memory(request: &Request<Incoming>) -> usize {
    let fields = request.headers().iter().map(|(name, value)| name.as_str().len() + value.len());
    let path = request.uri().path_and_query().map_or(0, |path| path.as_str().len());
    fields.chain([path]).map(|bytes| HEADER_FIELD_BYTES + 3 * bytes).sum()
}

fn http() -> Builder<TokioExecutor> {
    let mut http = Builder::new(TokioExecutor::new());
    http.http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .max_concurrent_streams(MAX_CONCURRENT_STREAMS)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_header_list_size(MAX_HEADER_BYTES);
    http.http1()
        // MongoDB's KMS client recognizes `Content-Length` only in this spelling.
        .title_case_headers(true)
        .timer(TokioTimer::new())
        .header_read_timeout(FIRST_REQUEST_TIMEOUT)
        .max_buf_size(HTTP1_BUFFER);
    http
}

/// A request body whose bytes count against the memory limits if the client is unauthenticated.
struct MeteredBody<B> {
    body: B,
    unauthenticated: Option<Arc<UnauthenticatedMemGuard>>,
}

impl<B> hyper::body::Body for MeteredBody<B>
where
    B: hyper::body::Body<Data = Bytes, Error = Status> + Unpin,
{
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context)).transpose()?;
        let bytes = frame.as_ref().and_then(Frame::data_ref).map_or(0, Bytes::len);
        if let Some(unauthenticated) = self.unauthenticated.as_ref().filter(|_| bytes > 0) {
            unauthenticated.pay(bytes)?;
        }
        Poll::Ready(frame.map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

/// A response body that keeps an unauthenticated request's memory reservation until the body is sent.
struct ReservationHoldingBody(
    Body,
    #[expect(dead_code, reason = "dropped with the body")] Arc<UnauthenticatedMemGuard>,
);

impl hyper::body::Body for ReservationHoldingBody {
    type Data = <Body as hyper::body::Body>::Data;
    type Error = <Body as hyper::body::Body>::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        Pin::new(&mut self.0).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }
}

/// Extracts the client's certificate identity and address, once per connection.
fn identity(
    tls: &TlsStream<TcpStream>,
    source: std::net::SocketAddr,
    standing: Arc<ConnectionAuthState>,
) -> PeerIdentity {
    let (_, session) = tls.get_ref();
    let leaf = session.peer_certificates().and_then(<[_]>::first);
    PeerIdentity { certificate: leaf.map(certificate), source: Some(source), standing }
}

fn certificate(der: &CertificateDer<'_>) -> CertificateIdentity {
    let name = san::cert_name(der);
    if let Err(why) = &name {
        tracing::debug!(%why, "a client certificate does not name a principal, operator or node");
    }
    let key = X509Certificate::from_der(der).map(|(_, parsed)| sha256(parsed.public_key().raw));
    CertificateIdentity {
        name: name.ok(),
        sha256: sha256(der),
        key_sha256: key.unwrap_or_default(),
        over_ms: over_ms(der),
    }
}

/// Returns when a certificate expires, in Unix milliseconds: one second after `notAfter`, as in TLS validation.
fn over_ms(der: &[u8]) -> u64 {
    let last_s = X509Certificate::from_der(der)
        .map_or(0, |(_, certificate)| certificate.validity().not_after.timestamp());
    u64::try_from(last_s).unwrap_or(0).saturating_add(1).saturating_mul(1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_over_after_its_last_second() {
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(2040, 1, 1);
        let certificate = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
        assert_eq!(over_ms(certificate.der()), 2_208_988_801_000);
    }
}
