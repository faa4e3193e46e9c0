//! Whether nodes may store the wrapping keys under a hardware device, and the custodians' votes to allow it.

use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::CeremonyId;
use conclave_formats::names;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The highest platform configuration register (PCR) of a TPM.
const MAX_PCR: u8 = 23;
/// PKCS #11 fixes the size of a token's label.
const MAX_TOKEN_LABEL_BYTES: usize = 32;
const MAX_KEY_LABEL_BYTES: usize = 128;

/// The kind of hardware that protects each node's stored wrapping keys.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum UnsealDevice {
    /// The host's TPM.
    #[n(0)]
    Tpm {
        /// The registers whose values must be unchanged.
        #[n(0)]
        pcrs: BTreeSet<u8>,
    },
    /// An AES key on a PKCS #11 token.
    #[n(1)]
    Pkcs11 {
        /// The label of the token.
        #[n(0)]
        token: String,
        /// The label of the key.
        #[n(1)]
        key: String,
    },
}

/// The auto-unseal setting of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AutoUnsealRecord {
    /// The device that a threshold of custodians has allowed; `None` while votes are still missing.
    #[n(0)]
    pub device: Option<UnsealDevice>,
    /// Each share's latest vote, by share index. A share cannot displace the vote of another.
    #[n(1)]
    pub votes: BTreeMap<u8, AutoUnsealVote>,
    /// The log index of the vote that last reached the threshold. A node whose keys were stored before it stores them
    /// again. `None` if that vote was cast below feature level 14.
    #[n(2)]
    pub decided_at_index: Option<u64>,
}

/// A custodian's vote for a device.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AutoUnsealVote {
    /// The device that the custodian allows.
    #[n(0)]
    pub device: UnsealDevice,
    /// When the vote expires, in milliseconds since the Unix epoch.
    #[n(1)]
    pub expires_at_ms: u64,
}

/// A node's latest use of its device. It is part of the node's status report, and not of the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeviceCheck {
    /// When the use ended, in milliseconds since the Unix epoch.
    #[n(0)]
    pub at_ms: u64,
    /// The warnings of a device that worked. A failure is an alarm instead.
    #[n(1)]
    pub warnings: Vec<DeviceWarning>,
}

/// Something that an operator should know about a device that works.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeviceWarning {
    /// What was found.
    #[n(0)]
    pub text: String,
    /// What the operator should do.
    #[n(1)]
    pub next: String,
}

impl DeviceWarning {
    /// Creates a warning from its text and the next step.
    pub fn new(text: impl Into<String>, next: impl Into<String>) -> Self {
        Self { text: text.into(), next: next.into() }
    }
}

impl UnsealDevice {
    /// Checks the registers or labels.
    ///
    /// # Errors
    /// The rule that they break.
    pub fn check(&self) -> Result<(), String> {
        let check_label = |what: &str, label: &str, max: usize| {
            let is_visible = !label.contains(|c: char| c.is_control() || names::is_hidden(c));
            match is_visible && (1..=max).contains(&label.len()) && label.trim() == label {
                true => Ok(()),
                false => Err(format!(
                    "a {what} label has 1 to {max} bytes of visible text, without spaces around it"
                )),
            }
        };
        match self {
            Self::Tpm { pcrs } if pcrs.last().is_some_and(|last| *last <= MAX_PCR) => Ok(()),
            Self::Tpm { .. } => Err(format!("name at least one PCR, each from 0 to {MAX_PCR}")),
            Self::Pkcs11 { token, key } => check_label("token", token, MAX_TOKEN_LABEL_BYTES)
                .and(check_label("key", key, MAX_KEY_LABEL_BYTES)),
        }
    }

    /// Returns the hash of the device's description, which a share signs.
    pub(crate) fn id(&self) -> CeremonyId {
        let mut form = CanonicalHasher::new("conclave auto-unseal v1");
        match self {
            Self::Tpm { pcrs } => form.text("tpm").bytes(&Vec::from_iter(pcrs.iter().copied())),
            Self::Pkcs11 { token, key } => form.text("pkcs11").text(token).text(key),
        };
        CeremonyId(form.id())
    }
}

impl fmt::Display for UnsealDevice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tpm { pcrs } => {
                let pcrs: Vec<String> = pcrs.iter().map(u8::to_string).collect();
                write!(f, "TPM, PCR {}", pcrs.join(","))
            }
            Self::Pkcs11 { token, key } => write!(f, "PKCS #11 token {token:?}, key {key:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signed_ids_of_devices_are_stable() {
        let token = UnsealDevice::Pkcs11 { token: "hsm".to_owned(), key: "conclave".to_owned() };
        let ids = [UnsealDevice::Tpm { pcrs: [0, 7].into() }, token]
            .map(|device| device.id().to_string());
        assert_eq!(
            ids,
            ["b90c4862-410a-88eb-8be8-be91d008ec29", "0f73ff58-eafc-8c7b-b9c6-c0ba1bda6a38"]
        );
    }
}
