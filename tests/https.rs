//! Raw HTTPS requests to a node, for inputs that the SDK would not send.

use std::net::Ipv4Addr;
use std::sync::Arc;

use conclave_harness::cluster::network::API_PORT;
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Failure, Result};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::client::WantsClientCert;
use rustls::pki_types::{CertificateDer, ServerName, pem::PemObject};
use rustls::{ClientConfig, ConfigBuilder};
use tokio::net::TcpSocket;
use tokio_rustls::TlsConnector;

/// Posts `body` to node 1 from the loopback address `from`, and returns the body of the response.
pub fn post(
    cluster: &Cluster,
    from: Ipv4Addr,
    path: &str,
    headers: &[(&str, &str)],
    body: Vec<u8>,
) -> Result<String> {
    post_with_status(cluster, from, path, headers, body).map(|(_, body)| body)
}

/// Like [`post`], but also returns the status code. `path` may begin with another method and a space.
pub fn post_with_status(
    cluster: &Cluster,
    from: Ipv4Addr,
    path: &str,
    headers: &[(&str, &str)],
    body: Vec<u8>,
) -> Result<(u16, String)> {
    post_to(cluster, 1, from, path, headers, body)
}

/// Like [`post_with_status`], for any node.
pub fn post_to(
    cluster: &Cluster,
    node: u32,
    from: Ipv4Addr,
    path: &str,
    headers: &[(&str, &str)],
    body: Vec<u8>,
) -> Result<(u16, String)> {
    let failed = |error: &dyn std::fmt::Display| Failure::harness(error.to_string());
    let tls = connector(cluster)?;
    let ip = cluster.network().ip(node);

    let (method, path) = path.split_once(' ').unwrap_or(("POST", path));
    let request =
        http::Request::builder().method(method).uri(format!("https://{ip}:{API_PORT}{path}"));
    let request =
        headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let request = request.body(Full::new(Bytes::from(body))).map_err(|e| failed(&e))?;

    block_on(async {
        let socket = TcpSocket::new_v4()?;
        socket.set_nodelay(true)?;
        socket.bind((from, 0).into())?;
        let socket = socket.connect((ip, API_PORT).into()).await?;
        let stream = TokioIo::new(tls.connect(ServerName::IpAddress(ip.into()), socket).await?);
        let shaken = http2::handshake(TokioExecutor::new(), stream).await;
        let (mut sender, connection) = shaken.map_err(|e| failed(&e))?;
        tokio::spawn(connection);
        let response = sender.send_request(request).await.map_err(|e| failed(&e))?;
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.map_err(|e| failed(&e))?;
        Ok((status, String::from_utf8_lossy(&body.to_bytes()).into_owned()))
    })
}

/// Returns a TLS connector that trusts the cluster's CA and presents no client certificate.
pub fn connector(cluster: &Cluster) -> Result<TlsConnector> {
    let mut config = trusting(cluster)?.with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(TlsConnector::from(Arc::new(config)))
}

/// Starts a TLS configuration that trusts the cluster's CA.
pub fn trusting(cluster: &Cluster) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>> {
    let text = |error: &dyn std::fmt::Display| Failure::harness(error.to_string());
    let mut roots = rustls::RootCertStore::empty();
    let ca = CertificateDer::from_pem_file(cluster.pki().cert("ca")).map_err(|e| text(&e))?;
    roots.add(ca).map_err(|e| text(&e))?;

    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(|e| text(&e))?;
    Ok(builder.with_root_certificates(roots))
}
