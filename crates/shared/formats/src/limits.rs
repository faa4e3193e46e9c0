//! All size limits of the formats and the public API, each with its rationale.

/// Largest plaintext of one Encrypt and Decrypt call, bytes. Small enough that a request never
/// delays its neighbours on a single-threaded runtime; larger data is a stream under a data key.
pub const MAX_PLAINTEXT: usize = 64 * 1024;

/// Maximum associated data of one call, in bytes. Meant for names and contexts, not documents.
pub const MAX_ASSOCIATED_DATA: usize = 64 * 1024;

/// Maximum size of a message on the wire, in bytes. Leaves room for batches, and bounds the memory that one connection
/// can make a node allocate. Only a restore through the transit API may be larger.
pub const MAX_MESSAGE: usize = 1024 * 1024;
/// The largest JSON request body that may have a byte order mark: the largest `Encrypt` in UTF-16. Decoding copies the body,
/// and happens before authentication.
pub const MAX_DECODED_BODY: usize = 256 * 1024;

/// Maximum number of objects that one `ReadReportData` call looks up or returns. A page of the largest role bindings
/// still fits in a message.
pub const MAX_REPORT_OBJECTS: usize = 250;

/// Maximum output of one `Random` call, in bytes: enough for any key, but not for bulk random data.
pub const MAX_RANDOM: usize = 1024;

/// Maximum length of a plaintext data key from the API, in bytes: twice the longest symmetric key in use.
pub const MAX_DATA_KEY: usize = 64;

/// Minimum length of a plaintext data key, in bytes: 128 bits, the shortest secure key length.
pub const MIN_DATA_KEY: usize = 16;

/// Maximum length of a stored secret, in bytes, as in IBM Key Protect. Meant for passwords and keys, not documents.
pub const MAX_SECRET: usize = 7_500;

/// Length of an authentication tag, bytes (AES-256-GCM-SIV, AES-SIV).
pub const TAG_LEN: usize = 16;

/// Length of a nonce in a ciphertext envelope, bytes (RFC 8452).
pub const NONCE_LEN: usize = 12;

/// Length of the authenticated header of an envelope, bytes.
pub const HEADER_LEN: usize = 4 + 1 + 1 + 16 + 4 + NONCE_LEN;

/// Largest binary ciphertext envelope, bytes.
pub const MAX_ENVELOPE: usize = HEADER_LEN + MAX_PLAINTEXT + TAG_LEN;

/// Plaintext bytes in each stream chunk except the last, the same as in age. A reader buffers one chunk.
pub const STREAM_CHUNK: u32 = 64 * 1024;

/// Largest chunk size that a reader accepts, in bytes. Bounds its memory use with a malicious header.
pub const MAX_STREAM_CHUNK: u32 = 1024 * 1024;

/// Smallest chunk that a reader accepts, bytes: below it the tags would outweigh the data.
pub const MIN_STREAM_CHUNK: u32 = 1024;

/// Largest wrapped data key in a stream header, bytes: an envelope around [`MAX_DATA_KEY`].
pub const MAX_WRAPPED_DATA_KEY: usize = HEADER_LEN + MAX_DATA_KEY + TAG_LEN;

/// Length of the root key, bytes (256 bits).
pub const ROOT_KEY_LEN: usize = 32;

/// Length of a share of the root key, bytes: the index x and one y per byte of the root key.
pub const SHARE_LEN: usize = 1 + ROOT_KEY_LEN;

/// Maximum number of shares of a root key: the share index is one non-zero byte.
pub const MAX_SHARES: u8 = 255;

/// Maximum length of a JWT in bytes. Entra ID lists up to 200 groups in about 12 KB, and other providers have no limit.
pub const MAX_JWT: usize = 24 * 1024;

/// Maximum length of one share's text format, in bytes: four lines with generous whitespace.
pub const MAX_SHARE_TEXT: usize = 1024;

/// Minimum length of an alias, in characters. A single letter is more often a typo than a name.
pub const MIN_ALIAS: usize = 2;

/// Maximum length of an alias, in characters, as in IBM Key Protect.
pub const MAX_ALIAS: usize = 90;

/// Maximum length of the alias that stands for an AWS alias name, whose 250 characters may all need escaping.
pub const MAX_ESCAPED_ALIAS: usize = 755;

/// Maximum size of a message that a node signs, verifies or authenticates. In JSON it must still fit into a request.
pub const MAX_SIGNED_MESSAGE: usize = 512 * 1024;

/// Maximum size of a signature, a peer's public key or a public-key ciphertext. ML-DSA-87 signatures have 4627 bytes.
pub const MAX_PUBLIC_VALUE: usize = 8 * 1024;

/// Maximum size of such a value as text: the longest signature in hex with separators, in UTF-32, with text around it.
pub const MAX_SAVED_PUBLIC_VALUE: usize = 128 * 1024;

/// Maximum size of the context from which a key is derived.
pub const MAX_DERIVATION_CONTEXT: usize = 1024;

/// Maximum length of a key ring's name, as in IBM Key Protect.
pub const MAX_RING_NAME: usize = 100;

/// Maximum number of aliases per key, as in AWS KMS.
pub const MAX_ALIASES_PER_KEY: usize = 50;

/// Longest principal name, characters: fits an e-mail address in practice and one table column.
pub const MAX_PRINCIPAL_NAME: usize = 64;

/// Longest name of a custodian, bytes: one audit record must hold the names of all shares.
pub const MAX_CUSTODIAN_NAME: usize = 64;

/// Longest cluster name, characters: one DNS label, since it is the authority of our SAN URIs.
pub const MAX_CLUSTER_NAME: usize = 63;

/// Maximum length of a key's description, in characters, as in AWS KMS.
pub const MAX_KEY_DESCRIPTION: usize = 8_192;

/// Maximum length of a registered resource's description, in characters, as in IBM Key Protect.
pub const MAX_DESCRIPTION: usize = 240;

/// Maximum length of an approval request's reason, in bytes of UTF-8: a few sentences and a ticket URL.
/// Percent-encoding can triple it, and it must fit with a JWT into a node's limit on request headers.
pub const MAX_APPROVAL_REASON: usize = 500;

/// Maximum number of labels per key, as for tags in AWS KMS.
pub const MAX_LABELS: usize = 50;

/// Longest label key, characters.
pub const MAX_LABEL_KEY: usize = 63;

/// Maximum length of the label key that stands for an AWS tag key, whose 128 characters may all have four bytes to escape.
pub const MAX_ESCAPED_LABEL_KEY: usize = 1_541;

/// Longest label value, characters.
pub const MAX_LABEL_VALUE: usize = 256;

/// Maximum length of a registered resource's name, in bytes: enough for any CRN or ARN.
pub const MAX_RESOURCE: usize = 512;

/// Longest mail address, bytes: what fits into the path of an SMTP command (RFC 5321, 4.5.3.1.3).
pub const MAX_MAIL: usize = 254;

/// The maximum number of initial members. Each additional voter slows every write, and nine members already tolerate
/// four failures.
pub const MAX_INITIAL_MEMBERS: usize = 9;

/// The size limit of a text file, in bytes. A bundle of all public CAs in UTF-16 has half of it.
pub const MAX_FILE_BYTES: usize = 1 << 20;

/// The size limit of a ledger or a similar file in a pipe, so that an endless device is refused.
pub const MAX_PIPED_BYTES: usize = 256 << 20;

/// Maximum size of an imported private key, in bytes. A PEM file in UTF-16 takes almost three times the size of its key.
pub const MAX_KEY_FILE: usize = 4 * MAX_SECRET;

/// Maximum characters in a JWT subject or group name. This is the OpenID Connect limit for subjects.
pub const MAX_ASSERTED: usize = 255;

/// Maximum nesting of arrays and objects in JSON, which the parser enforces.
pub const MAX_JSON_DEPTH: usize = 127;

/// Maximum size of a JWT's claims. Web servers refuse far smaller tokens in a header.
pub const MAX_JWT_CLAIMS: usize = 64 * 1024;

/// Maximum number of certificates in the chain of a key version. Public CAs need at most five.
pub const MAX_CHAIN_CERTIFICATES: usize = 10;

/// Maximum size of a certificate chain in DER, and of the names in a certificate request. Four ML-DSA-87 certificates fit.
pub const MAX_CHAIN_BYTES: usize = 32 * 1024;

/// Maximum size of a file with a chain or a request. It allows for PEM in UTF-16, with explanatory text.
pub const MAX_SAVED_CHAIN: usize = 8 * MAX_CHAIN_BYTES;

/// The size of a report that a node computes for a team, as JSON.
pub const MAX_INSTANCE_REPORT: usize = 32 << 20;

/// Maximum bytes of a manifest in a gRPC request, which describes far more than it changes.
pub const MAX_MANIFEST: usize = 8 * 1024 * 1024;
