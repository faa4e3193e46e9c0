//! A KMIP client that stores a password and fetches it.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use conclave_harness::cluster::network::KMIP_PORT;
use conclave_harness::{Cluster, Failure, Result};
use conclave_kmip::wire::{HEADER_LEN, Item, Tag, Value};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject};

use super::{ProtectedSecret, SECRET};
use crate::https;

/// The client's principal, and the folder of its certificate.
const CLIENT: &str = "database";
const RESPONSE_WITHIN: Duration = Duration::from_secs(60);

const OPERATION_REGISTER: Value = Value::Enumeration(0x03);
const OPERATION_GET: Value = Value::Enumeration(0x0A);
const OBJECT_SECRET_DATA: Value = Value::Enumeration(0x07);
const SECRET_PASSWORD: Value = Value::Enumeration(0x01);
const FORMAT_OPAQUE: Value = Value::Enumeration(0x02);

pub(super) fn register(cluster: &Cluster) -> Result<ProtectedSecret> {
    cluster.cli().ok(&["kmip", "enroll", CLIENT])?;

    let material = Item(Tag::KeyMaterial, Value::Bytes(SECRET.to_vec()));
    let block =
        [Item(Tag::KeyFormatType, FORMAT_OPAQUE), Item::structure(Tag::KeyValue, [material])];
    let secret =
        [Item(Tag::SecretDataType, SECRET_PASSWORD), Item::structure(Tag::KeyBlock, block)];
    let payload = vec![
        Item(Tag::ObjectType, OBJECT_SECRET_DATA),
        Item::structure(Tag::TemplateAttribute, []),
        Item::structure(Tag::SecretData, secret),
    ];
    let registered = call(cluster, 1, OPERATION_REGISTER, payload)?;
    let identifier = field(&registered, &[Tag::UniqueIdentifier]).clone();

    Ok(ProtectedSecret {
        protocol: "KMIP",
        key: text(&identifier),
        refusal: "Disabled",
        read: Box::new(move |cluster, node| {
            let object = call(cluster, node, OPERATION_GET, vec![identifier.clone()])?;
            let path = [Tag::SecretData, Tag::KeyBlock, Tag::KeyValue, Tag::KeyMaterial];
            let Value::Bytes(material) = &field(&object, &path).1 else { panic!("no bytes") };
            Ok(material.clone())
        }),
    })
}

/// Sends one operation, and returns the payload of the response or fails with its message.
fn call(cluster: &Cluster, node: u32, operation: Value, payload: Vec<Item>) -> Result<Item> {
    let version = [
        Item(Tag::ProtocolVersionMajor, Value::Integer(1)),
        Item(Tag::ProtocolVersionMinor, Value::Integer(4)),
    ];
    let header =
        [Item::structure(Tag::ProtocolVersion, version), Item(Tag::BatchCount, Value::Integer(1))];
    let batch_item =
        [Item(Tag::Operation, operation), Item::structure(Tag::RequestPayload, payload)];
    let request =
        [Item::structure(Tag::RequestHeader, header), Item::structure(Tag::BatchItem, batch_item)];

    let mut stream = connect(cluster, node)?;
    stream.write_all(&Item::structure(Tag::RequestMessage, request).encode())?;

    let mut bytes = vec![0; HEADER_LEN];
    stream.read_exact(&mut bytes)?;
    let length = u32::from_be_bytes(*bytes.last_chunk().unwrap());
    stream.take(length.into()).read_to_end(&mut bytes)?;

    let response = Item::decode(&bytes).unwrap();
    let result = field(&response, &[Tag::BatchItem]);
    match result.find(Tag::ResultMessage) {
        Some(message) => Err(Failure::violation(text(message))),
        None => Ok(field(result, &[Tag::ResponsePayload]).clone()),
    }
}

fn connect(cluster: &Cluster, node: u32) -> Result<impl Read + Write> {
    let files = cluster.dir().join(CLIENT);
    let certificate = CertificateDer::from_pem_file(files.join("client.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_file(files.join("client.key")).unwrap();
    let config = https::trusting(cluster)?.with_client_auth_cert(vec![certificate], key).unwrap();

    let ip = cluster.network().ip(node);
    let socket = TcpStream::connect((ip, KMIP_PORT))?;
    socket.set_read_timeout(Some(RESPONSE_WITHIN))?;

    let tls = rustls::ClientConnection::new(Arc::new(config), ServerName::IpAddress(ip.into()));
    Ok(rustls::StreamOwned::new(tls.unwrap(), socket))
}

fn field<'a>(structure: &'a Item, path: &[Tag]) -> &'a Item {
    path.iter()
        .fold(structure, |parent, tag| parent.find(*tag).unwrap_or_else(|| panic!("no {tag}")))
}

fn text(item: &Item) -> String {
    let Value::Text(text) = &item.1 else { panic!("{} is no text", item.0) };
    text.clone()
}
