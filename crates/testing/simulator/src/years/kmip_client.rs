//! A KMIP client with a pinned certificate. Its requests pass through the real front end, but not through TLS.

use std::cell::Cell;

use conclave_core::access::credentials::pin_id;
use conclave_core::limits::DAY_MS;
use conclave_front::Router;
use conclave_kmip::wire::{Item, Tag, Value};
use conclave_proto::v1;
use conclave_service::access::client_identity::{CertificateIdentity, PeerIdentity};
use conclave_service::time::timestamp;
use uuid::Uuid;

use super::credentials::Term;
use super::site::Site;

const CREATE: u32 = 0x01;
const LOCATE: u32 = 0x08;
const GET: u32 = 0x0A;
const ACTIVATE: u32 = 0x12;
const SYMMETRIC_KEY: u32 = 2;
const AES: u32 = 3;

/// The options of `kmip enroll` that decide whether a client can use the certificate, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CertificateKind {
    pub(super) is_rsa: bool,
    pub(super) is_from_ca: bool,
    pub(super) days: u64,
}

/// A client, identified by its certificate.
#[derive(Clone, Copy)]
pub(super) struct KmipClient {
    pub(super) kind: CertificateKind,
    pub(super) term: Term,
    sha256: [u8; 32],
}

impl KmipClient {
    pub(super) fn new(name: &str, kind: CertificateKind, now_ms: u64) -> Self {
        let term = Term { since_ms: now_ms, until_ms: now_ms + kind.days * DAY_MS };
        Self { kind, term, sha256: *blake3::hash(format!("{name} {now_ms}").as_bytes()).as_bytes() }
    }

    pub(super) fn pin(&self) -> String {
        pin_id(&self.sha256)
    }

    /// Returns the request with which `kmip enroll` pins the certificate.
    pub(super) fn enrollment(&self, name: &str, ring: &str) -> v1::OnboardPrincipalRequest {
        let identity = self.identity();
        let details = v1::PinDetails {
            not_before: Some(timestamp(identity.since_ms)),
            not_after: Some(timestamp(identity.over_ms - 1_000)),
            origin: if self.kind.is_from_ca { "ca" } else { "self-signed" }.to_owned(),
            rsa: self.kind.is_rsa,
            port: 0,
        };

        v1::OnboardPrincipalRequest {
            name: name.to_owned(),
            cert_sha256: self.sha256.to_vec(),
            cert_details: Some(details),
            home_ring: ring.to_owned(),
            allow_existing: true,
            ..Default::default()
        }
    }

    /// Creates and activates an AES key.
    pub(super) async fn create(&self, site: &Site, name: &str) -> Result<(), String> {
        let template = [
            attribute("Cryptographic Algorithm", Value::Enumeration(AES)),
            attribute("Cryptographic Length", Value::Integer(256)),
            name_attribute(name),
        ];
        let payload = vec![
            Item(Tag::ObjectType, Value::Enumeration(SYMMETRIC_KEY)),
            Item::structure(Tag::TemplateAttribute, template),
        ];

        let created = self.send(site, CREATE, payload).await?;
        self.send(site, ACTIVATE, vec![only(&created, Tag::UniqueIdentifier)?]).await.map(drop)
    }

    /// Finds a key by its name, and returns its encoded key block.
    pub(super) async fn fetch(&self, site: &Site, name: &str) -> Result<Vec<u8>, String> {
        let located = self.send(site, LOCATE, vec![name_attribute(name)]).await?;
        let fetched = self.send(site, GET, vec![only(&located, Tag::UniqueIdentifier)?]).await?;
        Ok(only(&fetched, Tag::SymmetricKey)?.encode())
    }

    async fn send(&self, site: &Site, operation: u32, payload: Vec<Item>) -> Result<Item, String> {
        let version = [
            Item(Tag::ProtocolVersionMajor, Value::Integer(1)),
            Item(Tag::ProtocolVersionMinor, Value::Integer(2)),
        ];
        let header = [
            Item::structure(Tag::ProtocolVersion, version),
            Item(Tag::BatchCount, Value::Integer(1)),
        ];
        let item = [
            Item(Tag::Operation, Value::Enumeration(operation)),
            Item::structure(Tag::RequestPayload, payload),
        ];
        let message =
            [Item::structure(Tag::RequestHeader, header), Item::structure(Tag::BatchItem, item)];
        let request = Item::structure(Tag::RequestMessage, message).encode();

        let peer = PeerIdentity { certificate: Some(self.identity()), ..Default::default() };
        peer.standing.pin.get_or_init(|| self.pin());
        let mut connection = tonic::Extensions::new();
        connection.insert(peer);

        let node = site.cluster.life(site.node()).ok_or("the node is down")?;
        let router = Router::new(node.routes.clone(), Vec::new(), next_request_id);
        let now_s = timestamp(site.now_ms()).seconds;
        let new_client = || router.client(connection.clone());
        let response = conclave_kmip::respond(&request, now_s, &new_client).await;

        let result = only(&Item::decode(&response.bytes).unwrap(), Tag::BatchItem)?;
        match result.find(Tag::ResultMessage) {
            Some(Item(_, Value::Text(failure))) => Err(failure.clone()),
            _ => only(&result, Tag::ResponsePayload),
        }
    }

    /// `kmip enroll` backdates a certificate by a day.
    fn identity(&self) -> CertificateIdentity {
        CertificateIdentity {
            name: None,
            sha256: self.sha256,
            key_sha256: self.sha256,
            since_ms: self.term.since_ms - DAY_MS,
            over_ms: self.term.until_ms,
        }
    }
}

fn attribute(name: &str, value: Value) -> Item {
    let name = Item(Tag::AttributeName, Value::Text(name.to_owned()));
    Item::structure(Tag::Attribute, [name, Item(Tag::AttributeValue, value)])
}

fn name_attribute(name: &str) -> Item {
    let text = Item(Tag::NameValue, Value::Text(name.to_owned()));
    attribute("Name", Value::Structure(vec![text, Item(Tag::NameType, Value::Enumeration(1))]))
}

fn only(structure: &Item, tag: Tag) -> Result<Item, String> {
    match structure.all(tag).collect::<Vec<_>>()[..] {
        [field] => Ok(field.clone()),
        ref fields => Err(format!("the response has {} fields {tag}", fields.len())),
    }
}

/// The router takes a plain function, so this cannot use the site's dice.
fn next_request_id() -> Uuid {
    thread_local!(static LAST: Cell<u128> = const { Cell::new(0) });

    LAST.set(LAST.get() + 1);
    uuid::Builder::from_random_bytes(LAST.get().to_be_bytes()).into_uuid()
}
