//! Feature levels, which gate new behaviour during rolling upgrades.
//!
//! During an upgrade, members run different releases. Each addition to the log format has the feature level of the
//! release that introduced it. The leader raises the cluster's level once every member supports it. Until then,
//! commands above the cluster's level are refused before they enter the log.

/// The highest feature level that this release supports. Level 2 added approvals, 3 clock jump detection, 4 command
/// signatures, 5 key import and export, 6 backup schedules and quotas, 7 audit files, 8 usage counts and notifications,
/// 9 sessions, 10 drills, and 11 renewals, recoveries and usage limits. The constants below describe later ones.
pub const SUPPORTED: u32 = 15;

/// From this level on, approval policies exist.
pub const APPROVALS: u32 = 2;
/// From this level on, an entry's timestamp records how far the wall clocks are ahead of cluster time.
pub const WALL_CLOCKS: u32 = 3;

/// From this level on, a cluster can have a command-signing key.
pub const PROOFS: u32 = 4;

/// From this level on, keys can be imported, exported and rewrapped, and record their modification time.
pub const IMPORTS: u32 = 5;

/// From this level on, principals can be permitted to read the audit log.
pub const AUDIT: u32 = 6;

/// From this level on, members keep audit records in files, and old records are pruned from the state.
pub const AUDIT_FILES: u32 = 7;

/// From this level on, members count key usage, and recipients are notified of events.
pub const NOTICES: u32 = 8;

/// From this level on, an approval request that advances cluster time finishes at the new time, not the old one.
pub const LATE_ENDS: u32 = 9;

/// From this level on, shares can be proven in drills, and the seal records since when proofs are expected.
pub const DRILLS: u32 = 10;

/// From this level on shares and wrapping keys can be replaced, custodians can recover authority, and keys can have a usage
/// limit.
pub const CEREMONIES: u32 = 11;

/// From this level on a policy of an instance or a key delays no command outside its instance, and counts only the
/// approvers that it has accepted.
pub const ACCEPTED_APPROVERS: u32 = 12;

/// From this level on, the audit log records the source address of a command and its approvers.
pub const AUDIT_SOURCES: u32 = 12;

/// From this level on keys, tombstones and role bindings are bounded for each instance, and subscriptions for each
/// principal, so that no tenant can exhaust a bound that others share.
pub const TENANT_BOUNDS: u32 = 12;

/// From this level on, a restore pauses deletion timers until it is confirmed, and skips lost version numbers.
pub const RESTORE_HOLDS: u32 = 12;

/// From this level on, a proposal can carry the requester's reason, which is stored in the approval request.
pub const APPROVAL_REASONS: u32 = 12;

/// From this level on, the state records the time of the last manual backup, and the audit record of a backup schedule
/// includes its settings.
pub const TRACKED_BACKUPS: u32 = 12;

/// From this level on, the state records erasures and their receipts, and a deletion policy can drop a key's history.
pub const ERASURE: u32 = 12;

/// From this level on, instances have rules, keys and instances have annotations, and a key can be created with options.
pub const INSTANCE_RULES: u32 = 12;

/// From this level on, keys can sign, authenticate, agree and encapsulate.
pub const SIGNING: u32 = 12;

/// From this level on, keys can have the settings of Vault's transit engine, and callers can extend or revoke their own token.
pub const TRANSIT: u32 = 12;

/// From this level on, custodians can allow nodes to unseal themselves with a hardware device.
pub const AUTO_UNSEAL: u32 = 12;

/// From this level on there are access keys, keys that wait for an import, and the other additions for the AWS KMS API.
pub const AWS_KMS: u32 = 12;

/// From this level on, a command's audit record, event and history entry are one record, queues are dropped by the
/// segment, and a key's expiry can be changed.
pub const SEGMENTS: u32 = 13;

/// From this level on, a command also needs the approvals for every other action whose effect it has.
pub const IMPLIED_ACTIONS: u32 = 14;

/// From this level on, each trim has a date of its own and can be cancelled like a deletion.
pub const DATED_TRIMS: u32 = 14;

/// From this level on, minimum versions, trims and making a key exportable raise events.
pub const VERSION_EVENTS: u32 = 14;

/// From this level on, the state records the periods for which key usage counts may be incomplete.
pub const USAGE_COVERAGE: u32 = 14;

/// From this level on, the audit records of new keys and of changed key and instance policies have their settings.
pub const SETTINGS_AUDITED: u32 = 14;

/// From this level on, the state records which key first received the material of each wrapped import.
pub const IMPORT_FINGERPRINTS: u32 = 14;

/// From this level on, a version that an imported key lost in a restore can be imported again.
pub const LOST_VERSIONS: u32 = 14;

/// From this level on, the state records which members were replaced, and each key's latest erasure of trimmed versions.
pub const ERASURE_LOOKUPS: u32 = 14;

/// From this level on there are the narrow roles, and a role binding can be narrowed by action and encryption context.
pub const NARROWED_BINDINGS: u32 = 14;

/// From this level on, logins are not stored, a token can have a maximum lifetime, and ended sessions are deleted.
pub const LOGINS: u32 = 14;

/// From this level on, principals can have home rings, and key rings and keys can have import parameters of their own.
pub const HOME_RINGS: u32 = 14;

/// From this level on, a key can be locked against export, and be replaced together with its role bindings.
pub const EXPORT_LOCKS: u32 = 14;

/// From this level on, a JWT subject can be a pattern, and several issuers can have the same URL.
pub const SHARED_LOGINS: u32 = 14;

/// From this level on, change records name the caller's credential, and the request ID and the operation that its
/// client saw, and the state records the last use of each credential.
pub const CREDENTIALS_AUDITED: u32 = 14;

/// From this level on, a key can have access documents: the grants and the key policy of AWS KMS.
pub const ACCESS_DOCUMENTS: u32 = 14;

/// From this level on, votes for the auto-unseal device in use are counted, and make the nodes store their keys again.
pub const REPEATED_DEVICE_VOTES: u32 = 14;

/// From this level on, expired role bindings are removed.
pub const BINDING_EXPIRIES: u32 = 14;

/// From this level on, deadlines raise events, and the state records the validity of the client certificates in use.
pub const DEADLINES: u32 = 14;

/// From this level on, each key has a version limit of its own, and a schedule that has stopped at it resumes.
pub const VERSION_LIMITS: u32 = 14;

/// From this level on, signing keys have publication settings, and key versions have certificates.
pub const PUBLICATION: u32 = 14;

/// From this level on, a policy forgets the oldest acceptances of credentials that no longer exist.
pub const BOUNDED_ACCEPTANCES: u32 = 14;

/// From this level on, a key version can be a public key alone, and can receive its private key later.
pub const PUBLIC_KEYS: u32 = 14;

/// From this level on, a key can have as many aliases and labels, and as long a description, as in AWS KMS, and records
/// the dates of its aliases.
pub const AWS_METADATA: u32 = 14;

/// From this level on, an instance can be renamed.
pub const INSTANCE_RENAMES: u32 = 14;

/// From this level on, a transit key can have Vault's rotation periods, and an imported one records that it was rotated.
pub const TRANSIT_ROTATION: u32 = 14;

/// From this level on, imported material can expire, and be imported again.
pub const MATERIAL_EXPIRY: u32 = 14;

/// From this level on, a rotation period can have up to 2,560 days.
pub const LONG_ROTATION: u32 = 14;

/// From this level on there are sites, witnesses, demotions and off-site backups, with their alarms.
pub const SITES: u32 = 14;

/// From this level on, a key can be an object, and a principal can have pinned certificates.
pub const OBJECTS: u32 = 14;

/// From this level on, a restore cooldown applies only if it is at most half of the restore window.
pub const BOUNDED_RESTORE_COOLDOWN: u32 = 15;

/// From this level on, a command key signs its successor.
pub const ENDORSEMENTS: u32 = 15;

/// From this level on, a rehearsal is isolated, and a promotion claim has an alarm of its own and can be cleared.
pub const REHEARSALS: u32 = 15;

/// From this level on, the state names the bucket, and retention, recipients and the end of all uploads have alarms.
pub const TRACKED_UPLOADS: u32 = 15;

/// From this level on, the cluster's approval policy can be the preset `dual-control`.
pub const DUAL_CONTROL: u32 = 15;

/// From this level on, a request to use a key names the form and the destination of the result.
pub const RESULT_FORMS: u32 = 15;

/// From this level on, one approval request can change many keys.
pub const BULK_REQUESTS: u32 = 15;

/// From this level on, a principal can be suspended, can revoke its own credentials, and cannot veto its own removal.
pub const APPROVER_REMOVAL: u32 = 15;

/// From this level on, one command onboards a principal, and a recovery can appoint approvers.
pub const ONBOARDING: u32 = 15;

/// From this level on, the state has a copy of Raft's members, and a request's preconditions are checked again later.
pub const RECHECKS: u32 = 15;

/// From this level on, a call that changes nothing needs no approval, and a repeated call finds its earlier request.
pub const REPEATED_CALLS: u32 = 15;

/// From this level on, a key can opt in to the second format of local messages, and records when clients have its versions.
pub const MESSAGE_FORMATS: u32 = 15;

/// From this level on, a key's last fetches outlast its usage counts, and the deletion of an object raises an alarm.
pub const KEY_HOLDERS: u32 = 15;

/// From this level on, one approval can cover the decryption of an RSA-OAEP ciphertext with any version of a key.
pub const DECRYPTION_SEARCH: u32 = 15;

/// From this level on, an object can have the identifier that it had on another server.
pub const EARLIER_IDENTIFIERS: u32 = 15;

/// From this level on, an object can have dates that limit its use, and can replace another one.
pub const OBJECT_DATES: u32 = 15;

/// From this level on, names are unique among the visible objects of a key ring.
pub const UNIQUE_NAMES: u32 = 15;

/// From this level on, every member can search its audit records by outcome.
pub const OUTCOME_SEARCH: u32 = 15;

/// From this level on, every member can list a caller's own role bindings.
pub const OWN_BINDINGS: u32 = 15;

/// From this level on, every node can hold a change back until its caller has confirmed the consequences.
pub const CONFIRMATIONS: u32 = 15;

/// From this level on, notifications announce the end of the last Manager's and the last Operator's access.
pub const LAST_ROLE_HOLDERS: u32 = 15;

/// From this level on, an auto-unseal device can be a key in a transit engine or in AWS KMS.
pub const REMOTE_DEVICES: u32 = 15;

/// From this level on, a cluster can be initialized with a setup plan.
pub const SETUP_PLANS: u32 = 15;

/// From this level on, an issuer can have a second audience: the client ID of `conclave login`.
pub const LOGIN_CLIENTS: u32 = 15;

pub use conclave_formats::feature_levels::{COMPLETE_RECORDS, SSH_SIGNATURES};
