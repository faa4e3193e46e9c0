//! The keys that the rows act on.

use super::world::{HELLO, World};
use conclave_api::testing::HOUR;
use conclave_formats::Algorithm;
use serde_json::{Value, json};

/// The description of every key.
pub const DESCRIPTION: &str = "only for readers";

/// A key's algorithm and state. It is an enabled AES key unless its name says otherwise.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyFixture {
    /// An exportable transit key with a rotation schedule.
    Cipher,
    /// Has a second version, and permits only that.
    Trimmable,
    /// Has a second version, and a ciphertext of the first.
    Rotated,
    /// A cipher that allows local encryption.
    Cacheable,
    /// The same with message format 2. Its ciphertext is the header of a message.
    DerivesBranchKeys,
    Convergent,
    Signing,
    Mac,
    RsaOaep,
    TransitRsa,
    Agreement,
    Encapsulation,
    Secret,
    /// An active object that encrypts and decrypts.
    Object,
    /// An object that has not been activated, with [`DESCRIPTION`] in its attribute `x-note`.
    InactiveObject,
    /// Has two versions.
    Imported,
    AwaitsImport,
    Registered,
    DualAuth,
    Disabled,
    PendingDeletion,
    Destroyed,
    Purged,
}

#[derive(Clone)]
pub struct Key {
    pub id: String,
    pub alias: String,
    pub fixture: KeyFixture,
    /// A ciphertext of the first version, without associated data.
    pub old_ciphertext: String,
}

impl World {
    /// Returns a key for a call. Only one that `will_change` is not shared with other calls.
    pub async fn key(&mut self, fixture: KeyFixture, will_change: bool) -> Key {
        if let Some(key) = self.keys.get(&fixture).filter(|_| !will_change) {
            return key.clone();
        }
        let key = self.new_key(fixture).await;
        if !will_change {
            self.keys.insert(fixture, key.clone());
        }
        key
    }

    /// Gives the key what would keep roles from being bound on it.
    pub async fn finish(&self, key: &Key) {
        if key.fixture == KeyFixture::DualAuth {
            self.prepare("SetKeyPolicy", json!({"key": key.id, "extras": {"dualAuth": true}}))
                .await;
        }
    }

    async fn new_key(&mut self, fixture: KeyFixture) -> Key {
        use KeyFixture::*;
        let algorithm = match fixture {
            Signing => Algorithm::EcdsaP256,
            Mac => Algorithm::HmacSha256,
            RsaOaep => Algorithm::RsaOaep2048,
            TransitRsa => Algorithm::Rsa2048,
            Agreement => Algorithm::EcdhP256,
            Encapsulation => Algorithm::MlKem768,
            Secret => Algorithm::Secret,
            Cacheable | DerivesBranchKeys => Algorithm::Aes256GcmSiv,
            _ => Algorithm::Aes256Gcm,
        };
        let alias = self.new_name();
        let mut request =
            json!({"alias": alias, "algorithm": algorithm.name(), "description": DESCRIPTION});
        let is_convergent = fixture == Convergent;
        if matches!(fixture, Cipher | Convergent | Signing | TransitRsa) {
            let features = json!({"derived": is_convergent, "convergent": is_convergent});
            request["options"] =
                json!({"transit": {"features": features, "allowPlaintextBackup": true}});
            (request["exportable"], request["rotateEveryS"]) = (true.into(), (90 * 86_400).into());
        }
        match fixture {
            Imported => request["plain"] = self.material().into(),
            AwaitsImport => request["options"] = json!({"awaitsImport": true}),
            _ => {}
        }
        if matches!(fixture, Object | InactiveObject) {
            let mut request = json!({"randomBytes": 32, "encrypts": true, "decrypts": true});
            match fixture {
                Object => {
                    request["activeFrom"] = "1970-01-01T00:00:00Z".into();
                    request["attributes"] =
                        crate::protocols::kmip_client::native_aes_attributes().into();
                }
                _ => request["attributes"] = json!([{"name": "x-note", "text": DESCRIPTION}]),
            }
            let id = text(&self.prepare("CreateObject", request).await["keyId"]);
            self.prepare("AddAlias", json!({"key": id, "alias": alias})).await;
            return Key { id, alias, fixture, old_ciphertext: String::new() };
        }
        let created = self
            .prepare(if fixture == Imported { "ImportKey" } else { "CreateKey" }, request)
            .await;
        let mut key =
            Key { id: text(&created["keyId"]), alias, fixture, old_ciphertext: String::new() };
        if fixture == Rotated {
            let encrypted =
                self.prepare("Encrypt", json!({"key": key.id, "plaintext": HELLO})).await;
            key.old_ciphertext = text(&encrypted["ciphertext"]);
        }
        self.bring_into_state(&key).await;
        key
    }

    async fn bring_into_state(&mut self, key: &Key) {
        use KeyFixture::*;
        let named = || json!({"key": key.id});
        let policy = |transit: Value| json!({"key": key.id, "transit": transit});
        let steps = match key.fixture {
            Cipher => vec![("SetKeyPolicy", policy(json!({"deletionAllowed": true})))],
            Rotated => vec![("RotateKey", named())],
            Cacheable => vec![("SetCacheAge", json!({"key": named()["key"], "maxCacheAgeS": 60}))],
            DerivesBranchKeys => vec![
                ("SetCacheAge", json!({"key": named()["key"], "maxCacheAgeS": 60})),
                ("SetMessageFormat", json!({"key": named()["key"], "messageFormat": 2})),
            ],
            Trimmable => {
                let minimums = json!({"minEncryptionVersion": 2, "minDecryptionVersion": 2});
                vec![("RotateKey", named()), ("SetKeyPolicy", policy(minimums))]
            }
            Imported => vec![("ImportKey", json!({"into": key.id, "plain": self.material()}))],
            Registered => vec![("RegisterResource", json!({"key": key.id, "resource": "bucket"}))],
            Disabled => vec![("DisableKey", named())],
            PendingDeletion | Destroyed | Purged => vec![("DeleteKey", named())],
            _ => Vec::new(),
        };
        let mut last = Value::Null;
        for (rpc, request) in steps {
            last = self.prepare(rpc, request).await;
        }
        if matches!(key.fixture, Destroyed | Purged)
            && !last["key"]["deletion"]["destroyedAt"].is_string()
        {
            self.prepare("DeleteNow", named()).await;
        }
        // Let the cooldowns pass, and the time before a purge.
        match key.fixture {
            Destroyed | Purged => self.node.cluster.clock.advance_ms(5 * HOUR),
            Disabled | Imported => self.node.cluster.clock.advance_ms(2 * HOUR),
            _ => {}
        }
        if key.fixture == Purged {
            self.prepare_as_colleague("PurgeKey", named()).await;
        }
    }
}

pub fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}
