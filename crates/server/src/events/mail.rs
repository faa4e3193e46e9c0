//! Sends notification emails over SMTP.

use conclave_formats::text::InputText;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use conclave_service::ports::MailNotification;
use lettre::Message;
use lettre::message::header::ContentType;
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::timeout;

use super::UNREACHABLE;
use crate::config::{SmtpConfig, SmtpTls};
use crate::outbound_client::{OutboundStream, connect, with_causes};

/// The timeout for connecting to the mail server, including its greeting, TLS and authentication.
const SMTP_SETUP_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum bytes read from a mail server, including certificates. The SMTP client has no line length limit.
const MAX_SMTP_READ_BYTES: usize = 256 << 10;

/// Sends one email through the configured mail server.
pub(super) async fn send(smtp: &SmtpConfig, mail: MailNotification) -> Result<(), String> {
    let wrong = |error: &dyn std::fmt::Display| error.to_string();
    let host = smtp.host.as_ref().ok_or("no mail server is configured on this node")?;
    let from = smtp.from.as_deref().unwrap_or_default();
    let message = Message::builder()
        .from(from.parse().map_err(|error| wrong(&error))?)
        .to(mail.to.parse().map_err(|error| wrong(&error))?)
        .message_id(Some(format!("<{}>", mail.id)))
        .subject(mail.subject)
        .header(ContentType::TEXT_PLAIN)
        .body(mail.text)
        .map_err(|error| wrong(&error))?;
    let unreachable = |error: String| {
        tracing::warn!(host, port = smtp.port, error, "cannot reach the mail server");
        format!("mail server: {UNREACHABLE}")
    };
    let refused = |error: lettre::transport::smtp::Error| match error.status() {
        Some(_) => format!("the mail server returned an error: {}", with_causes(&error)),
        // The server offers no TLS, or no authentication mechanism that this node supports.
        None if error.is_client() => format!("mail server: {}", with_causes(&error)),
        None => unreachable(with_causes(&error)),
    };
    let greeted = async {
        let address = format!("{host}:{}", smtp.port);
        let stream = connect(&address, smtp.tls == SmtpTls::Tls).await;
        let stream = stream.map_err(|error| unreachable(with_causes(&error)))?;
        let (stream, hello) = (
            Box::new(ReadLimitedStream { stream, left: MAX_SMTP_READ_BYTES }),
            ClientId::default(),
        );
        let server = AsyncSmtpConnection::connect_with_transport(stream, &hello).await;
        let mut server = server.map_err(refused)?;
        if smtp.tls == SmtpTls::Starttls {
            let tls = TlsParameters::new(host.clone()).map_err(refused)?;
            server.starttls(tls, &hello).await.map_err(refused)?;
        }
        if let (Some(user), Some(file)) = (&smtp.user, &smtp.password_file) {
            // Read the password for each email, because it may have been rotated.
            let unusable =
                |error: &dyn std::fmt::Display| format!("notice.smtp.password_file: {error}");
            let password = InputText::read(file).map_err(|error| unusable(&error))?;
            let password = password.password().map_err(|error| unusable(&error))?;
            let credentials = Credentials::new(user.clone(), password.to_string());
            let ways = [Mechanism::Plain, Mechanism::Login];
            server.auth(&ways, &credentials).await.map_err(refused)?;
        }
        Ok::<_, String>(server)
    };
    let greeted = timeout(SMTP_SETUP_TIMEOUT, greeted).await;
    let mut server = greeted.map_err(|error| unreachable(with_causes(&error)))??;
    server.send(message.envelope(), &message.formatted()).await.map_err(refused)?;
    // The server has accepted the email, so a failed `QUIT` does not matter.
    let _ = server.quit().await;
    Ok(())
}

/// A stream that fails once more than a fixed number of bytes has been read from it.
#[derive(Debug)]
struct ReadLimitedStream {
    stream: Box<dyn OutboundStream>,
    left: usize,
}

impl AsyncTokioStream for ReadLimitedStream {
    fn peer_addr(&self) -> io::Result<SocketAddr> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl AsyncRead for ReadLimitedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, into))?;
        let read = into.filled().len() - before;
        self.left = self
            .left
            .checked_sub(read)
            .ok_or_else(|| io::Error::other("the server's response is too large"))?;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ReadLimitedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    /// A server that never finishes its first line must not exhaust the node's memory.
    #[tokio::test]
    async fn a_mail_server_that_says_too_much_is_left() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let talk = tokio::spawn(async move {
            let (mut client, _) = listener.accept().await.unwrap();
            let mut said = 0;
            while client.write_all(&[b'2'; 4096]).await.is_ok() {
                said += 4096;
            }
            said
        });
        let smtp = SmtpConfig {
            host: Some("127.0.0.1".to_owned()),
            port,
            tls: SmtpTls::None,
            from: Some("keys@example.com".to_owned()),
            ..toml::from_str("").unwrap()
        };
        let (to, subject) = ("ann@example.com".to_owned(), "subject".to_owned());
        let mail = MailNotification { to, subject, text: "text".to_owned(), id: "1@x".to_owned() };
        let sent = send(&smtp, mail).await;
        assert_eq!(sent, Err("mail server: the connection failed".to_owned()));
        let said = talk.await.unwrap();
        assert!(said < 64 << 20, "{said} bytes");
    }
}
