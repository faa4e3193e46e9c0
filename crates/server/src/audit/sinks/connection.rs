//! Transports for audit sinks: files, syslog and HTTP(S).

use conclave_formats::text::InputText;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use conclave_core::ports::platform::Clock;
use conclave_storage::append_durably;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Request};
use http_body_util::Full;
use hyper::body::Bytes;
use jiff::Timestamp;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixDatagram;
use tokio::time::timeout;

use crate::config::{AuditSinkAddress, AuditSinkConfig};
use crate::outbound_client::{HttpsClient, OutboundStream, connect, https, with_causes};
use crate::process::clock_and_entropy::SystemClock;

/// Facility "log audit", severity "informational" (RFC 5424).
const PRIORITY: u32 = 13 * 8 + 6;

/// A connection to an audit sink, opened lazily on the first send.
pub(super) struct AuditSinkConnection {
    address: AuditSinkAddress,
    token_file: Option<PathBuf>,
    stream: Option<Box<dyn OutboundStream>>,
    client: Option<HttpsClient<Full<Bytes>>>,
}

impl AuditSinkConnection {
    pub(super) fn new(sink: &AuditSinkConfig) -> Self {
        let (address, token_file) = (sink.to.clone(), sink.token_file.clone());
        Self { address, token_file, stream: None, client: None }
    }

    /// Drops the connection, so that the next send reconnects.
    pub(super) fn close(&mut self) {
        (self.stream, self.client) = (None, None);
    }

    /// Sends lines to the sink. After an error, some of them may have been delivered.
    pub(super) async fn send(&mut self, lines: &[String]) -> Result<(), String> {
        match self.address.clone() {
            AuditSinkAddress::File(path) => append_durably(&path, text(lines).as_bytes())
                .map_err(|error| format!("{}: {error}", path.display())),
            AuditSinkAddress::Unix(path) => datagrams(&path, lines)
                .await
                .map_err(|error| format!("{}: {error}", path.display())),
            AuditSinkAddress::Tcp(address) => self.stream(&address, false, lines).await,
            AuditSinkAddress::Tls(address) => self.stream(&address, true, lines).await,
            AuditSinkAddress::Web(url) => self.post(&url, lines).await,
        }
    }

    /// Sends lines as RFC 5424 syslog messages over TCP or TLS, with octet-counting framing (RFC 6587).
    async fn stream(
        &mut self,
        address: &str,
        is_tls: bool,
        lines: &[String],
    ) -> Result<(), String> {
        if let Some(stream) = &mut self.stream
            && timeout(Duration::ZERO, stream.read(&mut [0])).await.is_ok()
        {
            // A syslog server never sends data, so a readable stream means that it has disconnected.
            self.stream = None;
        }
        let stream = match &mut self.stream {
            Some(stream) => stream,
            none => none.insert(connect(address, is_tls).await.map_err(|e| with_causes(&e))?),
        };
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let now = i64::try_from(SystemClock.wall_ms()).unwrap_or_default();
        let now = Timestamp::from_millisecond(now).unwrap_or_default();
        let process = std::process::id();
        let mut bytes = Vec::new();
        for line in lines {
            let message = format!("<{PRIORITY}>1 {now} {host} conclave {process} audit - {line}");
            bytes.extend_from_slice(format!("{} {message}", message.len()).as_bytes());
        }
        let sent = async {
            stream.write_all(&bytes).await?;
            stream.flush().await
        };
        sent.await.map_err(|error| error.to_string())
    }

    async fn post(&mut self, url: &str, lines: &[String]) -> Result<(), String> {
        let client = match &mut self.client {
            Some(client) => client,
            none => none.insert(https().await?),
        };
        let request = Request::post(url).header(CONTENT_TYPE, "application/x-ndjson");
        let mut request = request
            .body(Full::from(text(lines).into_bytes()))
            .map_err(|error| error.to_string())?;
        if let Some(file) = &self.token_file {
            // Read the token for each request, because it may have been rotated.
            let unusable =
                |error: &dyn std::fmt::Display| format!("the sink's token_file: {error}");
            let token = InputText::read(file).map_err(|error| unusable(&error))?;
            let token = token.password().map_err(|error| unusable(&error))?;
            let token = HeaderValue::try_from(format!("Bearer {}", *token));
            let mut token = token.map_err(|_| unusable(&"the token has an invalid character"))?;
            token.set_sensitive(true);
            request.headers_mut().insert(AUTHORIZATION, token);
        }
        let answer = client.request(request).await.map_err(|error| with_causes(&error))?;
        let status = answer.status();
        status
            .is_success()
            .then_some(())
            .ok_or_else(|| format!("the server returned HTTP {status}"))
    }
}

fn text(lines: &[String]) -> String {
    let mut text = lines.join("\n");
    text.push('\n');
    text
}

/// Sends each line as a datagram to the local syslog daemon's Unix socket.
async fn datagrams(path: &Path, lines: &[String]) -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    socket.connect(path)?;
    for line in lines {
        let message = format!("<{PRIORITY}>conclave[{}]: {line}", std::process::id());
        socket.send(message.as_bytes()).await?;
    }
    Ok(())
}
