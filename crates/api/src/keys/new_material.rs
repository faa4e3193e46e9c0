//! The material of a new key version, generated or imported.

use super::KeysService;
use conclave_core::machine::command::Command;
use conclave_crypto::hierarchy::MAC_KEY_LEN;
use conclave_crypto::key_pair::import::{self, ImportError, ParsedPrivateKey};
use conclave_crypto::{KeyMaterial, SecretBytes};
use conclave_formats::limits::MAX_KEY_FILE;
use conclave_formats::{Algorithm, ImportedLen, KeyKind};
use conclave_service::error::ApiError;
use conclave_service::request::mutation::{AppliedMutation, Mutation, PrepareContext};
use zeroize::Zeroizing;

/// Bytes that a caller imports.
pub(super) struct GivenMaterial {
    pub(super) secret: SecretBytes,
    /// Whether bytes that look like hex or base64 are meant as they are.
    pub(super) is_literal: bool,
    pub(super) mac_key: Option<MacKey>,
}

/// The key of a transit key's HMACs.
pub(super) type MacKey = Box<Zeroizing<[u8; MAC_KEY_LEN]>>;

/// Gives a command the material for an algorithm.
pub(super) type MaterialSource<'a> = dyn FnMut(Algorithm) -> Result<KeyMaterial, ApiError> + 'a;

impl KeysService {
    /// Runs a mutation that adds a key version. Only an authorized caller gets as far as `prepare`, and only there is the
    /// algorithm known. If its material is slow to make, the attempt is abandoned, and repeated once that is ready.
    pub(super) async fn with_material(
        &self,
        mutation: Mutation<'_>,
        given: Option<&GivenMaterial>,
        prepare: &(
             dyn Fn(&PrepareContext<'_>, &mut MaterialSource<'_>) -> Result<Command, ApiError>
                 + Sync
         ),
    ) -> Result<AppliedMutation, ApiError> {
        let mut ready: Option<KeyMaterial> = None;
        loop {
            let mut missing = None;
            let mut attempt = |basis: &PrepareContext<'_>| {
                missing = None;
                let mut material = |algorithm: Algorithm| match (
                    ready.as_ref().filter(|it| it.algorithm() == algorithm),
                    given,
                ) {
                    (Some(ready), _) => Ok(ready.duplicate()),
                    (None, Some(given)) if !algorithm.is_key_pair() => given.symmetric(algorithm),
                    (None, None) if !algorithm.is_slow_to_generate() => {
                        Ok(KeyMaterial::generate(&*self.entropy, algorithm))
                    }
                    (None, _) => {
                        basis.point.check_level(algorithm.spec().since)?;
                        missing = Some(algorithm);
                        Err(ApiError::no_quorum("the key material is not ready"))
                    }
                };
                prepare(basis, &mut |algorithm| match given.and_then(|it| it.mac_key.as_ref()) {
                    Some(mac_key) => Ok(material(algorithm)?.with_mac_key(mac_key)),
                    None => material(algorithm),
                })
            };
            let done = self.mutations.run(Mutation { ..mutation }, &mut attempt).await;
            let Some(algorithm) = missing else { return done };
            ready = Some(match given.map(GivenMaterial::private_key).transpose()? {
                Some(key) => self
                    .key_use
                    .operations
                    .run(move || key.material(algorithm))
                    .await?
                    .map_err(refused)?,
                None => self.key_use.generate(algorithm, &self.key_use.generation).await?,
            });
        }
    }
}

impl GivenMaterial {
    fn private_key(&self) -> Result<ParsedPrivateKey, ApiError> {
        if self.secret.len() > MAX_KEY_FILE {
            return Err(ApiError::too_large("material", self.secret.len(), MAX_KEY_FILE));
        }
        ParsedPrivateKey::parse(self.secret.expose()).map_err(refused)
    }

    /// Returns the algorithm of the bytes, if they are a private key.
    pub(super) fn detected(&self) -> Result<Option<Algorithm>, ApiError> {
        match (self.secret.len() <= MAX_KEY_FILE)
            .then(|| ParsedPrivateKey::parse(self.secret.expose()))
        {
            None | Some(Err(ImportError::NotAKey)) => Ok(None),
            Some(key) => key.and_then(|key| key.algorithm(None)).map(Some).map_err(refused),
        }
    }

    /// Converts the bytes to the material of a symmetric key or a secret.
    pub(super) fn symmetric(&self, algorithm: Algorithm) -> Result<KeyMaterial, ApiError> {
        let (secret, is_key) = (&self.secret, algorithm.spec().kind != KeyKind::Secret);
        if let Some(encoding) =
            text_encoding(secret.expose()).filter(|_| is_key && !self.is_literal)
        {
            let problem = format!(
                "the {} bytes look like {encoding} text, not like raw key bytes",
                secret.len()
            );
            let next = format!(
                "decode the {encoding} first; if the characters themselves are the key, set `literal`"
            );
            return Err(ApiError::field("material", problem).with_next(next));
        }
        // The default algorithm takes any other bytes, as Key Protect does.
        let is_strict = is_key && algorithm != Algorithm::Aes256GcmSiv;
        let is_printable = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
        if is_strict
            && !self.is_literal
            && secret.len() >= 20
            && secret.expose().iter().all(is_printable)
        {
            let next = "decode it; if the characters themselves are the key, remove a final line break and set `literal`";
            return Err(
                ApiError::field("material", "this is text, not raw key bytes").with_next(next)
            );
        }
        let copy = SecretBytes::copy_from(secret.expose());
        let material = KeyMaterial::from_secret(algorithm, copy).map_err(|_| {
            match algorithm.spec().imported {
                ImportedLen::UpTo(_) if secret.is_empty() => {
                    ApiError::field("material", "a secret must not be empty")
                }
                ImportedLen::UpTo(max) => ApiError::too_large("material", secret.len(), max),
                ImportedLen::OneOf(_, rule) if secret.len() > 64 => {
                    let next = "a private key must be in PEM or DER; convert PKCS #12 with: openssl pkcs12 -nodes -nocerts";
                    ApiError::field("material", format!("{rule}, not {}", secret.len())).with_next(next)
                }
                ImportedLen::OneOf(_, rule) => {
                    ApiError::field("material", format!("{rule}, not {}", secret.len()))
                }
            }
        })?;
        if is_strict {
            // AES-SIV has two keys.
            let part = if algorithm == Algorithm::Aes256Siv { 32 } else { secret.len() };
            secret.expose().chunks(part).try_for_each(import::check_random).map_err(refused)?;
        }
        Ok(material)
    }
}

fn refused(error: ImportError) -> ApiError {
    let next = match error {
        ImportError::Weak(_) => "replace the key with a new one: `CreateKey`",
        ImportError::OtherAlgorithm { .. } => "import another key, or correct or omit `algorithm`",
        _ => "import an unencrypted private key of a supported algorithm",
    };
    ApiError::field("material", error).with_next(next)
}

/// Names the text encoding that `material` seems to have. A random key of 16 bytes passes for one with probability 2^-56.
fn text_encoding(material: &[u8]) -> Option<&'static str> {
    let text = material.trim_ascii();
    let is_base64 = |c: &u8| c.is_ascii_alphanumeric() || b"+/-_".contains(c);
    let unpadded = text.strip_suffix(b"==").or(text.strip_suffix(b"="));
    if text.len() < 16 {
        None
    } else if text.iter().all(u8::is_ascii_hexdigit) {
        Some("hex")
    } else {
        unpadded.filter(|text| text.iter().all(is_base64)).map(|_| "base64")
    }
}
