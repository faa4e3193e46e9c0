//! What callers do with keys.

use minicbor::{Decode, Encode};

/// What a caller asked for. The numbers are part of formats: they are only added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Operation {
    /// Encryption under the primary version of a key.
    #[n(1)]
    Encrypt = 1,
    /// Decryption under the version that a ciphertext names.
    #[n(2)]
    Decrypt = 2,
    /// A fresh data key, plain and wrapped.
    #[n(3)]
    GenerateDataKey = 3,
    /// Random bytes.
    #[n(4)]
    Random = 4,
    /// Encryption under the newest version of what an older one has encrypted.
    #[n(5)]
    Rewrap = 5,
    /// Material that was given out.
    #[n(6)]
    ExportKey = 6,
    /// Any other call that a node refused. The reason begins with the name of the call, see
    /// [`crate::journal::Use::names`].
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
    /// All that use a key, or could.
    pub const ALL: [Operation; 6] = [
        Operation::Encrypt,
        Operation::Decrypt,
        Operation::GenerateDataKey,
        Operation::Random,
        Operation::Rewrap,
        Operation::ExportKey,
    ];

    /// All that a journal can hold.
    pub(crate) fn recorded() -> impl Iterator<Item = Operation> {
        use Operation::{Call, ReadBackup, SendSnapshot, WriteBackup};
        Operation::ALL.into_iter().chain([Call, ReadBackup, WriteBackup, SendSnapshot])
    }

    /// Its name in a record that is shown.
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
