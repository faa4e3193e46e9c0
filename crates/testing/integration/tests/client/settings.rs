//! Tests of settings that come from the environment or from memory.

use std::ffi::OsString;
use std::time::Duration;

use conclave_client::{Client, ClientBuilder, Reason};

use crate::client::common::{Node, Pki, Step, closed_addr};

const JWT: &str = "eyJh.eyJz.c2ln";

fn builder(variables: &[(&str, OsString)]) -> ClientBuilder {
    let lookup = |name: &str| Some(variables.iter().find(|(known, _)| *known == name)?.1.clone());
    ClientBuilder::from_variables(lookup).unwrap()
}

fn last_header(node: &Node, name: &str) -> Option<String> {
    Some(node.script.seen().last()?.metadata.get(name)?.to_str().unwrap().to_owned())
}

#[tokio::test]
async fn the_environment_supplies_what_the_program_leaves_out() {
    let pki = Pki::new();
    let node = Node::start(&pki, &[Step::Answer(1)]);
    let builder = builder(&[
        ("CONCLAVE_ADDR", format!("{}, {},", closed_addr(), node.addr).into()),
        ("CONCLAVE_CA_CERT", pki.path("ca.pem").into()),
        ("CONCLAVE_TOKEN_FILE", pki.write("token", JWT).into()),
        ("CONCLAVE_CLIENT_CERT", "".into()),
        ("CONCLAVE_INSTANCE", "shop".into()),
    ]);

    builder.clone().build().unwrap().get_key("k").await.unwrap();
    assert_eq!(last_header(&node, "authorization"), Some(format!("Bearer {JWT}")));
    assert_eq!(last_header(&node, "x-conclave-instance").as_deref(), Some("shop"));

    // The environment's token would take precedence over the program's certificate.
    let other = Node::start(&pki, &[Step::Answer(1)]);
    let builder = builder.addr(other.addr.to_string()).client_cert(pki.path("client.pem"));
    builder.client_key(pki.path("client.key")).build().unwrap().get_key("k").await.unwrap();
    assert_eq!(last_header(&other, "authorization"), None);
    assert_eq!(last_header(&other, "x-conclave-instance").as_deref(), Some("shop"));
}

#[test]
fn a_missing_variable_is_named() {
    let error = builder(&[]).build().unwrap_err();
    assert!(error.next.contains("CONCLAVE_ADDR"), "{error}");

    let error = builder(&[("CONCLAVE_ADDR", "127.0.0.1:1".into())]).build().unwrap_err();
    assert!(error.next.contains("CONCLAVE_CA_CERT"), "{error}");
}

#[tokio::test]
async fn credentials_from_memory_need_no_file_and_are_never_shown() {
    let pki = Pki::new();
    let node = Node::start(&pki, &[Step::Answer(1)]);
    let read = |name| std::fs::read(pki.path(name)).unwrap();
    let builder = Client::builder()
        .addr(node.addr.to_string())
        .ca_cert_pem(&read("ca.pem"))
        .client_cert_pem(&read("client.pem"))
        .client_key_pem(&read("client.key"))
        .token(&format!("{JWT}\n"));
    drop(pki);
    assert_eq!(format!("{builder:?}").matches("Memory(..)").count(), 4);

    let client = builder.clone().build().unwrap();
    client.get_key("k").await.unwrap();
    assert_eq!(last_header(&node, "authorization"), Some(format!("Bearer {JWT}")));
    assert_eq!(client.client_certificates().len(), 1);
    assert_eq!(client.reload_credentials(), Ok(false));

    for invalid in [builder.clone().token("hunter2"), builder.clone().client_key_pem(b"hunter2")] {
        let error = invalid.build().unwrap_err().to_string();
        assert!(error.contains("from memory") && !error.contains("hunter2"), "{error}");
    }
    assert_eq!(builder.renew_token_file().build().unwrap_err().reason, Reason::InvalidArgument);
}

#[tokio::test]
async fn a_failure_of_the_background_renewal_is_reported() {
    let pki = Pki::new();
    let builder = Client::builder()
        .addr(closed_addr().to_string())
        .ca_cert(pki.path("ca.pem"))
        .token_file(pki.write("token", JWT))
        .timeout(Duration::from_millis(200));

    let client = builder.renew_token_file().build().unwrap();

    let reported = async {
        loop {
            match client.token_renewal_error() {
                Some(error) => return error,
                None => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    };
    let error = tokio::time::timeout(Duration::from_secs(60), reported).await.unwrap();
    assert_eq!(error.reason, Reason::Unreachable, "{error}");
}
