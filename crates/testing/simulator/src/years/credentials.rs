//! The credentials that the people and applications of the site hold.

use std::time::Duration;

use conclave_core::limits::DAY_MS;
use conclave_crypto::algorithm::LoadedKey;
use conclave_crypto::identity::access_key::PresentedSignature;
use conclave_crypto::{Algorithm, KeyMaterial, SecretBytes};
use conclave_formats::access_key::AccessKeyId;
use conclave_formats::names::CertName;
use conclave_proto::v1;
use conclave_service::access::client_identity::CertificateIdentity;

use crate::cluster::{CLUSTER, SimCluster};
use crate::workload::api_client::SimApiClient;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const SIGNATURE_SCOPE: &str = "20260101/us-east-1/kms/aws4_request";

/// A token, an access key or a client certificate.
#[derive(Clone)]
pub(super) struct Credential {
    pub(super) form: CredentialForm,
    /// The ID of the token or the access key, or the URI in the certificate.
    pub(super) id: String,
    /// From the credential's issue or last renewal to its expiry.
    pub(super) term: Term,
    /// A client that presents the credential.
    pub(super) client: SimApiClient,
}

/// The period for which something is valid.
#[derive(Clone, Copy)]
pub(super) struct Term {
    pub(super) since_ms: u64,
    pub(super) until_ms: u64,
}

#[derive(Clone)]
pub(super) enum CredentialForm {
    Token { secret: String },
    AccessKey,
    Certificate,
}

impl Credential {
    pub(super) fn token(cluster: &SimCluster, answer: v1::CreateTokenAnswer) -> Credential {
        let client = anonymous(cluster).showing(&answer.secret);
        Credential::stored(CredentialForm::Token { secret: answer.secret }, answer.token, client)
    }

    pub(super) fn access_key(
        cluster: &SimCluster,
        answer: v1::CreateAccessKeyAnswer,
    ) -> Credential {
        let string_to_sign = "a request".to_owned();
        let steps = SIGNATURE_SCOPE.split('/').chain([string_to_sign.as_str()]);
        let signature = steps.fold(format!("AWS4{}", answer.secret).into_bytes(), hmac_sha256);
        let client = anonymous(cluster).with_signature(PresentedSignature {
            access_key: AccessKeyId::parse(&answer.access_key_id).unwrap(),
            scope: SIGNATURE_SCOPE.to_owned(),
            string_to_sign,
            signature: signature.try_into().unwrap(),
        });
        Credential::stored(CredentialForm::AccessKey, answer.token, client)
    }

    pub(super) fn certificate(cluster: &SimCluster, principal: &str, days: u64) -> Credential {
        let (id, since_ms) = (certificate_uri(principal), cluster.reached_ms());
        let (name, expires_ms) = (CertName::parse(&id).ok(), since_ms + days * DAY_MS);
        let sha256 = *blake3::hash(format!("{id} {since_ms}").as_bytes()).as_bytes();
        let identity =
            CertificateIdentity { name, sha256, key_sha256: sha256, since_ms, over_ms: expires_ms };
        let client = anonymous(cluster).with_certificate(identity);
        Credential {
            form: CredentialForm::Certificate,
            id,
            term: Term { since_ms, until_ms: expires_ms },
            client,
        }
    }

    /// The secret of a token.
    pub(super) fn secret(&self) -> &str {
        let CredentialForm::Token { secret } = &self.form else {
            panic!("{} is no token", self.id)
        };
        secret
    }

    fn stored(form: CredentialForm, token: Option<v1::Token>, client: SimApiClient) -> Credential {
        let token = token.expect("the credential has been approved");
        let term =
            Term { since_ms: client.cluster().reached_ms(), until_ms: unix_ms(token.expires_at) };
        let id = if token.access_key_id.is_empty() { token.id } else { token.access_key_id };
        Credential { form, id, term, client }
    }
}

pub(super) fn anonymous(cluster: &SimCluster) -> SimApiClient {
    SimApiClient::nobody(cluster, 1, REQUEST_TIMEOUT)
}

pub(super) fn certificate_uri(principal: &str) -> String {
    format!("conclave://{CLUSTER}/principal/{principal}")
}

pub(super) fn unix_ms(time: Option<prost_types::Timestamp>) -> u64 {
    let time = time.expect("the response has this time");
    u64::try_from(time.seconds * 1_000 + i64::from(time.nanos) / 1_000_000).unwrap()
}

fn hmac_sha256(key: Vec<u8>, message: &str) -> Vec<u8> {
    let key = KeyMaterial::from_secret(Algorithm::HmacSha256, SecretBytes::copy_from(&key));
    let Some(LoadedKey::Mac(key)) = LoadedKey::new(&key.unwrap()) else { panic!("no HMAC key") };
    key.mac(message.as_bytes())
}
