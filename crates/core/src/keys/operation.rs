//! The table of operations: everything that authorization, approvals, the lifecycle, usage limits and the audit log need
//! to know about one.

use super::lifecycle::KeyAction;
use crate::access::roles::Action;
use crate::codec::hex;
use aws_lc_rs::digest::{SHA256, digest};
use conclave_formats::KeyKind;
use minicbor::{Decode, Encode};

/// Declares [`Operation`] together with its table, so that no operation lacks a row.
macro_rules! operations {
    ($($(#[$doc:meta])* $name:ident = $number:tt => $spec:expr,)*) => {
        /// An operation in the data-plane audit log. The numbers are stored and must never change.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
        #[cbor(index_only)]
        pub enum Operation {
            $($(#[$doc])* #[n($number)] $name = $number,)*
        }

        impl Operation {
            /// All operations.
            pub const ALL: [Operation; [$($number),*].len()] = [$(Operation::$name),*];

            /// Returns the operation's row of the table.
            pub const fn spec(self) -> OperationSpec {
                match self {
                    $(Operation::$name => $spec,)*
                }
            }

            /// The name in audit records, usage statistics and metrics.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Operation::$name => stringify!($name),)*
                }
            }
        }

        $(const _: () = if let OperationSpec::KeyUse(spec) = Operation::$name.spec() {
            assert!(spec.action.is_use(), "the action of a key use must have the effect `Use`");
        };)*
    };
}

operations! {
    /// Encryption under the primary version of a key.
    Encrypt = 1 => OperationSpec::KeyUse(KeyUseSpec {
        action: Action::Encrypt,
        lifecycle: KeyAction::Encrypt,
        key: RequiredKeyKind::Kind(KeyKind::Aead),
        counts_against_limit: true,
        bypassed_by_export: false,
    }),
    /// Decryption under the version that a ciphertext names.
    Decrypt = 2 => OperationSpec::KeyUse(KeyUseSpec {
        action: Action::Decrypt,
        lifecycle: KeyAction::Decrypt,
        key: RequiredKeyKind::Kind(KeyKind::Aead),
        counts_against_limit: false,
        bypassed_by_export: true,
    }),
    /// Generation of a data key, returned in plaintext and wrapped form.
    GenerateDataKey = 3 => Operation::Encrypt.spec(),
    /// Generation of random bytes.
    Random = 4 => OperationSpec::Keyless,
    /// Re-encryption of a ciphertext under the newest key version.
    Rewrap = 5 => OperationSpec::KeyUse(KeyUseSpec {
        action: Action::Rewrap,
        lifecycle: KeyAction::Rewrap,
        key: RequiredKeyKind::Kind(KeyKind::Aead),
        counts_against_limit: true,
        bypassed_by_export: false,
    }),
    /// Export of key material.
    ExportKey = 6 => OperationSpec::KeyUse(KeyUseSpec {
        action: Action::ExportKey,
        lifecycle: KeyAction::Export,
        key: RequiredKeyKind::Exportable,
        counts_against_limit: false,
        bypassed_by_export: false,
    }),
    /// Any other call that a node refused. The reason begins with the name of the call, see
    /// [`crate::audit::journal::DataPlaneRecord::names`].
    Call = 7 => OperationSpec::AuditOnly,
    /// A caller downloaded a backup.
    ReadBackup = 8 => OperationSpec::AuditOnly,
    /// The node wrote a scheduled backup.
    WriteBackup = 9 => OperationSpec::AuditOnly,
    /// The node sent its state to another member.
    SendSnapshot = 10 => OperationSpec::AuditOnly,
}

/// What kind of operation an [`Operation`] is.
#[derive(Clone, Copy, Debug)]
pub enum OperationSpec {
    /// A data-plane call that uses a key.
    KeyUse(KeyUseSpec),
    /// A data-plane call that needs no key.
    Keyless,
    /// An event that only shares the data-plane audit log. It has no latency metric.
    AuditOnly,
}

/// The decisions that an operation on a key needs.
#[derive(Clone, Copy, Debug)]
pub struct KeyUseSpec {
    /// The permission. Approval policies name it too, and it gives the feature level.
    pub action: Action,
    /// The row of the lifecycle table that says in which key states the operation is allowed.
    pub lifecycle: KeyAction,
    /// The keys that support the operation.
    pub key: RequiredKeyKind,
    /// Whether the operation protects new data with the primary version, and so counts against a usage limit.
    pub counts_against_limit: bool,
    /// Whether exported material would let a caller achieve what an approval policy on this operation prevents. Such a
    /// policy then covers export too.
    pub bypassed_by_export: bool,
}

/// The keys that support an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredKeyKind {
    /// Keys whose algorithm is of this kind.
    Kind(KeyKind),
    /// Keys of any algorithm that were created as exportable.
    Exportable,
}

impl Operation {
    /// Returns the decisions for this operation, if it uses a key.
    pub const fn key_use(self) -> Option<KeyUseSpec> {
        if let OperationSpec::KeyUse(spec) = self.spec() { Some(spec) } else { None }
    }

    /// Returns the rows of all operations that use a key.
    pub(crate) fn key_uses() -> impl Iterator<Item = KeyUseSpec> {
        Operation::ALL.into_iter().filter_map(Operation::key_use)
    }

    /// Whether clients call this operation on the data plane.
    pub fn is_data_plane(self) -> bool {
        !matches!(self.spec(), OperationSpec::AuditOnly)
    }
}

/// A key use as approvers see it. It never contains a hash of plaintext, which would let a reader test guesses.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum KeyUsePurpose {
    /// Encrypt data.
    #[n(0)]
    Encrypt {
        /// The size of the plaintext in bytes.
        #[n(0)]
        bytes: u64,
    },
    /// Generate a data key.
    #[n(1)]
    DataKey {
        /// The size of the data key in bytes.
        #[n(0)]
        bytes: u64,
    },
    /// Decrypt a ciphertext.
    #[n(2)]
    Decrypt {
        /// The SHA-256 hash of the ciphertext.
        #[cbor(n(0), with = "minicbor::bytes")]
        ciphertext: [u8; 32],
    },
    /// Re-encrypt a ciphertext under the newest key version.
    #[n(3)]
    Rewrap {
        /// The SHA-256 hash of the ciphertext.
        #[cbor(n(0), with = "minicbor::bytes")]
        ciphertext: [u8; 32],
    },
    /// Export the key material.
    #[n(4)]
    Export {
        /// The key version to export.
        #[n(0)]
        version: u32,
    },
}

impl KeyUsePurpose {
    /// Describes the decryption of `ciphertext`.
    pub fn decrypt(ciphertext: &[u8]) -> Self {
        Self::Decrypt { ciphertext: sha256(ciphertext) }
    }

    /// Describes the re-encryption of `ciphertext`.
    pub fn rewrap(ciphertext: &[u8]) -> Self {
        Self::Rewrap { ciphertext: sha256(ciphertext) }
    }

    /// The operation that this use performs.
    pub fn operation(&self) -> Operation {
        match self {
            Self::Encrypt { .. } => Operation::Encrypt,
            Self::DataKey { .. } => Operation::GenerateDataKey,
            Self::Decrypt { .. } => Operation::Decrypt,
            Self::Rewrap { .. } => Operation::Rewrap,
            Self::Export { .. } => Operation::ExportKey,
        }
    }

    /// The action that the caller's roles must permit.
    pub fn action(&self) -> Action {
        self.operation().key_use().expect("every purpose is a key use").action
    }

    /// Describes the use of `key` in words, for approvers.
    pub(crate) fn describe(&self, key: &str) -> String {
        match self {
            Self::Encrypt { bytes } => format!("encrypt one {bytes}-byte plaintext with {key}"),
            Self::DataKey { bytes } => {
                format!("generate one {bytes}-byte data key with {key}")
            }
            Self::Decrypt { ciphertext } => {
                format!("decrypt one ciphertext (SHA-256 {}) with {key}", hex(ciphertext))
            }
            Self::Rewrap { ciphertext } => {
                format!("rewrap one ciphertext (SHA-256 {}) with {key}", hex(ciphertext))
            }
            Self::Export { version } => {
                format!("export the material of version {version} of {key} once")
            }
        }
    }
}

fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut sha256 = [0; 32];
    sha256.copy_from_slice(digest(&SHA256, bytes).as_ref());
    sha256
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::approvals::policy::{ApprovalPolicy, CoveredActions};
    use crate::feature_levels::{IMPORTS, SUPPORTED};
    use conclave_formats::Algorithm;

    #[test]
    fn a_policy_covers_export_exactly_where_the_table_says_that_export_bypasses_it() {
        for spec in Operation::key_uses().filter(|it| it.action != Action::ExportKey) {
            let policy = ApprovalPolicy::dual(CoveredActions::Actions([spec.action].into()));
            assert_eq!(policy.covers(Action::ExportKey), spec.bypassed_by_export, "{spec:?}");
        }
    }

    #[test]
    fn every_action_and_algorithm_has_a_supported_feature_level() {
        assert!(Action::ALL.iter().all(|it| it.since() <= SUPPORTED));
        assert!(Algorithm::ALL.iter().all(|it| it.spec().since <= SUPPORTED));
        assert_eq!(Algorithm::Secret.spec().since, IMPORTS);
    }
}
