//! Signs approvals as `ssh-keygen -Y sign` does with an Ed25519 key. It shares no code with the verifier.

use crate::signing;
use aws_lc_rs::digest::{SHA256, SHA512, digest};

/// A numbered key of [`signing`], with the settings of its signatures.
#[derive(Clone, Copy)]
pub struct SshSigner {
    /// The number of the key.
    pub number: u8,
    /// The FIDO application, for a security key.
    pub application: Option<&'static str>,
    /// The flags that a security key reports.
    pub flags: u8,
    /// The namespace of the signatures.
    pub namespace: &'static str,
}

impl SshSigner {
    /// A security key that is touched for each signature.
    pub const fn security_key(number: u8) -> Self {
        Self { number, application: Some("ssh:"), flags: 1, namespace: "conclave-approval" }
    }

    /// An ordinary key, as in `ssh-agent`.
    pub const fn ordinary(number: u8) -> Self {
        Self { application: None, ..Self::security_key(number) }
    }

    /// The public key in the binary encoding of SSH.
    pub fn public(&self) -> Vec<u8> {
        let application = self.application.map(string).unwrap_or_default();
        [string(self.key_type()), string(signing::public(self.number)), application].concat()
    }

    /// Returns the signature of a request, without its armor.
    pub fn sign(&self, digest_hex: &str) -> Vec<u8> {
        let magic = b"SSHSIG".to_vec();
        let settings = [self.namespace, "", "sha512"].map(string).concat();
        let hashed = digest(&SHA512, format!("{digest_hex}\n").as_bytes());
        let mut message = [magic.clone(), settings.clone(), string(hashed)].concat();

        let mut flags_and_counter = Vec::new();
        if let Some(application) = self.application {
            let sha256 = |data: &[u8]| digest(&SHA256, data).as_ref().to_vec();
            flags_and_counter = vec![self.flags, 0, 0, 0, 7];
            message = [sha256(application.as_bytes()), flags_and_counter.clone(), sha256(&message)]
                .concat();
        }

        let bare = signing::sign(self.number, &message);
        let signature = [string(self.key_type()), string(bare), flags_and_counter].concat();
        let version = 1_u32.to_be_bytes().to_vec();
        [magic, version, string(self.public()), settings, string(signature)].concat()
    }

    fn key_type(&self) -> &'static str {
        if self.application.is_some() { "sk-ssh-ed25519@openssh.com" } else { "ssh-ed25519" }
    }
}

pub(crate) fn string(value: impl AsRef<[u8]>) -> Vec<u8> {
    let bytes = value.as_ref();
    [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat()
}
