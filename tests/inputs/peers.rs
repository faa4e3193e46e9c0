//! A node's certificate works for that node alone, on the wire between nodes.

use std::error::Error;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use conclave_core::codec;
use conclave_core::replica::Member;
use conclave_harness::network::PEER_PORT;
use conclave_harness::wait::wait_until;
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Failure, Result, ensure};
use conclave_proto::peer::peer_client::PeerClient;
use conclave_proto::peer::{Frame, Letter};
use conclave_raft::grpc::DIRECT;
use conclave_raft::wire::{
    Header, Introduction, Knowledge, Leadership, PROTOCOL, Question, Request,
};
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

use crate::common::binary;

#[test]
fn a_certificate_of_node_2_is_no_node_3() -> Result<()> {
    let cluster = Cluster::unsealed(&binary()?)?;
    // The same call with the right certificate is answered: it is the certificate that is refused.
    block_on(ask(&cluster, "node-2", 2))?.map_err(|status| {
        Failure::violation(format!("node 2 with its own certificate was refused: {status}"))
    })?;
    cluster.pki().issue_principal("outsider")?;
    cluster.pki().issue_node(9, "127.0.0.1")?;
    for (certificate, claimed, expected) in [
        ("node-2", 3, Some(Code::PermissionDenied)),
        ("node-3", 2, Some(Code::PermissionDenied)),
        ("node-2", 7, Some(Code::PermissionDenied)),
        // It may be one that has come while this node was away; but it is no member.
        ("node-9", 9, Some(Code::FailedPrecondition)),
        // Who is no node loses the connection instead.
        ("operator", 2, None),
        ("outsider", 2, None),
    ] {
        let answer = block_on(ask(&cluster, certificate, claimed))?;
        let as_it_should = answer.as_ref().is_err_and(|status| match status.source() {
            None => Some(status.code()) == expected,
            // The client's own account of a connection that ended.
            Some(_) => expected.is_none(),
        });
        ensure(as_it_should, || format!("{certificate} claimed to be node {claimed}: {answer:?}"))?;
    }
    block_on(direct_connections_have_the_same_rules(&cluster))?;
    nodes_connect_directly(&cluster)?;
    foreign_authority(&cluster)?;
    cluster.digests_agree(&cluster.ids()).map(|_| ())
}

async fn direct_connections_have_the_same_rules(cluster: &Cluster) -> Result<()> {
    let ask = |claimed, request| Stolen { cluster, certificate: "node-2", claimed }.frame(request);
    for (what, frame, expected) in [
        ("a question of a round", ask(2, Request::ReadIndex(None))?, true),
        ("in the name of another node", ask(3, Request::ReadIndex(None))?, false),
        ("another question", ask(2, Request::Report(None, 0))?, false),
        ("the length of a long frame", vec![0xff, 0xff], false),
        ("bytes without a meaning", vec![0, 2, 7, 7], false),
    ] {
        let answered = is_answered(&mut connect_directly(cluster, "node-2").await?, &frame).await?;
        ensure(answered == expected, || format!("{what}: answered is {answered}"))?;
    }
    Ok(())
}

/// Three nodes have six connections for gRPC. Barrier rounds add direct ones.
fn nodes_connect_directly(cluster: &Cluster) -> Result<()> {
    let listening = |id| {
        let ip = u32::from_ne_bytes(cluster.network().ip(id).octets());
        format!("{ip:08X}:{PEER_PORT:04X}")
    };
    let listening = [1, 2, 3].map(listening);
    wait_until(Duration::from_secs(30), "direct connections", || {
        cluster.digests_agree(&cluster.ids()).map_err(|failure| failure.to_string())?;
        let sockets = fs::read_to_string("/proc/net/tcp").map_err(|error| error.to_string())?;
        let is_accepted = |line: &&str| {
            let fields: Vec<_> = line.split_whitespace().collect();
            listening.iter().any(|address| address == fields[1]) && fields[3] == "01"
        };
        let count = sockets.lines().filter(is_accepted).count();
        if count > 6 { Ok(()) } else { Err(format!("{count} connections")) }
    })
}

/// A direct connection to node 1.
async fn connect_directly(cluster: &Cluster, certificate: &str) -> Result<TlsStream<TcpStream>> {
    let mut tls = tls_config(cluster, certificate).map_err(Failure::harness)?;
    tls.alpn_protocols = vec![DIRECT.to_vec()];
    let ip = cluster.network().ip(1);
    let socket = TcpStream::connect((ip, PEER_PORT)).await?;
    Ok(tokio_rustls::TlsConnector::from(Arc::new(tls)).connect(ip.into(), socket).await?)
}

/// Whether an answer comes; else the node has closed the connection.
async fn is_answered(stream: &mut TlsStream<TcpStream>, frame: &[u8]) -> Result<bool> {
    let asked = async {
        stream.write_all(frame).await?;
        let mut answer = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut answer).await
    };
    let ended = tokio::time::timeout(Duration::from_secs(10), asked).await;
    ended.map(|read| read.is_ok()).map_err(|_| Failure::violation("the connection stays silent"))
}

/// Whoever has the certificate and the data directory of a node that was removed can do nothing with them, on a
/// connection from before neither.
#[test]
fn a_stolen_identity_is_worth_nothing_once_it_is_removed() -> Result<()> {
    let cluster = Cluster::unsealed(&binary()?)?;
    let token = cluster.create_operator()?;
    // Node 1 is asked: it must not be the one that goes, and node 3 is.
    let stolen = Stolen { cluster: &cluster, certificate: "node-3", claimed: 3 };
    block_on(async {
        let mut before = PeerClient::new(connect(&cluster, "node-3", 1).await?);
        let answer = before.call(stolen.call(Request::ReadIndex(None))?).await;
        ensure(answer.is_ok(), || format!("a member is answered: {answer:?}"))?;
        let (mut direct, frame) =
            (connect_directly(&cluster, "node-3").await?, stolen.frame(Request::ReadIndex(None))?);
        ensure(is_answered(&mut direct, &frame).await?, || "not answered directly".to_owned())?;

        let cli = cluster.cli_for(&[1, 2]).token(&token);
        cli.ok(&["operator", "members", "remove", "3", "--yes"])?;
        for request in [
            Request::Hello(stolen.introduction()?),
            Request::ReadIndex(None),
            Request::Report(None, 0),
            Request::Seal(Vec::new()),
            Request::SendState,
            Request::Confirm(Leadership { term: 9, leader: 3 }),
        ] {
            let what = format!("{request:?}");
            let answer = before.call(stolen.call(request)?).await;
            is_refused(&what, answer)?;
        }
        ensure(!is_answered(&mut direct, &frame).await?, || "answered directly".to_owned())?;
        let frames = || futures::stream::iter([Frame { body: vec![1] }]);
        is_refused("append", before.append(stolen.with_header(frames())?).await)?;
        is_refused("snapshot", before.snapshot(stolen.with_header(frames())?).await)?;
        let letters = futures::stream::iter([Letter { number: 1, body: vec![1] }]);
        is_refused("exchange", before.exchange(stolen.with_header(letters)?).await)?;

        let mut after = PeerClient::new(connect(&cluster, "node-3", 1).await?);
        let answer = after.call(stolen.call(Request::Hello(stolen.introduction()?))?).await;
        ensure(answer.is_err(), || format!("a new connection is served: {answer:?}"))
    })?;
    // Nor is it told where the others are.
    let node = cluster
        .cli_bare(&[1])
        .certificate(&cluster.pki().cert("node-3"), &cluster.pki().key("node-3"));
    ensure(node.run(&["key", "list"])?.code != 0, || "the API knows it".to_owned())
}

fn is_refused<T: std::fmt::Debug>(
    what: &str,
    answer: std::result::Result<T, Status>,
) -> Result<()> {
    let is_refused = answer.as_ref().is_err_and(|it| it.code() == Code::PermissionDenied);
    ensure(is_refused, || format!("{what}: {answer:?}"))
}

/// What somebody has who has copied a node.
pub struct Stolen<'a> {
    pub cluster: &'a Cluster,
    pub certificate: &'a str,
    pub claimed: u32,
}

impl Stolen<'_> {
    pub fn header(&self) -> Result<Header> {
        let file = self.cluster.dir().join(format!("{}/data/node.json", self.certificate));
        let node: serde_json::Value = serde_json::from_slice(&fs::read(file)?)
            .map_err(|error| Failure::violation(format!("node.json: {error}")))?;
        Ok(Header {
            protocol: PROTOCOL,
            cluster_name: self.cluster.name().to_owned(),
            cluster_id: node["cluster_id"].as_str().and_then(|id| id.parse().ok()),
            node_id: self.claimed,
            member: member_id(&node)?,
            // A later start than that of the running node, which would be taken for an old copy.
            incarnation: 2,
            start: 1,
            to: None,
        })
    }

    pub fn introduction(&self) -> Result<Introduction> {
        let header = self.header()?;
        let (member, node_id) = (header.member, header.node_id);
        let member = Member { member, node_id, ..Member::default() };
        Ok(Introduction { member, knowledge: Knowledge::default(), secret: None, anew: None })
    }

    fn call(&self, request: Request) -> Result<tonic::Request<Frame>> {
        self.with_header(Frame { body: codec::encode(&request) })
    }

    /// A question as it goes over a direct connection.
    fn frame(&self, request: Request) -> Result<Vec<u8>> {
        let body = codec::encode(&Question { header: self.header()?, request });
        Ok([&(body.len() as u16).to_be_bytes()[..], &body].concat())
    }

    pub fn with_header<T>(&self, message: T) -> Result<tonic::Request<T>> {
        let mut call = tonic::Request::new(message);
        call.set_timeout(Duration::from_secs(10));
        let header = MetadataValue::from_bytes(&codec::encode(&self.header()?));
        call.metadata_mut().insert_bin("conclave-peer-bin", header);
        Ok(call)
    }
}

/// The certificate of another authority, with the same names, does not even get a connection.
fn foreign_authority(cluster: &Cluster) -> Result<()> {
    let namesake = Cluster::builder(&binary()?).prepare()?;
    for name in ["node-2.pem", "node-2.key"] {
        let to = cluster.pki().dir().join(format!("foreign-{name}"));
        fs::copy(namesake.pki().dir().join(name), to)?;
    }
    fs::rename(cluster.pki().cert("foreign-node-2"), cluster.pki().cert("foreign"))?;
    fs::rename(cluster.pki().key("foreign-node-2"), cluster.pki().key("foreign"))?;
    let answer = block_on(ask(cluster, "foreign", 2))?;
    ensure(answer.is_err(), || format!("another authority's node 2 was answered: {answer:?}"))
}

/// Asks node 1 for a read index as node `claimed` under a certificate.
async fn ask(
    cluster: &Cluster,
    certificate: &str,
    claimed: u32,
) -> Result<std::result::Result<Frame, Status>> {
    let channel = connect(cluster, certificate, 1).await?;
    let node_2 = Stolen { cluster, certificate: "node-2", claimed };
    let call = node_2.call(Request::ReadIndex(None))?;
    Ok(PeerClient::new(channel).call(call).await.map(tonic::Response::into_inner))
}

/// 16 hex digits in the file: many JSON readers lose digits of a number this long.
fn member_id(node: &serde_json::Value) -> Result<u64> {
    let text = node["member_id"].as_str().unwrap_or_default();
    u64::from_str_radix(text, 16)
        .map_err(|error| Failure::violation(format!("member_id in node.json: {error}: {node}")))
}

/// The peer port of a node.
pub async fn connect(cluster: &Cluster, certificate: &str, to: u32) -> Result<Channel> {
    let tls = tls_config(cluster, certificate).map_err(Failure::harness)?;
    let connector = tokio_rustls::TlsConnector::from(Arc::new(tls));
    let ip = cluster.network().ip(to);
    let endpoint = Endpoint::from_shared(format!("http://{ip}:{PEER_PORT}"))
        .map_err(|error| Failure::harness(error.to_string()))?;
    Ok(endpoint.connect_with_connector_lazy(tower::service_fn(move |_: http::Uri| {
        let connector = connector.clone();
        async move {
            let socket = tokio::net::TcpStream::connect((ip, PEER_PORT)).await?;
            let name = ServerName::IpAddress(std::net::IpAddr::V4(ip).into());
            Ok::<_, std::io::Error>(TokioIo::new(connector.connect(name, socket).await?))
        }
    })))
}

fn tls_config(
    cluster: &Cluster,
    certificate: &str,
) -> std::result::Result<rustls::ClientConfig, String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    let mut roots = rustls::RootCertStore::empty();
    let ca = CertificateDer::from_pem_file(cluster.pki().cert("ca")).map_err(|e| text(&e))?;
    roots.add(ca).map_err(|e| text(&e))?;
    let chain = CertificateDer::from_pem_file(cluster.pki().cert(certificate));
    let key = PrivateKeyDer::from_pem_file(cluster.pki().key(certificate)).map_err(|e| text(&e))?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut config = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(|e| text(&e))?
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![chain.map_err(|e| text(&e))?], key)
        .map_err(|e| text(&e))?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}
