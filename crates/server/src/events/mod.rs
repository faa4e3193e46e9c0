//! Delivers notifications: email through the configured mail server, and webhooks to allowlisted hosts.

use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::thread;
use std::time::Duration;

use conclave_core::ports::replica::BoxFuture;
use conclave_service::node::Services;
use conclave_service::ports::{
    MailNotification, NotificationTransport, NotificationTransportHandle, WebhookRequest,
};
use http::header::CONTENT_TYPE;
use http::{Request, Uri};
use http_body_util::Full;
use hyper::body::Bytes;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::rt::TokioExecutor;
use tokio::net::lookup_host;
use tokio::runtime::Builder;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;
use tower::Service;

use crate::config::{AllowedDestination, Config, SmtpConfig};
use crate::outbound_client::connector_builder;
use crate::outbound_client::with_causes;

mod mail;

/// The connect timeout for webhooks.
const WEBHOOK_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for resolving a webhook's host name during validation.
const DNS_LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of concurrent DNS lookups for API callers, since each lookup occupies a thread.
const MAX_CONCURRENT_LOOKUPS: usize = 4;
/// A deliberately vague error, so that subscribers cannot probe the network. The node's log has the details.
const UNREACHABLE: &str = "the connection failed";

/// Builds the notification transport from the node's configuration.
pub fn of(config: &Config) -> NotificationTransportHandle {
    let allowed = WebhookAllowlist(config.notice.allow.clone().into());
    let (smtp, lookups) = (config.notice.smtp.clone(), Semaphore::new(MAX_CONCURRENT_LOOKUPS));
    NotificationTransportHandle(Some(Arc::new(SmtpWebhookTransport { smtp, allowed, lookups })))
}

/// A handle to the thread that delivers notifications. Dropping the handle stops the thread.
pub struct NotifierThread {
    _running: oneshot::Sender<()>,
}

impl NotifierThread {
    /// Starts the notifier in its own thread, so that notifying many recipients does not delay requests or Raft.
    ///
    /// # Errors
    /// Fails if the thread or its runtime cannot be started.
    pub fn start(services: Services) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (running, stopped) = oneshot::channel();
        let work = async move {
            tokio::select! {
                _ = stopped => {}
                () = services.run_notifier() => {}
            }
        };
        thread::Builder::new().name("notices".to_owned()).spawn(move || runtime.block_on(work))?;
        Ok(Self { _running: running })
    }
}

struct SmtpWebhookTransport {
    smtp: SmtpConfig,
    allowed: WebhookAllowlist,
    lookups: Semaphore,
}

impl NotificationTransport for SmtpWebhookTransport {
    fn mail(&self, mail: MailNotification) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(mail::send(&self.smtp, mail))
    }

    fn post(&self, post: WebhookRequest) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(deliver(&self.allowed, post))
    }

    fn permits_mail(&self, address: &str) -> Result<(), String> {
        let domain = |address: &str| address.rsplit_once('@').map(|(_, it)| it.to_lowercase());
        let own = self.smtp.host.as_ref().and(self.smtp.from.as_deref()).and_then(domain);
        let own = own.ok_or("no mail server is configured on this node")?;
        let domain = domain(address).unwrap_or_default();
        match domain == own || self.allowed.names(&domain) {
            true => Ok(()),
            false => Err(format!("this node's configuration does not allow email to {domain}")),
        }
    }

    fn permits(&self, url: String) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let host = self.allowed.host_of(&url)?;
            let looked_up = timeout(DNS_LOOKUP_TIMEOUT, async {
                let _turn = self.lookups.acquire().await.ok()?;
                self.allowed.addresses(&host).await.ok()
            });
            // Return the same refusal for a failed lookup, so that callers cannot learn which host names exist.
            looked_up.await.ok().flatten().map(|_| ()).ok_or_else(|| self.allowed.refusal(&host))
        })
    }
}

async fn deliver(allowed: &WebhookAllowlist, post: WebhookRequest) -> Result<(), String> {
    let host = allowed.host_of(&post.url)?;
    if host.parse::<IpAddr>().is_ok() {
        // The HTTP client skips the allowlisting resolver for IP literals, so check those here.
        allowed.addresses(&host).await?;
    }
    let mut http = HttpConnector::new_with_resolver(allowed.clone());
    http.enforce_http(false);
    http.set_connect_timeout(Some(WEBHOOK_CONNECT_TIMEOUT));
    // Loading the system's root certificates is blocking file I/O.
    let connector = connector_builder().await?.wrap_connector(http);
    let client = Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector);
    let request = Request::post(&post.url)
        .header(CONTENT_TYPE, "application/json")
        .header("webhook-id", &post.id)
        .header("webhook-timestamp", post.sent_s)
        .header("webhook-signature", format!("v1,{}", post.signature))
        .body(Full::<Bytes>::from(post.body))
        .map_err(|_| "the webhook URL is invalid".to_owned())?;
    // Only the status matters: redirects are not followed, and the response body is not read.
    let answer = client.request(request).await.map_err(|error| {
        tracing::warn!(host, error = with_causes(&error), "cannot reach the webhook");
        UNREACHABLE.to_owned()
    })?;
    let status = answer.status();
    status.is_success().then_some(()).ok_or_else(|| format!("the webhook returned HTTP {status}"))
}

/// The allowlist of webhook destinations. It acts as the HTTP client's resolver, so the client connects to exactly the
/// addresses that were checked, which prevents DNS rebinding.
#[derive(Clone)]
struct WebhookAllowlist(Arc<[AllowedDestination]>);

impl WebhookAllowlist {
    fn host_of(&self, url: &str) -> Result<String, String> {
        let uri = url.parse::<Uri>().ok();
        let host = uri.as_ref().and_then(Uri::host).ok_or("the webhook URL is invalid")?;
        Ok(host.trim_matches(['[', ']']).to_ascii_lowercase())
    }

    /// Returns whether the allowlist contains this host name.
    fn names(&self, host: &str) -> bool {
        self.0.iter().any(|place| matches!(place, AllowedDestination::Host(name) if name == host))
    }

    /// Resolves `host` and returns the addresses that the allowlist permits. Fails if there are none.
    async fn addresses(&self, host: &str) -> Result<Vec<SocketAddr>, String> {
        let has_networks =
            self.0.iter().any(|place| matches!(place, AllowedDestination::Network(_)));
        if !has_networks && !self.names(host) {
            return Err(self.refusal(host));
        }
        let found = lookup_host((host, 0)).await.map_err(|error| format!("{host}: {error}"))?;
        let good: Vec<_> = found.filter(|address| self.permits(host, address.ip())).collect();
        if good.is_empty() { Err(self.refusal(host)) } else { Ok(good) }
    }

    fn refusal(&self, host: &str) -> String {
        let refused = format!("this node's configuration does not allow webhooks to {host}");
        match self.names(host) {
            true => format!(
                "{host} does not resolve, or resolves to a local address, which requires a network entry such as 127.0.0.0/8 in notice.allow"
            ),
            false => refused,
        }
    }

    fn permits(&self, host: &str, address: IpAddr) -> bool {
        let address = unwrap_embedded_ipv4(address);
        self.0.iter().any(|place| match place {
            AllowedDestination::Network(network) => network.contains(&address),
            // A host name entry does not permit local addresses; those need an explicit network entry.
            AllowedDestination::Host(name) => name == host && !is_here(address),
        })
    }
}

/// Unwraps an IPv4 address embedded in IPv6 (mapped, compatible or NAT64). Other addresses are unchanged.
fn unwrap_embedded_ipv4(address: IpAddr) -> IpAddr {
    const NAT64: [u8; 12] = [0, 0x64, 0xff, 0x9b, 0, 0, 0, 0, 0, 0, 0, 0];
    let IpAddr::V6(long) = address.to_canonical() else { return address.to_canonical() };
    match long.octets() {
        [start @ .., a, b, c, d] if start == NAT64 || (start == [0; 12] && a != 0) => {
            Ipv4Addr::new(a, b, c, d).into()
        }
        _ => address,
    }
}

/// Returns whether an address belongs to this machine, or is link-local, broadcast, multicast or unspecified.
fn is_here(address: IpAddr) -> bool {
    let is_of_the_link = match address {
        IpAddr::V4(address) => address.is_link_local() || address.is_broadcast(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    is_of_the_link
        || address.is_loopback()
        || address.is_unspecified()
        || address.is_multicast()
        || is_own(address)
}

/// Returns whether `address` is this machine's own: a UDP socket connected to it uses it as source. Sends nothing.
fn is_own(address: IpAddr) -> bool {
    let any = match address {
        IpAddr::V4(_) => IpAddr::from(Ipv4Addr::UNSPECIFIED),
        IpAddr::V6(_) => IpAddr::from(Ipv6Addr::UNSPECIFIED),
    };
    let from = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect((address, 9))?;
        socket.local_addr()
    });
    from.is_ok_and(|from| from.ip() == address)
}

impl Service<Name> for WebhookAllowlist {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let allowed = self.clone();
        Box::pin(async move {
            let host = name.as_str().to_ascii_lowercase();
            allowed.addresses(&host).await.map(Vec::into_iter).map_err(io::Error::other)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_webhook_reaches_only_what_is_allowed() {
        let places = ["10.0.0.0/8", "192.168.1.7", "fd00::/8", "Hooks.example"];
        let places: Vec<_> = places
            .iter()
            .map(|text| AllowedDestination::try_from((*text).to_owned()).unwrap())
            .collect();
        let allowed = WebhookAllowlist(places.into());
        for (host, address, expected) in [
            ("anything", "10.1.2.3", true),
            ("anything", "::ffff:10.1.2.3", true),
            ("anything", "11.1.2.3", false),
            ("anything", "192.168.1.7", true),
            ("anything", "192.168.1.8", false),
            ("anything", "fd00::1", true),
            ("hooks.example", "203.0.113.7", true),
            ("hooks.example", "192.168.9.9", true),
            ("other.example", "203.0.113.7", false),
            ("hooks.example", "127.0.0.1", false),
            ("hooks.example", "::1", false),
            ("hooks.example", "::ffff:127.0.0.1", false),
            ("hooks.example", "169.254.169.254", false),
            ("hooks.example", "0.0.0.0", false),
            ("hooks.example", "fe80::1", false),
            ("hooks.example", "64:ff9b::127.0.0.1", false),
            ("hooks.example", "64:ff9b::203.0.113.7", true),
            ("hooks.example", "::127.0.0.1", false),
            ("anything", "64:ff9b::11.1.2.3", false),
        ] {
            let address = address.parse().unwrap();
            assert_eq!(allowed.permits(host, address), expected, "{host} {address}");
        }
        assert!(is_own("127.0.0.1".parse().unwrap()));
        assert!(!is_own("203.0.113.7".parse().unwrap()));
        assert_eq!(allowed.host_of("https://HOOKS.example:8443/x").unwrap(), "hooks.example");
        assert_eq!(allowed.host_of("http://[::1]:80/x").unwrap(), "::1");
    }
    #[test]
    fn mail_goes_only_to_domains_that_the_operator_names() {
        let (host, from) = (Some("mail".to_owned()), Some("keys@Example.com".to_owned()));
        let smtp = SmtpConfig { host, from, ..toml::from_str("").unwrap() };
        let allowed =
            WebhookAllowlist([AllowedDestination::Host("partner.example".to_owned())].into());
        let carrier = SmtpWebhookTransport { smtp, allowed, lookups: Semaphore::new(1) };
        for (address, expected) in [
            ("ann@example.com", true),
            ("ann@EXAMPLE.com", true),
            ("bob@partner.example", true),
            ("eve@elsewhere.example", false),
            ("eve@sub.example.com", false),
            ("\"eve@example.com\"@elsewhere.example", false),
        ] {
            assert_eq!(carrier.permits_mail(address).is_ok(), expected, "{address}");
        }
    }
}
