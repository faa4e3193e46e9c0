//! The Rust SDK on the cases that `tests/programs/test_python_input.py` runs with the Python SDK.

use std::fs;
use std::io::Cursor;

use conclave_client::{Client, ClientBuilder, Error, v1};
use conclave_formats::text::InputText;
use conclave_formats::token::find_bearer;
use conclave_formats::{Algorithm, KeyKind, ciphertext};
use conclave_harness::{Cluster, Result, Scale};

use super::files::{self, words, write};
use super::forms::{self, CASES, cases};

const MESSAGE: &[u8] = b"release 1.0";

#[test]
fn tokens_are_found_in_every_form_and_file() {
    let tokens = CASES["tokens"].as_object().unwrap();
    let find = |bytes: &[u8]| {
        find_bearer(&InputText::decode(bytes)).map(|it| it.to_string()).map_err(|it| it.to_string())
    };
    for (name, token) in tokens.iter().map(|(name, token)| (name, token.as_str().unwrap())) {
        for (form, _, saved) in forms::all(&format!("{token}\n")) {
            assert_eq!(find(&saved).as_deref(), Ok(token), "{name}, {form}");
        }
    }
    for case in cases("token_files") {
        let mut text = case["text"].as_str().unwrap().to_owned();
        for (name, token) in tokens {
            text = text.replace(&format!("<{name}>"), token.as_str().unwrap());
        }
        match (find(text.as_bytes()), case["token"].as_str()) {
            (Ok(found), Some(name)) => assert_eq!(tokens[name], found, "{case}"),
            (Err(error), None) => {
                assert!(error.contains(case["error"].as_str().unwrap()), "{case}")
            }
            (found, _) => panic!("{case}: {found:?}"),
        }
    }
}

#[test]
fn the_sdk_reads_every_input_in_every_form() -> Result<()> {
    let cluster = files::cluster()?;
    let builder =
        Client::builder().ca_cert(cluster.pki().cert("ca")).token_file(cluster.token_file());
    let builder = builder.timeout(std::time::Duration::from_secs(120));
    write(&cluster, "large", &[7; 70_000])?;
    cluster.cli().ok(&words("encrypt orders large --out stream"))?;
    let stream = fs::read(cluster.dir().join("stream"))?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let client = builder.clone().addr(cluster.address(1)).build().unwrap();
        addresses(&builder, &cluster).await;
        ciphertexts(&client, &stream).await;
        signatures(&client).await;
    });
    Ok(())
}

async fn addresses(builder: &ClientBuilder, cluster: &Cluster) {
    let address = cluster.address(1).to_string();
    let (host, port) = address.rsplit_once(':').unwrap();
    for case in cases("addresses") {
        let text = case["text"].as_str().unwrap().replace("<HOST>", host).replace("<PORT>", port);
        let client = builder.clone().addr(text).build();
        assert_eq!(case["is_valid"], client.is_ok(), "{case}");
        if let Ok(client) = client {
            client.get_key("orders").await.unwrap();
        }
    }
}

async fn ciphertexts(client: &Client, stream: &[u8]) {
    let encrypt = async |plain: &[u8]| client.encrypt("orders", plain.to_vec(), Vec::new()).await;
    let decrypt =
        async |saved| Ok::<_, Error>(client.decrypt(saved, Vec::new(), None).await?.plaintext);
    let decrypt_stream = async |saved: Vec<u8>| {
        Ok::<_, Error>(
            client.decrypt_stream(None, Vec::new(), Cursor::new(saved), Vec::new()).await?.1,
        )
    };
    let binary = encrypt(&[7; 100]).await.unwrap().ciphertext;
    let mut spellings = forms::spelled(&binary);
    spellings
        .retain(|(name, _)| ["hex", "hex of PostgreSQL", "base64", "base64url"].contains(name));
    for (spelling, text) in
        spellings.into_iter().chain([("text", ciphertext::text_of(&binary) + "\n")])
    {
        for (form, _, saved) in forms::all(&text) {
            assert_eq!(decrypt(saved).await, Ok(vec![7; 100]), "{spelling}, {form}");
        }
    }
    let check = |result: std::result::Result<Vec<u8>, Error>, says: Option<&str>, form| match says {
        None => assert_eq!(result, Ok(vec![7; 8_000]), "{form}"),
        Some(says) => {
            let error = result.unwrap_err();
            assert!(
                format!("{} {}", error.message, error.next).contains(says),
                "{form}: {error:?}"
            );
        }
    };
    let binary = encrypt(&[7; 8_000]).await.unwrap().ciphertext;
    for (form, saved, says) in forms::altered("ciphertext", &binary) {
        check(decrypt(saved.clone()).await, says, form);
        check(decrypt_stream(saved).await, says, form);
    }
    for (form, saved, says) in forms::altered("stream", stream) {
        check(decrypt_stream(saved).await, says, form);
    }
}

/// Uses each algorithm itself, so that a new one cannot have signatures of a length that the search does not know.
async fn signatures(client: &Client) {
    let is_full = Scale::from_env().unwrap().pick(false, true);
    for algorithm in Algorithm::ALL {
        let (key, kind) = (algorithm.name().to_owned(), algorithm.spec().kind);
        if !matches!(kind, KeyKind::Signing | KeyKind::Mac)
            || algorithm.rsa_bits().is_some() && !is_full
        {
            continue;
        }
        let request = v1::CreateKeyRequest {
            alias: key.clone(),
            algorithm: key.clone(),
            ..Default::default()
        };
        client.create_key(request).await.unwrap();
        let sign = async |jws| {
            let request = v1::SignRequest {
                key: key.clone(),
                message: MESSAGE.into(),
                jws,
                ..Default::default()
            };
            client.sign(request).await.unwrap().signature
        };
        let made = match kind {
            KeyKind::Mac => {
                vec![
                    client
                        .mac(v1::MacRequest {
                            key: key.clone(),
                            message: MESSAGE.into(),
                            version: 0,
                        })
                        .await
                        .unwrap()
                        .mac,
                ]
            }
            _ if key.starts_with("ecdsa") => vec![sign(false).await, sign(true).await],
            _ => vec![sign(false).await],
        };
        let verify = async |message: &[u8], signature| {
            let request = v1::VerifyRequest {
                key: key.clone(),
                message: message.into(),
                signature,
                ..Default::default()
            };
            client.verify(request).await.map(|answer| answer.valid)
        };
        for (spelling, text) in made.iter().flat_map(|bytes| forms::spelled(bytes)) {
            let (_, powershell) = forms::encoded(&text).remove(5);
            assert_eq!(verify(MESSAGE, powershell).await, Ok(true), "{key}, {spelling}");
            assert_eq!(verify(b"other", text.into()).await, Ok(false), "{key}, {spelling}");
        }
    }
}
