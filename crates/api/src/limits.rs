//! Bounds of the services, each with its reason. Bounds of the formats are in `conclave-formats`,
//! bounds of the replicated state in `conclave-core`.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Deadline of a call that names none: longer than an election, shorter than a person's patience.
pub(crate) const DEFAULT_DEADLINE: Duration = Duration::from_secs(10);
/// Longest deadline: a call that waits longer only holds memory.
pub(crate) const MAX_DEADLINE: Duration = Duration::from_secs(60);
/// Part of the caller's time kept back, so that the answer arrives before the caller gives up: a
/// tenth, at most this.
pub(crate) const DEADLINE_MARGIN: Duration = Duration::from_millis(100);

/// How often a mutation is prepared anew when another one came first. Each attempt follows a fresh
/// barrier, so losing five times in a row means a crowd on one key.
pub(crate) const PREPARE_ATTEMPTS: usize = 5;

/// Entries of a list answer when the caller names no number, and the most.
pub(crate) const LIST_DEFAULT: u32 = 100;
pub(crate) const LIST_MAX: u32 = 1_000;
/// Keys looked at for one page of a filtered list: bounds the work of one call.
pub(crate) const LIST_SCANNED: usize = 5_000;
/// A page of keys ends when its keys have this many registrations, which the answer includes.
pub(crate) const LIST_REGISTRATIONS: u32 = 2_000;
/// Aliases that one call searches: to look at a name costs a tenth of a look at its key.
pub(crate) const ALIASES_SEARCHED: usize = 60_000;

/// Length of a data key made for a caller, bytes (`GenerateDataKeyRequest.bytes`).
pub(crate) const DATA_KEY_BYTES: RangeInclusive<u32> = 16..=64;
pub(crate) const DATA_KEY_DEFAULT: u32 = 32;
/// Random bytes of one call when the caller names no number.
pub(crate) const RANDOM_DEFAULT: u32 = 32;

/// Life of a token, seconds: from a minute to a year.
pub(crate) const TOKEN_TTL_S: RangeInclusive<u64> = 60..=31_536_000;
pub(crate) const TOKEN_TTL_DEFAULT_S: u64 = 30 * 86_400;
/// Life of a session of the console: a working day.
pub(crate) const SESSION_MS: u64 = 8 * 3_600_000;
/// Life of the first credential when init names none: it is meant to be replaced the same day.
pub(crate) const ADMIN_TTL_DEFAULT_S: u64 = 86_400;

/// Shares and threshold when init names none.
pub(crate) const SHARES_DEFAULT: u32 = 5;
pub(crate) const THRESHOLD_DEFAULT: u32 = 3;

/// How long a collector may take to offer its ceremony key before it counts as lost. A share that
/// waits for a dead collector must not look like a hung command.
pub(crate) const COLLECTOR_TIMEOUT: Duration = Duration::from_secs(2);
/// For how long a status believes what the collector has said of its shares.
pub(crate) const COLLECTOR_ASKED_MS: u64 = 250;
/// How long the hand-over to one member may take; others do not wait longer for it.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a sealed member may take to catch up with the ceremony before it refuses a hand-over.
/// Shorter than [`HANDOVER_TIMEOUT`], so that the refusal still arrives.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a seal waits for members to report; an unreachable one is reported as such.
pub(crate) const SEAL_REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long members may take to report for a status, and to say whether they are sealed.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long an init waits until a new cluster uses all features …
pub(crate) const FEATURES_WITHIN: Duration = Duration::from_secs(5);
/// … and how often it looks.
pub(crate) const FEATURES_PAUSE: Duration = Duration::from_millis(20);
/// Pause between two looks at the cluster: an alarm is a matter for people, who take minutes.
pub(crate) const LOOK_PAUSE: Duration = Duration::from_secs(10);
/// A node that has not applied what was committed this long ago lags: one that is loaded is milliseconds
/// behind, one that has restarted seconds.
pub(crate) const LAG: Duration = Duration::from_secs(10);
/// How long a status waits for a barrier before it judges by what this node knows.
pub(crate) const STATUS_BARRIER_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a status waits for a leader while enough voters answer: an election begins at most two
/// election timeouts (3 s unless set otherwise) after the last leader was heard.
pub(crate) const ELECTION_PATIENCE: Duration = Duration::from_secs(4);
/// Pauses between attempts to record the fact of an unseal while there is no quorum.
pub(crate) const RECORD_PAUSE: Duration = Duration::from_millis(500);
/// Time of one such attempt.
pub(crate) const RECORD_TIMEOUT: Duration = Duration::from_secs(10);

/// Bad shares per second and source that are answered with what is wrong with them, and how many may come
/// at once. Guessing is hopeless anyway (256 bits), noise is not.
pub(crate) const BAD_SHARES_PER_SECOND: u64 = 2;
pub(crate) const BAD_SHARES_BURST: u64 = 10;
/// Sources or principals that are told apart; beyond it those that have been quiet are forgotten first.
pub(crate) const RATE_LIMITED: usize = 10_000;

/// How old the fetched keys of an issuer may be before it is asked again: a key that it has withdrawn works no longer
/// than this.
pub(crate) const ISSUER_KEYS_FRESH: Duration = Duration::from_secs(600);
/// How long they are used while it does not answer: a night and a working day.
pub(crate) const ISSUER_KEYS_LIFE: Duration = Duration::from_secs(86_400);
/// How long an issuer may take to answer.
pub(crate) const ISSUER_ANSWERS: Duration = Duration::from_secs(5);
/// Pause between two questions to an issuer: whoever shows made-up tokens must not have it flooded.
pub(crate) const ISSUER_KEYS_PAUSE: Duration = Duration::from_secs(10);
/// Keys tried where a JWT does not name the one that has signed it.
pub(crate) const KEYS_TRIED: usize = 8;
/// JWTs whose signatures are known to be good; beyond it all are forgotten.
pub(crate) const JWTS_PROVEN: usize = 4_096;
/// How long before its begin a JWT is believed: clocks of issuers differ a little.
pub(crate) const JWT_EARLY_MS: u64 = 60_000;

/// Shards of the tables on the data path: many more than runtimes, so that they rarely meet.
pub(crate) const SHARDS: usize = 64;
/// Records of keys, versions and aliases kept in one shard of a table; a full shard starts anew.
pub(crate) const RECORDS_PER_SHARD: usize = 4_096;
/// Keys with unwrapped versions in one shard; a full shard starts anew.
pub(crate) const KEYS_PER_SHARD: usize = 1_024;

/// How often a health watch looks whether the answer has changed.
pub(crate) const HEALTH_PAUSE: Duration = Duration::from_millis(500);
/// How long a ready node may take to prove that it has a quorum and all that the quorum has: a few round
/// trips. Below the second that probes are usually given.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_millis(750);

/// Largest message to services that are for everybody, bytes: the shares' recipients of an init. A stranger
/// may have many calls waiting.
pub(crate) const MAX_OPEN_MESSAGE: usize = 64 * 1024;

/// In work that any unsealed node can do: how much longer each node waits than the one before it.
pub(crate) const TURN_MS: u64 = 3_000;
