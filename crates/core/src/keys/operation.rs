//! The operations that the data-plane audit log and the usage statistics distinguish.

use minicbor::{Decode, Encode};

/// A data-plane operation. The numbers are part of stored formats and must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Operation {
    /// Encryption under the primary version of a key.
    #[n(1)]
    Encrypt = 1,
    /// Decryption under the version that a ciphertext names.
    #[n(2)]
    Decrypt = 2,
    /// Generation of a data key, returned in plaintext and wrapped form.
    #[n(3)]
    GenerateDataKey = 3,
    /// Generation of random bytes.
    #[n(4)]
    Random = 4,
    /// Re-encryption of a ciphertext under the newest key version.
    #[n(5)]
    Rewrap = 5,
    /// Export of key material.
    #[n(6)]
    ExportKey = 6,
    /// Any other call that a node refused. The reason begins with the name of the call, see
    /// [`crate::audit::journal::JournalRecord::names`].
    #[n(7)]
    Call = 7,
    /// A caller downloaded a backup.
    #[n(8)]
    ReadBackup = 8,
    /// The node wrote a scheduled backup.
    #[n(9)]
    WriteBackup = 9,
    /// The node sent its state to another member.
    #[n(10)]
    SendSnapshot = 10,
}

impl Operation {
    /// The cryptographic operations, excluding refused calls, backups and snapshots.
    pub const ALL: [Operation; 6] = [
        Operation::Encrypt,
        Operation::Decrypt,
        Operation::GenerateDataKey,
        Operation::Random,
        Operation::Rewrap,
        Operation::ExportKey,
    ];

    /// All operations that can appear in a data-plane audit log.
    pub(crate) fn recorded() -> impl Iterator<Item = Operation> {
        use Operation::{Call, ReadBackup, SendSnapshot, WriteBackup};
        Operation::ALL.into_iter().chain([Call, ReadBackup, WriteBackup, SendSnapshot])
    }

    /// The operation's name in displayed audit records.
    pub const fn as_str(self) -> &'static str {
        match self {
            Operation::Encrypt => "Encrypt",
            Operation::Decrypt => "Decrypt",
            Operation::GenerateDataKey => "GenerateDataKey",
            Operation::Random => "Random",
            Operation::Rewrap => "Rewrap",
            Operation::ExportKey => "ExportKey",
            Operation::Call => "Call",
            Operation::ReadBackup => "ReadBackup",
            Operation::WriteBackup => "WriteBackup",
            Operation::SendSnapshot => "SendSnapshot",
        }
    }
}
