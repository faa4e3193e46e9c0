//! `byok-export`: exports a key wrapped for another key of its mount.

use super::NamedKey;
use super::describe::selected_versions;
use super::transfer::check_has_private_key;
use crate::portable::type_of;
use crate::response::{Failure, Reply, TransitResult};
use conclave_core::access::roles::Action;
use conclave_crypto::algorithm::rsa_oaep::OaepHash;
use conclave_crypto::transit::byok;
use conclave_formats::Reason;
use conclave_proto::rpc;
use conclave_proto::v1::{self, TransitOperation};
use data_encoding::BASE64;
use serde_json::{Map, json};
use zeroize::Zeroizing;

impl NamedKey<'_> {
    pub(super) async fn export_wrapped(
        &self,
        destination: &str,
        version: Option<&str>,
    ) -> TransitResult {
        let hash = OaepHash::named(&self.request.params().text("hash")?.to_ascii_lowercase())
            .ok_or_else(|| Failure::bad("hash: must be SHA1, SHA256, SHA384 or SHA512"))?;
        let key = self.get_all_versions_for(Action::ExportKey).await?;
        let versions = selected_versions(&key, version)?;
        // One by one, because a wrapped export has no empty form.
        versions.chunks(1).try_for_each(check_has_private_key)?;
        let public_key = NamedKey::new(self.request, destination)?.rsa_public_key().await?;
        let mut keys = Map::new();
        for output in self.on_versions(&key, TransitOperation::Export, &versions).await? {
            let v1::TransitOutput { version, plaintext, mac_key, .. } = output?;
            let (material, _mac_key) = (Zeroizing::new(plaintext), Zeroizing::new(mac_key));
            let random = v1::RandomRequest { bytes: byok::TEMPORARY_KEY_LEN };
            let temporary_key =
                Zeroizing::new(self.request.call::<rpc::Random>(random).await?.bytes);
            let wrapped =
                byok::wrap(&public_key, hash, &temporary_key, &material).ok_or_else(|| {
                    Failure::bad(format!("version {version} has no material to wrap"))
                })?;
            keys.insert(version.to_string(), BASE64.encode(&wrapped).into());
        }
        let kind = type_of(self.portable(&key)?.algorithm);
        Ok(Reply::data(&json!({ "name": self.name, "type": kind, "keys": keys })))
    }

    /// Returns the SubjectPublicKeyInfo of the latest version.
    async fn rsa_public_key(&self) -> TransitResult<Vec<u8>> {
        let key = self.get_for(Action::Verify).await?;
        if self.portable(&key)?.algorithm.rsa_bits().is_none() {
            let problem = format!("the destination {} is no RSA key; name one that is", self.name);
            return Err(Failure::bad(problem).because(Reason::KeyKind));
        }
        let latest = selected_versions(&key, Some("latest"))?;
        let output = self.on_versions(&key, TransitOperation::PublicKey, &latest).await?.pop();
        Ok(output.ok_or_else(|| Failure::internal("an item has no result"))??.public_key)
    }
}
