//! A mock OIDC issuer that serves its public key and signs JWTs with any claims.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use rcgen::{KeyPair, PKCS_ED25519, PublicKeyData};
use serde_json::{Value, json};

use crate::failure::{Failure, Result};

/// Lifetime of issued tokens, longer than any test.
const LIFE_S: u64 = 3_600;
/// Where the keys are. It has a query, as at Azure AD B2C.
const KEYS: &str = "/keys?p=signin";

/// A mock JWT issuer whose HTTP server runs until the process exits.
pub struct MockJwtIssuer {
    url: String,
    key: EncodingKey,
    jwks: String,
}

impl MockJwtIssuer {
    /// Starts an issuer on the loopback interface.
    pub fn start() -> Result<MockJwtIssuer> {
        let harness = |error| Failure::harness(format!("no key for an issuer: {error}"));
        let pair = KeyPair::generate_for(&PKCS_ED25519).map_err(harness)?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let url = format!("http://{}", listener.local_addr()?);
        let x = BASE64URL_NOPAD.encode(pair.der_bytes());
        let jwks = json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "one", "x": x}]});
        let issuer = MockJwtIssuer {
            url,
            key: EncodingKey::from_ed_der(&pair.serialize_der()),
            jwks: jwks.to_string(),
        };
        let about = json!({"issuer": issuer.url, "jwks_uri": format!("{}{KEYS}", issuer.url)});
        let pages = [about.to_string(), issuer.jwks.clone()];
        thread::Builder::new().name("issuer".to_owned()).spawn(move || {
            for connection in listener.incoming().flatten() {
                // Ignore errors from clients that disconnect before the response.
                let _ = answer(&connection, &pages);
            }
        })?;
        Ok(issuer)
    }

    /// Returns the issuer's URL, which is also the `iss` claim of its tokens.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the issuer's public keys as a JWKS document.
    pub fn jwks(&self) -> &str {
        &self.jwks
    }

    /// Issues a JWT for `subject` and `groups`, with the audience `conclave`.
    pub fn token(&self, subject: &str, groups: &[&str]) -> Result<String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        self.sign(&json!({
            "iss": self.url, "sub": subject, "aud": "conclave", "exp": now + LIFE_S, "groups": groups,
        }))
    }

    /// Issues a JWT with exactly these claims.
    pub fn sign(&self, claims: &Value) -> Result<String> {
        let header = Header { kid: Some("one".to_owned()), ..Header::new(Algorithm::EdDSA) };
        jsonwebtoken::encode(&header, claims, &self.key)
            .map_err(|error| Failure::harness(format!("no JWT: {error}")))
    }
}

/// Serves one HTTP request for the OIDC discovery document or the JWKS.
fn answer(mut connection: &TcpStream, [about, keys]: &[String; 2]) -> std::io::Result<()> {
    let mut lines = BufReader::new(connection).lines();
    let request = lines.next().transpose()?.unwrap_or_default();
    for line in lines {
        if line?.is_empty() {
            break;
        }
    }
    let (status, body) = match request.split(' ').nth(1) {
        Some("/.well-known/openid-configuration") => ("200 OK", about.as_str()),
        Some(KEYS) => ("200 OK", keys.as_str()),
        _ => ("404 Not Found", ""),
    };
    let length = body.len();
    write!(
        connection,
        "HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
}
