//! The limits of the replicated state, each with its reason. Exceeding one is an error, never a panic.
//!
//! Front ends check user input against [`conclave_formats::limits`]. The state machine enforces the same limits here,
//! in bytes, so that no front end can bypass them.

use conclave_formats::limits as texts;

/// The maximum size of a UTF-8 character, in bytes.
const BYTES_PER_CHARACTER: usize = 4;

/// The version limit of a key for which none was chosen, as in NAVER Cloud KMS and IBM Key Protect.
pub const VERSIONS_PER_KEY: u32 = 100;
/// The highest version limit, and that of transit keys: 27 years of daily rotations. One log entry erases all versions.
pub const MAX_VERSIONS_PER_KEY: u32 = 10_000;

/// The longest time for which a new version is published before it signs. It bounds how long a rotation has no effect.
pub const MAX_PUBLISH_AHEAD_MS: u64 = 30 * DAY_MS;
/// Maximum versions of the destroyed keys that are purged with their instance, in one log entry.
pub const VERSIONS_PURGED_PER_ENTRY: usize = KEYS_PER_BULK * VERSIONS_PER_KEY as usize;
/// The highest number that a key's oldest version can have, which keeps all version numbers far from overflowing.
pub const MAX_FIRST_VERSION: u32 = 1 << 30;
/// Maximum aliases per key.
pub const ALIASES_PER_KEY: usize = texts::MAX_ALIASES_PER_KEY;
/// Maximum registered resources per key. They are all listed before a deletion and removed with it.
pub const REGISTRATIONS_PER_KEY: usize = 1_000;
/// Maximum size of a registered resource's name, in bytes. The name is part of a table key.
pub const RESOURCE_BYTES: usize = texts::MAX_RESOURCE;
/// Maximum entries in a key's history. The oldest are dropped first.
pub const HISTORY_PER_KEY: u64 = 1_000;
/// A key is busy if its last change is fewer log entries ago. At that rate, its history entries are dropped no later
/// than their audit records.
pub(crate) const BUSY_KEY_ENTRIES: u64 = AUDIT_RECORDS / HISTORY_PER_KEY;
/// Maximum instances (tenants) per cluster. Each is an administrative boundary that requests refer to.
pub const INSTANCES: u32 = 1_000;
/// How long a closed instance can be reopened, unless the cluster's deletion floor is longer. Equal to the default
/// grace period of a key.
pub const REOPEN_MS: u64 = 72 * 3_600 * 1_000;
/// Maximum sets of import parameters of all key rings and keys in an instance. They never displace those of the instance.
pub const SCOPED_IMPORT_PARAMS: usize = 100;
/// Maximum sets of import parameters per instance, key ring or key: enough for all imports on one day.
pub const IMPORT_PARAMS_PER_INSTANCE: usize = 10;
/// Maximum keys in an instance without a quota: twice the number that was benchmarked for a whole cluster.
pub const KEYS_PER_INSTANCE: u64 = 2_000_000;
/// An instance may purge this many times [`KEYS_PER_INSTANCE`], or its quota if that is higher: each purged key leaves
/// a permanent tombstone.
pub const TOMBSTONES_PER_KEY: u64 = 10;
/// Maximum key rings per instance.
pub const RINGS_PER_INSTANCE: u32 = 1_000;
/// Maximum keys that one log entry may move or purge when a key ring or an instance is deleted.
pub const KEYS_PER_BULK: usize = 256;
/// Maximum duration in a deletion policy: ten years. A longer one indicates a wrong unit.
pub const MAX_WINDOW_MS: u64 = 3_650 * 24 * 3_600 * 1_000;
/// The shortest and the longest period of a rotation schedule: 1 and 2,560 days, which is the longest in AWS KMS.
pub const LONG_ROTATION_MS: std::ops::RangeInclusive<u64> = DAY_MS..=2_560 * DAY_MS;
/// The same below [`crate::feature_levels::LONG_ROTATION`]: 1 and 730 days.
pub const ROTATION_MS: std::ops::RangeInclusive<u64> = DAY_MS..=730 * DAY_MS;
/// The same for a transit key: one hour and 292 years, as in Vault.
pub const TRANSIT_ROTATION_MS: std::ops::RangeInclusive<u64> = 3_600 * 1_000..=106_751 * DAY_MS;
/// How far a majority of wall clocks may jump ahead before cluster time stops following them. Clock drift or a brief
/// power loss cannot explain a larger jump.
pub const TIME_STEP_MS: u64 = 3_600 * 1_000;
/// Maximum keys whose timers run in one tick.
pub const KEYS_PER_TICK: usize = 64;
/// The number of removed records after which a tick leaves the remaining work to the next tick.
pub const RECORDS_PER_TICK: usize = 512;
/// Maximum history and usage records that a purge removes at once. Later ticks remove the rest.
pub const HISTORY_PER_PURGE: usize = 32;
/// Maximum events in the notification queue.
pub const EVENTS: u64 = 10_000;
/// A recipient's queue position is saved after it skips this many irrelevant events, well before its old position drops
/// out of the queue.
pub const SKIPPED_EVENTS_PER_CHECKPOINT: u64 = EVENTS / 10;
/// How long delivery of an event to an unreachable recipient is retried.
pub const EVENT_KEPT_MS: u64 = 7 * DAY_MS;
/// How long before a key's expiry the warning is sent. Keys with a short lifetime get less notice.
pub const EXPIRY_WARNED_MS: u64 = 14 * DAY_MS;
/// Maximum key expiry warnings that one tick raises.
pub const WARNINGS_PER_TICK: usize = 64;
/// Maximum keys from older releases for which one tick schedules expiry warnings.
pub const KEYS_PLANNED_PER_TICK: usize = 256;
/// Maximum subscriptions per principal: one for each application that it maintains.
pub const SUBSCRIPTIONS_PER_PRINCIPAL: usize = 10;
/// Maximum subscriptions that belong to one instance.
pub const SUBSCRIPTIONS_PER_INSTANCE: usize = 20;
/// Maximum subscriptions per cluster. Applies only below [`crate::feature_levels::TENANT_BOUNDS`].
pub const SUBSCRIPTIONS: usize = 1_000;
/// Maximum size of a mail address in bytes, as limited by SMTP.
pub const MAIL_BYTES: usize = texts::MAX_MAIL;
/// Maximum size of a webhook URL, in bytes.
pub const URL_BYTES: usize = 2_048;
/// Maximum active alarms that one command reports for notification: enough for every kind on every node.
pub const ALARMS_PER_ENTRY: usize = 256;
/// How often a deadline is announced during its warning period.
pub const DEADLINE_REMINDER_MS: u64 = 7 * DAY_MS;
/// Maximum deadlines that one log entry announces.
pub const DEADLINES_PER_ENTRY: usize = 100;
/// Maximum deadlines of one kind that are announced in a week, so that they cannot fill the event queue.
pub const ANNOUNCED_PER_KIND: usize = 1_000;
/// Maximum client certificates whose use is recorded for one certificate name: those of a few hosts, and their successors.
pub const CERTIFICATES_PER_NAME: usize = 8;
/// Maximum recipients whose delivery progress one log entry records.
pub const DELIVERIES_PER_ENTRY: usize = 1_000;
/// Maximum old usage records deleted on a key's first use of a day: twice as many as one day can add at the default
/// version limit.
pub const USAGE_PER_DAY: usize = 2 * VERSIONS_PER_KEY as usize;
/// Maximum size of a stored error message from an external system, in bytes.
pub const ERROR_MESSAGE_BYTES: usize = 500;
/// The number of days for which key usage statistics are kept.
pub const USAGE_DAYS: u32 = 90;
/// Maximum principals counted separately in the usage of one key version on one day.
pub const PRINCIPALS_PER_DAY: usize = 100;
/// Maximum fetches of one key that keep their principals after their usage counts have expired. Each usage report of the key
/// writes them again.
pub const OLD_FETCHES_PER_KEY: usize = 32;
/// How many of a principal's counts in one instance on one day name the caller's address.
pub const COUNTS_WITH_SOURCE: u32 = 1_000;
/// How many of them name the key. This bounds what one client can add to the state, at about 2 MB a day.
pub const COUNTS_WITH_KEY: u32 = 10_000;
/// The default of `audit.keep_days`, which is assumed for a member that has not reported its own.
pub const AUDIT_KEEP_DAYS_DEFAULT: u32 = 400;
/// Maximum names of principals in one record of an opening state, which stays below half of [`RECORD_FACTS_BYTES`].
pub const NAMES_PER_RECORD: usize = 250;
/// Maximum usage counts in one log entry.
pub const COUNTS_PER_ENTRY: usize = 1_000;

/// The maximum number of credentials whose last use one report has. Even with the longest IDs, the entry stays below 1 MiB.
pub const CREDENTIAL_USES_PER_ENTRY: usize = 450;
/// Maximum members whose last usage report is tracked for deduplication.
pub const REPORTING_MEMBERS: usize = 64;
/// Maximum labels per key.
pub const LABELS_PER_KEY: usize = texts::MAX_LABELS;
/// Maximum size of a label name, in bytes.
pub const LABEL_NAME_BYTES: usize = texts::MAX_LABEL_KEY;
/// Maximum size of a label value, in bytes.
pub const LABEL_VALUE_BYTES: usize = texts::MAX_LABEL_VALUE * BYTES_PER_CHARACTER;
/// Maximum annotations of a key or an instance. Front ends keep a few settings in them.
pub const ANNOTATIONS: usize = 20;
/// Maximum size of a key's description, in bytes.
pub const KEY_DESCRIPTION_BYTES: usize = texts::MAX_KEY_DESCRIPTION * BYTES_PER_CHARACTER;
/// Maximum size of a registered resource's description, in bytes.
pub const DESCRIPTION_BYTES: usize = texts::MAX_DESCRIPTION * BYTES_PER_CHARACTER;
/// Maximum bytes in an alias, principal name or group name, which are table keys. Aliases are the longest.
pub const NAME_BYTES: usize = texts::MAX_ALIAS;
/// Maximum size of a certificate's SAN URI, in bytes. It is a table key, and browsers have the same limit.
pub const CERTIFICATE_URI_BYTES: usize = 2_048;
/// Maximum shares of a root key.
pub const SHARES: usize = texts::MAX_SHARES as usize;
/// Maximum groups per principal.
pub const GROUPS_PER_PRINCIPAL: usize = 64;
/// The most approvers that a refusal names. It is stored for retries, and must fit into a response's metadata.
pub(crate) const NAMED_APPROVERS: usize = 10;
/// The groups from which one approval policy can require an approver.
pub const GROUPS_PER_POLICY: usize = 4;
/// Under `dual-control`, how long after an unseal the principal who sealed cannot seal alone.
pub const SEAL_COOLDOWN_MS: u64 = 10 * 60 * 1_000;
/// Maximum live (unrevoked, unexpired) tokens per principal. This stops a script that creates tokens in a loop.
pub const TOKENS_PER_PRINCIPAL: usize = 1_000;
/// Maximum valid tokens per service. Every node keeps all tokens in memory, and a team issues these by itself.
pub const TOKENS_PER_SERVICE: usize = 100;
/// Maximum services per instance, including disabled ones.
pub const SERVICES_PER_INSTANCE: usize = 500;
/// Maximum login prefixes per instance.
pub const LOGIN_PREFIXES: usize = 16;
/// Maximum people that one command adds to a team.
pub const PEOPLE_PER_ONBOARDING: usize = 8;
/// Maximum time for which a person can request a role for themselves.
pub const OWN_ROLE_MS: u64 = DAY_MS;
/// The numbers of signatures that one approval can permit.
pub const GRANT_USES: std::ops::RangeInclusive<u32> = 1..=1_000;
/// The times for which one approval can permit several signatures.
pub const GRANT_LIFE_MS: std::ops::RangeInclusive<u64> = 1_000..=HOUR_MS;
/// Maximum non-token credentials per principal: a certificate, a signing key and a login for each device.
pub const CREDENTIALS_PER_PRINCIPAL: usize = 32;
/// Maximum role bindings of one onboarding, so that an approver can still read its description.
pub const ROLES_PER_ONBOARDING: usize = 32;
/// Maximum nodes waiting to join. Adding more at once would amount to a different cluster.
pub const JOINING_MEMBERS: usize = 8;
/// For how many log entries a withdrawn membership change may still take effect. The leader rereads the desired
/// membership before each step, and fewer entries than this are ever in flight.
pub const PAST_MEMBERSHIP_CHANGE_ENTRIES: u64 = 10_000;
/// Maximum distinct past membership changes to remember. No more can end between two steps of the leader.
pub const PAST_MEMBERSHIP_CHANGES: usize = 64;
/// Maximum revoked certificates that have not expired yet.
pub const REVOKED_CERTIFICATES: usize = 1_000;
/// The lifetime of a join token, which is created on the day that the machine is set up.
pub const JOIN_TOKEN_MS: u64 = DAY_MS;
/// One hour in milliseconds.
pub const HOUR_MS: u64 = 3_600 * 1_000;
/// One day in milliseconds.
pub const DAY_MS: u64 = 24 * HOUR_MS;
/// Maximum JWT issuers per cluster. Most clusters have one.
pub const ISSUERS: usize = 32;
/// Maximum size of an issuer's key set, in bytes. Large providers publish a dozen keys in 16 KiB.
pub const ISSUER_KEYS_BYTES: usize = 64 * 1024;
/// How long after its creation renewals can extend a token. After that, its holder must be issued a new one.
pub const TOKEN_LIFE_MS: u64 = 365 * 24 * 3_600 * 1_000;
/// How long a renewed token's previous secret still works, so that all its users can switch to the new one.
pub const FORMER_SECRET_MS: u64 = 3_600 * 1_000;
/// How long the previous secret can still renew a token, for callers that never received the response.
pub const RENEW_AGAIN_MS: u64 = 60 * 1_000;
/// Maximum role bindings per subject in one instance. A listing by the subject scans all of them.
pub const BINDINGS_PER_SUBJECT: usize = 1_000;
/// Maximum role bindings on an instance, its key rings and its keys. Every node keeps them in memory.
pub const BINDINGS_PER_INSTANCE: usize = 10_000;
/// Maximum pairs in the context condition of a role binding. Each value of a name counts as one pair.
pub const CONDITION_PAIRS: usize = 32;
/// Maximum bytes of all names and values in a context condition.
pub const CONDITION_BYTES: usize = 4_096;
/// Maximum size of the text of a grant or an access policy, in bytes, as for a key policy in AWS KMS.
pub const DOCUMENT_BYTES: usize = 32 * 1024;
/// Maximum allowances in an access policy. One log entry replaces all their bindings.
pub const ALLOWANCES_PER_DOCUMENT: usize = 100;
/// Maximum bytes of all context conditions in an access policy, which its audit record repeats.
pub const DOCUMENT_CONDITION_BYTES: usize = 2 * CONDITION_BYTES;
/// How long the role bindings on a purged key, or on a deleted key ring or instance, remain, so that their holders are
/// still notified of the purge and a retry still gets the original response.
pub const ORPHANED_BINDING_MS: u64 = DAY_MS;
/// How long an expired role binding is kept, so that a listing still shows why its holder has lost access.
pub(crate) const EXPIRED_BINDING_MS: u64 = 30 * DAY_MS;
/// Maximum orphaned role bindings, and maximum expired ones, that one tick removes.
pub const BINDINGS_PER_TICK: usize = 256;
/// How long the record of an expired or revoked token is kept, so that its holder gets "expired" instead of "unknown
/// token", even after a long weekend.
pub const DEAD_TOKEN_MS: u64 = 7 * 24 * 3_600 * 1_000;
/// The longest lifetime of a session, a login token or a child token: one working day.
pub const SESSION_MS: u64 = 8 * 3_600 * 1_000;
/// Maximum single revocations that are stored for the logins of one credential. One more ends its oldest logins.
pub const REVOKED_LOGINS: usize = 1_000;
/// How long the revocations of a credential's logins are kept after the newest one. No login lasts half as long.
pub const REVOKED_LOGINS_MS: u64 = DAY_MS;
/// How many of the tokens that expire next are searched for ended sessions when a principal is at its token limit.
pub const TOKENS_PER_SWEEP: usize = 4_096;
/// Maximum tokens that one tick expires or deletes.
pub const TOKENS_PER_TICK: usize = 256;
/// Maximum recent approval requests per principal, which each new one is compared with. At the limit, the oldest closed one
/// is archived.
pub const APPROVALS_PER_PRINCIPAL: usize = 100;
/// Maximum changes of one manifest. One log entry makes them all, which must take less than an election timeout.
pub const MANIFEST_PARTS: usize = 1_000;
/// Maximum bytes of the changes of one manifest.
pub const MANIFEST_BYTES: usize = 1 << 20;
/// Maximum key pairs that one manifest creates. Generating an RSA key can take seconds.
pub const MANIFEST_KEY_PAIRS: usize = 20;
/// Maximum open requests for manifests per principal, because each can be large.
pub const OPEN_MANIFESTS: usize = 10;
/// Maximum [marks](crate::approvals::manifest::marks) of each kind per instance. Beyond that, a new one displaces another.
pub const MARKS_PER_INSTANCE: u64 = 20_000;
/// Maximum archived approval requests per principal: over 300 a day for [`APPROVAL_KEPT_MS`], and typically 5 MB.
pub const ARCHIVED_APPROVALS: u64 = 10_000;
/// An archived request counts once for each of these many bytes in its command and its list of keys.
pub const ARCHIVED_APPROVAL_BYTES: u64 = 2_048;
/// Maximum keys in one bulk request. Their IDs fit into one API message, and take 170 KB in the log and the state.
pub const KEYS_PER_REQUEST: usize = 10_000;
/// Maximum keys of a bulk request that one log entry changes. Each costs as much as an approved command.
pub const KEYS_PER_BATCH: usize = 32;
/// How long an approved bulk request outlasts its expiry, so that a late approval or a seal does not cut it short.
pub const BULK_OVERTIME_MS: u64 = 7 * DAY_MS;
/// Maximum principals scanned for approvers when an approval policy is set.
pub const PRINCIPALS_SCANNED: usize = 10_000;
/// The page size for scanning principals in search of approvers.
pub const PRINCIPALS_PER_SCAN_PAGE: usize = 100;
/// Maximum entitlements that one command accepts: approvers must be able to review them all.
pub const ENTITLEMENTS_PER_COMMAND: usize = 100;
/// The newest acceptances of one approver's credentials that an instance or key keeps even after they have ended, for the
/// votes that were cast with them.
pub const ACCEPTANCES_PER_APPROVER: usize = 64;
/// How long a finished approval request is kept for later review.
pub const APPROVAL_KEPT_MS: u64 = 30 * 24 * 3_600 * 1_000;
/// Maximum approval requests that one tick expires or deletes.
pub const APPROVALS_PER_TICK: usize = 64;
/// The allowed lifetime of an approval request: from one hour to 90 days.
pub const APPROVAL_LIFE_MS: std::ops::RangeInclusive<u64> = 3_600 * 1_000..=90 * 24 * 3_600 * 1_000;
/// How long the idempotency table keeps a request. Clients are not expected to retry for more than a day.
pub const IDEMPOTENCY_RETENTION_MS: u64 = 24 * 3_600 * 1_000;
/// Maximum idempotency records per principal: over one change per second for a whole day. Further requests evict the
/// same principal's oldest records, never those of another principal.
pub const REQUESTS_PER_PRINCIPAL: u64 = 100_000;
/// Maximum idempotency records of all principals, about 200 MB. Above this, each principal keeps only its newest
/// [`MIN_REQUESTS_PER_PRINCIPAL`].
pub const REQUESTS: u64 = 1_000_000;
/// The idempotency records that a principal keeps even when the table is full: enough for all requests that its clients
/// can have in flight.
pub const MIN_REQUESTS_PER_PRINCIPAL: u64 = 1_000;
/// Maximum idempotency records evicted by one command, so that a backlog does not slow down any log entry.
pub const REQUESTS_DROPPED_PER_ENTRY: usize = 8;
/// Maximum idempotency records evicted by one tick.
pub const REQUESTS_DROPPED_PER_TICK: usize = 256;
/// Maximum size of a directory path in bytes, as limited by Linux.
pub const FOLDER_BYTES: usize = 4_096;

/// Allowed backup interval in seconds. Below a minute, copying the state would dominate the node's work; above a year,
/// the unit is probably wrong.
pub const BACKUP_INTERVAL_S: std::ops::RangeInclusive<u64> = 60..=365 * DAY_MS / 1_000;

/// Allowed number of backup files to retain. The maximum is more than an operator would look through.
pub const RETAINED_BACKUPS: std::ops::RangeInclusive<u32> = 1..=10_000;

/// Allowed token lifetime in seconds: from a minute to a year.
pub const TOKEN_TTL_S: std::ops::RangeInclusive<u64> = 60..=365 * DAY_MS / 1_000;

/// Maximum number of people in a setup plan. Each custodian reads the list, and one log entry creates them all.
pub const PLANNED_PEOPLE: usize = 50;

/// Maximum size of all age recipients of a setup plan, which must fit into a request of 64 KiB. A post-quantum recipient has
/// about 2,000 characters.
pub const PLANNED_RECIPIENT_BYTES: usize = 42 * 1_024;
/// Bytes of one fact that an audit record keeps. A digest stands for the rest, so that no command can bloat the log.
pub const FACT_BYTES: usize = 1_024;
/// Maximum bytes of all facts of an audit record. Readers of audit files treat a record above 64 KiB as damage.
pub const RECORD_FACTS_BYTES: usize = 60 * 1_024;
/// The number of recent audit records kept in the replicated state.
pub const AUDIT_RECORDS: u64 = 100_000;
/// How often the audit log restates the custodians and approval policies. It equals the shortest `audit.keep_days`.
pub const OPENING_STATE_MS: u64 = 30 * DAY_MS;
/// Change records that are dropped together. Few enough that one entry can read them all, to keep their events and
/// history entries.
pub const CHANGES_PER_SEGMENT: u64 = 256;
/// Maximum idempotency records that are dropped together.
pub const REQUESTS_PER_SEGMENT: u64 = 512;
/// The longest time span of a segment of idempotency records, and thus the longest that one outlives its retention.
pub const REQUEST_SEGMENT_MS: u64 = 60_000;
/// How far the time in a request id may be ahead of cluster time for the request to join a segment. A later one would
/// keep the principal's next requests out of the segments.
pub const REQUEST_ID_LEAD_MS: u64 = 5_000;
/// How long a command signature is valid: the command must be applied within this time.
pub const COMMAND_SIGNATURE_MS: u64 = 10 * 60 * 1_000;
/// The lifetime of an unseal ceremony. It allows time to wake up custodians.
pub const CEREMONY_MS: u64 = 3_600 * 1_000;
/// How long a challenge is valid: the share must sign it and the proof must be applied within this time.
pub const CHALLENGE_MS: u64 = 5 * 60 * 1_000;
/// How often each share should be proven. A share unused for longer may have been lost unnoticed.
pub const PROVEN_WITHIN_MS: u64 = 180 * 24 * HOUR_MS;
/// The time allowed from the start of a rekey to its last share proof. New shares may need to be shipped.
pub const RENEWAL_MS: u64 = 7 * DAY_MS;
/// Maximum ceremonies that a share can cancel per day, so a stolen share cannot block the rekey that revokes it.
pub const CANCELS_PER_DAY: usize = 3;
/// Maximum records that one log entry rewraps. All reads wait while an entry is applied.
pub const REWRAPPED_PER_ENTRY: usize = 64;
/// Time in which enough custodians must sign a recovery.
pub const RECOVERY_SIGNED_MS: u64 = DAY_MS;
/// The public delay before a custodian recovery takes effect, so that people in every time zone can stop it.
pub const RECOVERY_DELAY_MS: u64 = DAY_MS;
/// How long a recovery keeps its approval request open after the public delay, in case the cluster is sealed.
pub const RECOVERY_HELD_MS: u64 = 30 * DAY_MS;
/// The lifetime of the Administrator that a recovery creates: long enough to appoint a permanent one.
pub const RECOVERED_ADMIN_MS: u64 = HOUR_MS;
/// Maximum principals that one recovery appoints, and that it replaces: twice the largest quorum.
pub const PRINCIPALS_PER_APPOINTMENT: usize = 16;
/// The lifetime of the token of an approver whom a recovery appoints, which is the usual one. Its holder can renew it.
pub const APPOINTEE_TOKEN_MS: u64 = 30 * DAY_MS;
/// The number of recent erasures that can be listed. Older ones can still be looked up by their subject.
pub const LISTED_ERASURES: u64 = 10_000;
/// Maximum erasure receipts per member: two weeks of constant purging. A later receipt covers all earlier erasures.
pub const RECEIPTS_PER_MEMBER: u32 = 2_000;
/// Maximum entries in each of a receipt's two lists of files.
pub const FILES_PER_RECEIPT: usize = 32;
/// Maximum runs of removed audit records that one change record lists, which keeps the record near 5 KB.
pub const REMOVED_RUNS_PER_RECORD: usize = 250;
/// Maximum networks from which an instance may be used, as in IBM Key Protect. Each call checks them in turn.
pub const NETWORKS_PER_INSTANCE: usize = 1_000;
/// Maximum length of a key ring's name, in bytes.
pub const RING_NAME_BYTES: usize = texts::MAX_RING_NAME;
/// How long after a key's subscribers were notified they can be notified again on request, as in IBM Key Protect.
pub const SYNC_COOLDOWN_MS: u64 = HOUR_MS;

/// The longest time, in seconds, for which a client without contact to the cluster may use a cached branch key.
pub const MAX_CACHE_AGE_S: u32 = 86_400;

/// The time allowed for a rotation to commit after it was stamped, and again for a response to reach a client.
pub const CACHE_MARGIN_MS: u64 = 2_000;

/// The rotations within one cache age whose times a key records: enough for hourly ones. A further one postpones the newest.
pub const PENDING_ROLLOUTS: usize = 32;

/// Attribute values of one object. Each has an entry in an index. Storage systems set about 20.
pub const ATTRIBUTES_PER_OBJECT: usize = 64;

/// Bytes of the names and values of one object's attributes.
pub const ATTRIBUTE_BYTES: usize = 16 * 1024;

/// Bytes of the message that explains a revocation.
pub const REVOCATION_MESSAGE_BYTES: usize = 1_024;
/// Maximum size of an object's earlier identifier. Servers use counters, UUIDs and hashes in hex.
pub const OBJECT_IDENTIFIER_BYTES: usize = 256;
/// How long the approval of a migration lasts. The approver and the requester need not be at work at the same time.
pub const MIGRATION_MS: u64 = 24 * HOUR_MS;

/// The cleared promotion claims that the state remembers. It needs each only until a node has written it into the bucket.
pub const CLEARED_CLAIMS: usize = 16;

/// The interval of the backups that an initialization without a plan schedules.
pub const DEFAULT_BACKUP_INTERVAL_MS: u64 = 6 * HOUR_MS;
/// How many of those backups each node keeps.
pub const RETAINED_BACKUPS_DEFAULT: u32 = 28;

/// After a change of the backup schedule, the files that exist stay for this long, so that a mistake can be undone.
pub const BACKUP_REPRIEVE_MS: u64 = 72 * HOUR_MS;
