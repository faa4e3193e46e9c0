//! Erasure receipts, and the text that a member signs.

use crate::codec::Encodable;
use crate::ids::KeyspaceId;
use crate::limits;
use crate::seal::command_signing_key::is_signed;
use minicbor::{Decode, Encode};

/// The first line of a receipt's text.
pub const RECEIPT_FORMAT: &str = "conclave erasure receipt v1";

/// A member's statement that its files hold nothing more of the erasures up to a log index.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ErasureReceipt {
    /// The keyspace of the cluster.
    #[n(0)]
    pub keyspace: KeyspaceId,
    /// The member's node id.
    #[n(1)]
    pub node: u32,
    /// The member id.
    #[n(2)]
    pub member: u64,
    /// The receipt covers all erasures up to this log index.
    #[n(3)]
    pub covers: u64,
    /// The member's wall clock at the end of the pass, in milliseconds since the Unix epoch.
    #[n(4)]
    pub attested_at_ms: u64,
    /// The files that the pass replaced or removed.
    #[n(5)]
    pub erased: Vec<String>,
    /// The files that the pass left, although they may hold erased data.
    #[n(6)]
    pub kept: Vec<KeptFile>,
}

/// A file that is outside an erasure receipt, such as an older backup.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeptFile {
    /// The file's path.
    #[n(0)]
    pub name: String,
    /// When the backup schedule will delete the file, in cluster time; `None` if nothing will.
    #[n(1)]
    pub expires_ms: Option<u64>,
}

/// An erasure receipt with the signature of its member's node key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignedErasureReceipt {
    /// The statement.
    #[n(0)]
    pub receipt: ErasureReceipt,
    /// The member's Ed25519 public key.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub node_key: [u8; 32],
    /// The signature over [`ErasureReceipt::text`].
    #[cbor(n(2), with = "minicbor::bytes")]
    pub signature: [u8; 64],
}

impl Encodable for SignedErasureReceipt {}

impl ErasureReceipt {
    /// Returns the text to sign. It is plain text, so that any Ed25519 tool can verify a receipt.
    pub fn text(&self) -> String {
        let Self { keyspace, node, member, covers, attested_at_ms, erased, kept } = self;
        let mut text = format!(
            "{RECEIPT_FORMAT}\nkeyspace {keyspace}\nnode {node}\nmember {member:016x}\n\
             log_index {covers}\nattested_at_ms {attested_at_ms}\n"
        );
        text.extend(erased.iter().map(|name| format!("erased {name}\n")));
        text.extend(kept.iter().map(|KeptFile { name, expires_ms }| match expires_ms {
            Some(at_ms) => format!("kept_until_ms {at_ms} {name}\n"),
            None => format!("kept {name}\n"),
        }));
        text
    }

    /// Makes the lists of files valid: replaces control characters, and summarizes the entries beyond the limit.
    #[must_use]
    pub fn shortened(mut self) -> Self {
        const LISTED: usize = limits::FILES_PER_RECEIPT - 1;
        if self.erased.len() > limits::FILES_PER_RECEIPT {
            let more = self.erased.split_off(LISTED);
            self.erased.push(format!("({} more files)", more.len()));
        }
        if self.kept.len() > limits::FILES_PER_RECEIPT {
            let more = self.kept.split_off(LISTED);
            let expires_ms = more.iter().try_fold(0, |last, file| Some(file.expires_ms?.max(last)));
            self.kept.push(KeptFile { name: format!("({} more files)", more.len()), expires_ms });
        }
        for name in self.erased.iter_mut().chain(self.kept.iter_mut().map(|file| &mut file.name)) {
            *name = name.replace(char::is_control, "?");
            name.truncate(name.floor_char_boundary(limits::FOLDER_BYTES));
        }
        self
    }
}

impl SignedErasureReceipt {
    /// Whether the receipt is well formed, and `node_key` has signed it.
    pub fn is_valid(&self) -> bool {
        self.receipt.clone().shortened() == self.receipt
            && is_signed_text(&self.node_key, &self.receipt.text(), &self.signature)
    }
}

/// Whether `signature` is the Ed25519 signature of `node_key` over `text`.
pub fn is_signed_text(node_key: &[u8; 32], text: &str, signature: &[u8; 64]) -> bool {
    is_signed(node_key, text.as_bytes(), signature)
}
