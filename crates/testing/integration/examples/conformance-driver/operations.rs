//! Maps each operation of the protocol to the SDK's method.

use std::io::Cursor;

use conclave_client::{Client, Error, LocalCipher, Record, v1};
use serde_json::{Value, json};

use crate::calls;
use crate::protocol::{Fields, decode_bytes, encode_bytes};

/// A request whose common fields are decoded once for all repetitions.
pub struct Operation<'a> {
    request: Fields<'a>,
    name: &'a str,
    client: Client,
    local: LocalCipher,
    data: Vec<u8>,
    record_id: Vec<u8>,
}

impl<'a> Operation<'a> {
    pub fn new(client: &Client, request: Fields<'a>) -> Result<Self, Error> {
        let mut client = client.with_context(request.bytes("context"));
        if let Some(reason) = request.optional_text("approval_reason") {
            client = client.with_approval_reason(reason)?;
        }

        let mut local = client
            .local(request.text("key"))
            .with_associated_data(request.bytes("aad"))
            .with_previous_keys(request.texts("previous_keys"));
        if request.flag("accept_unbound") {
            local = local.accepting_unbound();
        }

        let data = request.bytes("data");
        let record_id = request.bytes("record_id");
        Ok(Self { request, name: request.text("op"), client, local, data, record_id })
    }

    pub async fn run(&self) -> Result<Value, Error> {
        // Boxed, because unoptimized futures of this many calls would overflow a thread's stack.
        match self.name {
            "call" => calls::call(&self.client, self.request).await,
            "local.encrypt" | "local.decrypt" => self.message().await.map(encode_bytes),
            "encrypt_stream" | "decrypt_stream" => Box::pin(self.stream()).await.map(encode_bytes),
            name if name.starts_with("local.") => Box::pin(self.column()).await,
            _ => Box::pin(self.remote()).await,
        }
    }

    /// Encoding a local message would take longer than encrypting it.
    pub async fn run_without_result(&self) -> Result<(), Error> {
        match self.name {
            "local.encrypt" | "local.decrypt" => self.message().await.map(drop),
            _ => self.run().await.map(drop),
        }
    }

    async fn message(&self) -> Result<Vec<u8>, Error> {
        match self.name {
            "local.encrypt" => self.local.encrypt_record(&self.data, &self.record_id).await,
            _ => self.local.decrypt_record(&self.data, &self.record_id).await,
        }
    }

    /// Returns the key that a decryption is restricted to.
    fn expected_key(&self) -> Option<&str> {
        self.request.optional_text("key").filter(|key| !key.is_empty())
    }

    async fn remote(&self) -> Result<Value, Error> {
        let Self { client, request, .. } = self;
        let key = request.text("key");
        let data = self.data.clone();
        let aad = request.bytes("aad");
        let version = request.number("version").unwrap_or(0) as u32;
        let salt_length = request.number("salt_length").map(|length| length as u32);

        Ok(match self.name {
            "encrypt" if version == 0 => {
                encode_bytes(client.encrypt(key, data, aad).await?.ciphertext)
            }
            "encrypt" => {
                encode_bytes(client.encrypt_with_version(key, version, data, aad).await?.ciphertext)
            }
            "decrypt" => {
                encode_bytes(client.decrypt(data, aad, self.expected_key()).await?.plaintext)
            }
            "rewrap" => {
                encode_bytes(client.rewrap(data, aad, self.expected_key()).await?.ciphertext)
            }
            "sign" => {
                let request = v1::SignRequest {
                    key: key.into(),
                    message: data,
                    jws: request.flag("jws"),
                    version,
                    salt_length,
                    ..Default::default()
                };
                encode_bytes(client.sign(request).await?.signature)
            }
            "verify" => {
                let request = v1::VerifyRequest {
                    key: key.into(),
                    message: data,
                    signature: request.bytes("signature"),
                    version,
                    salt_length,
                    ..Default::default()
                };
                client.verify(request).await?.valid.into()
            }
            "decapsulate" => {
                encode_bytes(client.decapsulate_with_version(key, version, data).await?.plaintext)
            }
            "derive_shared_secret" => encode_bytes(
                client.derive_shared_secret_with_version(key, version, data).await?.plaintext,
            ),
            "inspect" => {
                let info = conclave_client::inspect(&data)?;
                let key_id = info.key_id.to_string();
                json!({"kind": info.kind.as_str(), "key_id": key_id, "version": info.version})
            }
            "cache_stats" => {
                let stats = client.cache_stats();
                json!({
                    "hits": stats.hits,
                    "misses": stats.misses,
                    "evictions": stats.evictions,
                    "entries": stats.entries,
                    "capacity": stats.capacity,
                })
            }
            "log_indexes" => json!({"first": client.first_index(), "seen": client.seen_index()}),
            "renew_token_file" => {
                calls::to_json("conclave.v1.Token", &client.renew_token_file().await?)
            }
            unknown => panic!("unknown operation {unknown}"),
        })
    }

    async fn stream(&self) -> Result<Vec<u8>, Error> {
        let Self { client, request, .. } = self;
        let key = request.text("key");
        let aad = request.bytes("aad");
        let source = Cursor::new(self.data.clone());
        let mut target = Vec::new();

        match (self.name, request.flag("asynchronous")) {
            ("encrypt_stream", true) => {
                client.encrypt_async_stream(key, aad, source, &mut target).await?;
            }
            ("encrypt_stream", false) => {
                (_, target) = client.encrypt_stream(key, aad, source, target).await?;
            }
            (_, true) => {
                client.decrypt_async_stream(self.expected_key(), aad, source, &mut target).await?;
            }
            (_, false) => {
                (_, target) =
                    client.decrypt_stream(self.expected_key(), aad, source, target).await?;
            }
        }
        Ok(target)
    }

    /// Runs the local operations on many records and on index values.
    async fn column(&self) -> Result<Value, Error> {
        let Self { local, request, data, .. } = self;
        let column = request.optional_text("column");
        let encode_all = |values: Vec<Vec<u8>>| values.into_iter().map(encode_bytes).collect();

        let rows: Vec<_> = request
            .list("records")
            .iter()
            .map(|record| ["data", "aad", "record_id"].map(|name| Fields(record).bytes(name)))
            .collect();
        let records: Vec<_> = rows
            .iter()
            .map(|[data, aad, id]| Record::new(data).with_associated_data(aad).with_record_id(id))
            .collect();

        Ok(match self.name {
            "local.load" => {
                let tenants: Vec<_> = request.list("tenants").iter().map(decode_bytes).collect();
                local.load(&tenants).await?;
                Value::Null
            }
            "local.index" => encode_bytes(local.index(column.unwrap(), data).await?),
            "local.lookup" => encode_all(local.lookup(column.unwrap(), data).await?),
            "local.decrypt_many" => encode_all(local.decrypt_many(&records).await?),
            "local.rewrap" => encode_all(local.rewrap(&records).await?),
            "local.reencrypt" => {
                let rows = match request.seconds("timeout") {
                    Some(timeout) => local.reencrypt_within(&records, column, timeout).await?,
                    None => local.reencrypt(&records, column).await?,
                };
                let encode_row = |row: conclave_client::Reencrypted| {
                    let index = row.index.map(encode_bytes);
                    json!({"message": encode_bytes(row.message), "index": index})
                };
                rows.into_iter().map(encode_row).collect()
            }
            unknown => panic!("unknown operation {unknown}"),
        })
    }
}
