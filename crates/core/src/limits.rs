//! Bounds of the replicated state, each with its reason. Crossing one is an error, never a panic.
//!
//! What people give is bounded in [`conclave_formats::limits`], where the front ends check it; the same bounds hold here,
//! in bytes, below all of them.

use conclave_formats::limits as texts;

/// Bytes of a character of any script, at most.
const BYTES_PER_CHARACTER: usize = 4;

/// Versions of a key: what both reference services allow.
pub const VERSIONS_PER_KEY: u32 = 100;
/// Events warn from this version on that the end is near.
pub const VERSIONS_WARNED: u32 = 90;
/// Aliases of a key.
pub const ALIASES_PER_KEY: usize = texts::MAX_ALIASES_PER_KEY;
/// Registrations of a key: they are listed before a deletion and removed with it.
pub const REGISTRATIONS_PER_KEY: usize = 1_000;
/// Bytes of the name of a registered resource: it is part of a key of a table.
pub const RESOURCE_BYTES: usize = texts::MAX_RESOURCE;
/// Entries in the history of a key; the oldest go first.
pub const HISTORY_PER_KEY: u64 = 1_000;
/// Instances of a cluster: each is an administrative boundary, and requests name them.
pub const INSTANCES: u32 = 1_000;
/// How long an instance that closes can be reopened, unless the deletion floor of the cluster is longer: as long as the
/// grace period of a key.
pub const REOPEN_MS: u64 = 72 * 3_600 * 1_000;
/// Parameters for imports into an instance: enough for those who bring something on the same day.
pub const IMPORT_PARAMS_PER_INSTANCE: usize = 10;
/// Keys of an instance that has no quota: twice the number that was measured for a whole cluster.
pub const KEYS_PER_INSTANCE: u64 = 2_000_000;
/// An instance may purge this many times [`KEYS_PER_INSTANCE`], or its quota if that is higher: each purged key leaves
/// a permanent tombstone.
pub const TOMBSTONES_PER_KEY: u64 = 10;
/// Key rings of an instance.
pub const RINGS_PER_INSTANCE: u32 = 1_000;
/// Keys that one entry may move or purge when a ring or an instance is deleted.
pub const KEYS_PER_BULK: usize = 256;
/// The longest window of a deletion policy: ten years. Longer is a mistake in the unit.
pub const LONGEST_WINDOW_MS: u64 = 3_650 * 24 * 3_600 * 1_000;
/// The shortest and the longest period of a rotation schedule: 1 and 730 days.
pub const ROTATION_MS: std::ops::RangeInclusive<u64> =
    24 * 3_600 * 1_000..=730 * 24 * 3_600 * 1_000;
/// How far the wall clocks of a majority may be ahead of cluster time before it stops following them: what hides longer
/// than that is no drift, and no short loss of power.
pub const TIME_STEP_MS: u64 = 3_600 * 1_000;
/// Keys whose timers run in one tick …
pub const KEYS_PER_TICK: usize = 64;
/// … and records that it removes, after which it leaves the rest to the next one.
pub const RECORDS_PER_TICK: usize = 512;
/// Records of its past that go with a key when it is purged; ticks remove the others.
pub const HISTORY_PER_PURGE: usize = 32;
/// Events kept for recipients.
pub const EVENTS: u64 = 10_000;
/// After so many events recipients are given a new place in the queue, though none was for them: well before the old place
/// falls out.
pub const EVENTS_PASSED: u64 = EVENTS / 10;
/// How long a recipient that cannot be told is waited for.
pub const EVENT_KEPT_MS: u64 = 7 * DAY_MS;
/// How long before a key expires people are told of it; sooner for a key with a short life.
pub const EXPIRY_WARNED_MS: u64 = 14 * DAY_MS;
/// Keys of which a tick tells that they expire soon.
pub const WARNINGS_PER_TICK: usize = 64;
/// Keys of older releases that one tick plans warnings for.
pub const KEYS_PLANNED_PER_TICK: usize = 256;
/// Subscriptions of a principal: one for each program that it looks after.
pub const SUBSCRIPTIONS_PER_PRINCIPAL: usize = 10;
/// Subscriptions of a cluster, only below [`crate::features::TENANT_BOUNDS`].
pub const SUBSCRIPTIONS: usize = 1_000;
/// Bytes of a mail address: what SMTP carries.
pub const MAIL_BYTES: usize = texts::MAX_MAIL;
/// Bytes of the address of a webhook.
pub const URL_BYTES: usize = 2_048;
/// Alarms that recipients are told of at once: nodes times kinds.
pub const ALARMS_TOLD: usize = 256;
/// Recipients whose place in the queue one entry notes.
pub const PLACES_PER_ENTRY: usize = 1_000;
/// Records of old usage that go when a new day begins for a key: twice as many as a day can add.
pub const USAGE_PER_DAY: usize = 2 * VERSIONS_PER_KEY as usize;
/// Bytes of a text from outside that explains something.
pub const WHY_BYTES: usize = 500;
/// Days for which it is kept how a key was used.
pub const USAGE_DAYS: u32 = 90;
/// Principals whose uses of a version on one day are told apart.
pub const PRINCIPALS_PER_DAY: usize = 100;
/// Counts of uses in one entry.
pub const COUNTS_PER_ENTRY: usize = 1_000;
/// Members whose reports of uses are told apart.
pub const REPORTING_MEMBERS: usize = 64;
/// Labels of a key.
pub const LABELS_PER_KEY: usize = texts::MAX_LABELS;
/// Bytes of a label name.
pub const LABEL_NAME_BYTES: usize = texts::MAX_LABEL_KEY;
/// Bytes of a label value.
pub const LABEL_VALUE_BYTES: usize = texts::MAX_LABEL_VALUE * BYTES_PER_CHARACTER;
/// Bytes of a key's description.
pub const DESCRIPTION_BYTES: usize = texts::MAX_DESCRIPTION * BYTES_PER_CHARACTER;
/// Bytes of an alias, of the name of a principal or of a group: they are keys of tables. An alias may be the longest.
pub const NAME_BYTES: usize = texts::MAX_ALIAS;
/// Bytes of the SAN URI of a certificate: it is a key of a table; browsers stop at the same size.
pub const CERTIFICATE_URI_BYTES: usize = 2_048;
/// Shares of a root key.
pub const SHARES: usize = texts::MAX_SHARES as usize;
/// Groups of a principal.
pub const GROUPS_PER_PRINCIPAL: usize = 64;
/// Tokens of a principal that are neither revoked nor expired: a script that makes tokens in a loop is
/// stopped here.
pub const TOKENS_PER_PRINCIPAL: usize = 1_000;
/// Credentials of a principal beside its tokens: a certificate, a signing key and a login for each device.
pub const CREDENTIALS_PER_PRINCIPAL: usize = 32;
/// Nodes that are to take part and do not yet: more at once would be another cluster.
pub const MEMBERS_COMING: usize = 8;
/// After so many more entries no leader begins to carry out a wish that was taken back: it reads the wishes anew for each
/// step, and fewer are on their way at any time.
pub const PAST_WISH_ENTRIES: u64 = 10_000;
/// Wishes that are remembered for that long, each once: more different ones do not end between two steps.
pub const PAST_WISHES: usize = 64;
/// Certificates that are refused and have not expired yet.
pub const REVOKED_CERTIFICATES: usize = 1_000;
/// How long a join token lets a node come: it is made on the day on which the machine is set up.
pub const JOIN_TOKEN_MS: u64 = DAY_MS;
/// An hour.
pub const HOUR_MS: u64 = 3_600 * 1_000;
/// A day.
pub const DAY_MS: u64 = 24 * HOUR_MS;
/// Issuers of JWTs: most have one.
pub const ISSUERS: usize = 32;
/// Bytes of the public keys of an issuer: large providers publish a dozen keys in 16 KiB.
pub const ISSUER_KEYS_BYTES: usize = 64 * 1024;
/// How long after its start a token can be renewed: then somebody has to say again that its holder belongs here.
pub const TOKEN_LIFE_MS: u64 = 365 * 24 * 3_600 * 1_000;
/// How long a renewed token still works with the secret that it had: until all that use it have the new one.
pub const FORMER_SECRET_MS: u64 = 3_600 * 1_000;
/// How long the former secret renews a token, too: for callers who never got the answer.
pub const RENEW_AGAIN_MS: u64 = 60 * 1_000;
/// Role bindings of one subject in one instance: each call of the subject looks at all of them.
pub const BINDINGS_PER_SUBJECT: usize = 1_000;
/// Role bindings on an instance, its key rings and its keys: every node keeps them in memory.
pub const BINDINGS_PER_INSTANCE: usize = 10_000;
/// How long the role bindings on a purged key, or on a deleted key ring or instance, remain: their holders are still
/// notified of the purge, and a retry still gets the first answer.
pub const ORPHANED_BINDING_MS: u64 = DAY_MS;
/// Orphaned role bindings that one tick removes.
pub const BINDINGS_PER_TICK: usize = 256;
/// How long a dead token leaves a trace, so that its holder is told that it has expired, and not that
/// nobody knows it: who comes back after a long weekend still learns why.
pub const DEAD_TOKEN_MS: u64 = 7 * 24 * 3_600 * 1_000;
/// Tokens that end or go in one tick.
pub const TOKENS_PER_TICK: usize = 256;
/// What one principal may have asked others to approve: the oldest that is over goes first.
pub const APPROVALS_PER_PRINCIPAL: usize = 100;
/// Principals that are looked at for approvers when a policy is set, …
pub const PRINCIPALS_LOOKED_AT: usize = 10_000;
/// … so many at once.
pub const PRINCIPALS_PER_LOOK: usize = 100;
/// Entitlements that one command accepts: approvers must be able to read them all.
pub const ENTITLEMENTS_PER_COMMAND: usize = 100;
/// How long a request for approvals is kept when it is over: what was agreed to is asked about later.
pub const APPROVAL_KEPT_MS: u64 = 30 * 24 * 3_600 * 1_000;
/// Requests for approvals that lapse or go in one tick.
pub const APPROVALS_PER_TICK: usize = 64;
/// The shortest and the longest life of a request for approvals: an hour, and 90 days.
pub const APPROVAL_LIFE_MS: std::ops::RangeInclusive<u64> = 3_600 * 1_000..=90 * 24 * 3_600 * 1_000;
/// How long a request is remembered: a client that retries for more than a day has other problems.
pub const REQUEST_MEMORY_MS: u64 = 24 * 3_600 * 1_000;
/// Remembered requests of a principal, more than one change a second for a whole day. More push out the
/// oldest of the same principal, never those of another.
pub const REQUESTS_PER_PRINCIPAL: u64 = 100_000;
/// Remembered requests of all principals, about 200 MB. While there are more, each principal keeps only
/// its newest [`REQUESTS_ALWAYS`].
pub const REQUESTS: u64 = 1_000_000;
/// Requests of a principal that are remembered however many others there are: all that its clients can
/// have under way.
pub const REQUESTS_ALWAYS: u64 = 1_000;
/// Remembered requests dropped in one entry, so that no entry pays for a backlog.
pub const REQUESTS_DROPPED_PER_ENTRY: usize = 8;
/// Remembered requests dropped in one tick.
pub const REQUESTS_DROPPED_PER_TICK: usize = 256;
/// Bytes of the path of a folder: what Linux takes.
pub const FOLDER_BYTES: usize = 4_096;
/// Audit records kept in the state.
pub const AUDIT_RECORDS: u64 = 100_000;
/// How long a member may take to have a command applied that it has proven.
pub const PROOF_MS: u64 = 10 * 60 * 1_000;
/// Life of an unseal ceremony: custodians may have to be woken up.
pub const CEREMONY_MS: u64 = 3_600 * 1_000;
/// How long a share has to sign a challenge, and the node to have that applied.
pub const CHALLENGE_MS: u64 = 5 * 60 * 1_000;
/// A share that nobody has shown for so long may be lost without anybody knowing.
pub const PROVEN_WITHIN_MS: u64 = 180 * 24 * HOUR_MS;
/// Time from the start of a rekey to its last proof: new shares may have to travel.
pub const RENEWAL_MS: u64 = 7 * DAY_MS;
/// Ceremonies that one share can cancel in a day: its thief must not prevent the rekey that makes it worthless.
pub const CANCELS_PER_DAY: usize = 3;
/// Records that one entry rewraps: every read waits while an entry is applied.
pub const REWRAPPED_PER_ENTRY: usize = 64;
/// Time in which enough custodians must sign a recovery.
pub const RECOVERY_SIGNED_MS: u64 = DAY_MS;
/// The public delay of a recovery: people in every time zone can stop it.
pub const RECOVERY_DELAY_MS: u64 = DAY_MS;
/// How long after the public delay a request is kept for its recovery: a sealed cluster cannot complete one.
pub const RECOVERY_HELD_MS: u64 = 30 * DAY_MS;
/// Life of the Administrator that a recovery makes: enough to appoint one that stays.
pub const RECOVERED_ADMIN_MS: u64 = HOUR_MS;
