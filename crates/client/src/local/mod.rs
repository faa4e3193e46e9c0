//! Local encryption: messages are encrypted in this process, under cached branch keys that the cluster can withdraw.

mod branch_key;
pub(crate) mod cache;
mod watcher;

use std::sync::Arc;

use conclave_formats::ciphertext::local::{LocalMessage, MAX_PLAINTEXT_LEN};
use conclave_proto::{rpc, v1};
use zeroize::Zeroizing;

use crate::client::Client;
use crate::error::Error;
use crate::error_reason::Reason;
use branch_key::{BranchKey, invalid_message};
use cache::{FetchedKey, now_ms};

/// Encrypts and decrypts messages without a call for each. See [`Client::local`].
#[derive(Clone, Debug)]
pub struct LocalCipher {
    client: Client,
    key: String,
    associated_data: Vec<u8>,
}

impl Client {
    /// Returns a cipher that encrypts in this process, under `key` and this client's [context](Self::with_context). The key
    /// must [allow caching](Self::set_cache_age).
    ///
    /// Creating a cipher is cheap, because a client and its clones share one cache. While that holds keys, a thread listens
    /// for their withdrawal. A forked child must use a [detached](Self::detached) client.
    ///
    /// ```no_run
    /// # async fn example(client: conclave_client::Client) -> Result<(), conclave_client::Error> {
    /// let local = client.local("orders");
    /// let message = local.encrypt(b"attack at dawn").await?;
    /// assert_eq!(local.decrypt(&message).await?, b"attack at dawn");
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn local(&self, key: &str) -> LocalCipher {
        LocalCipher { client: self.clone(), key: key.to_owned(), associated_data: Vec::new() }
    }
}

impl LocalCipher {
    /// Returns a cipher whose messages are bound to this associated data. The cluster sees it and applies the conditions of
    /// role bindings to it, so each value has a branch key of its own. For a value that differs in each message, use
    /// [`Self::encrypt_record`].
    #[must_use]
    pub fn with_associated_data(&self, associated_data: Vec<u8>) -> Self {
        Self { associated_data, ..self.clone() }
    }

    /// Encrypts at most 16 MiB. The message is 139 bytes longer.
    ///
    /// # Errors
    /// `KEY_KIND` if the key does not allow caching, and otherwise as for [`Client::encrypt`].
    pub async fn encrypt(&self, plaintext: &[u8]) -> Result<Vec<u8>, Error> {
        self.encrypt_record(plaintext, &[]).await
    }

    /// Like [`Self::encrypt`], but the message decrypts only with the same `record_id`, such as a row's primary key.
    ///
    /// # Errors
    /// As for [`Self::encrypt`].
    pub async fn encrypt_record(
        &self,
        plaintext: &[u8],
        record_id: &[u8],
    ) -> Result<Vec<u8>, Error> {
        if plaintext.len() > MAX_PLAINTEXT_LEN {
            let message = format!(
                "the plaintext is {} bytes long; the limit is {MAX_PLAINTEXT_LEN}",
                plaintext.len()
            );
            return Err(Error::new(Reason::TooLarge, message, "encrypt it as a stream"));
        }
        self.branch_key(None).await?.encrypt(plaintext, record_id)
    }

    /// Decrypts a message of this key. If the key no longer allows caching, each message takes a call.
    ///
    /// # Errors
    /// As for [`Client::decrypt`].
    pub async fn decrypt(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.decrypt_record(message, &[]).await
    }

    /// Decrypts a message of [`Self::encrypt_record`].
    ///
    /// # Errors
    /// As for [`Client::decrypt`].
    pub async fn decrypt_record(&self, message: &[u8], record_id: &[u8]) -> Result<Vec<u8>, Error> {
        let message = LocalMessage::decode(message).map_err(invalid_message)?;
        self.branch_key(Some(message.wrapped_key)).await?.decrypt(&message, record_id)
    }

    /// Decrypts one message with a plain `Decrypt` call, and caches nothing. If the cipher's key is empty, the message may be
    /// of any key.
    ///
    /// # Errors
    /// As for [`Client::decrypt`].
    pub async fn decrypt_uncached(
        &self,
        message: &[u8],
        record_id: &[u8],
    ) -> Result<v1::DecryptAnswer, Error> {
        let message = LocalMessage::decode(message).map_err(invalid_message)?;
        let answer =
            self.client.call::<rpc::Decrypt>(self.decrypt_request(message.wrapped_key)).await?;
        let key = BranchKey::new(&Zeroizing::new(answer.plaintext), message.wrapped_key)?;
        Ok(v1::DecryptAnswer { plaintext: key.decrypt(&message, record_id)?, ..answer })
    }

    /// Returns the branch key in `wrapped`, or else one for new messages. The two are cached apart, because they need
    /// different permissions.
    async fn branch_key(&self, wrapped: Option<&[u8]>) -> Result<Arc<BranchKey>, Error> {
        let name = cache::name_of([
            self.key.as_bytes(),
            &self.client.context,
            &self.associated_data,
            wrapped.unwrap_or_default(),
        ]);
        match self.cached(&name)? {
            Some(key) => Ok(key),
            None => Box::pin(self.fetch(name, wrapped)).await,
        }
    }

    fn cached(&self, name: &[u8]) -> Result<Option<Arc<BranchKey>>, Error> {
        self.client.inner.branch_keys.get(name, &self.client.inner.caller.credentials)
    }

    async fn fetch(&self, name: Vec<u8>, wrapped: Option<&[u8]>) -> Result<Arc<BranchKey>, Error> {
        let Self { client, key, associated_data } = self.clone();
        let (cache, began) = (&client.inner.branch_keys, tokio::time::Instant::now());
        let fetch_lock = cache.fetch_lock(&name);
        let _turn = tokio::time::timeout(client.timeout / 2, fetch_lock.lock()).await;
        if let Some(key) = self.cached(&name)? {
            return Ok(key);
        }
        let caller = client.with_timeout(client.timeout.saturating_sub(began.elapsed()));
        let (asked_ms, credentials) = (now_ms(), client.inner.caller.credentials.current());
        let answer = match wrapped {
            Some(wrapped) => {
                caller.call::<rpc::DecryptBranchKey>(self.decrypt_request(wrapped)).await?
            }
            None => {
                let request = v1::GenerateBranchKeyRequest {
                    key: key.clone(),
                    associated_data: associated_data.clone(),
                    context: client.context.clone(),
                };
                caller.call::<rpc::GenerateBranchKey>(request).await?
            }
        };
        let v1::BranchKeyAnswer {
            plaintext,
            key_id,
            version,
            max_cache_age_s,
            seal_generation,
            ..
        } = answer;
        let branch_key = Arc::new(BranchKey::new(
            &Zeroizing::new(plaintext),
            wrapped.unwrap_or(&answer.wrapped),
        )?);
        if max_cache_age_s > 0 {
            let key = if key.is_empty() { key_id.clone() } else { key };
            let item = v1::CachedUse {
                key,
                key_id,
                version,
                associated_data,
                encrypts: wrapped.is_none(),
                seal_generation,
            };
            let fetched = FetchedKey {
                key: branch_key.clone(),
                item,
                credentials,
                asked_ms,
                max_cache_age_s,
            };
            cache.insert(name, fetched, || watcher::spawn(&client));
        }
        Ok(branch_key)
    }

    fn decrypt_request(&self, wrapped: &[u8]) -> v1::DecryptRequest {
        v1::DecryptRequest {
            ciphertext: wrapped.to_vec(),
            associated_data: self.associated_data.clone(),
            key: self.key.clone(),
            context: self.client.context.clone(),
        }
    }
}
