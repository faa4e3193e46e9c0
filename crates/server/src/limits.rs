//! Every bound of the listeners and of start and stop, each with its reason.

use std::time::Duration;

/// Open client connections of a node. At the limit a new one takes the place of a stranger's: a caller that
/// has shown no good credential. Each costs some 50 KiB of buffers.
pub const MAX_CONNECTIONS: usize = 4_096;

/// File descriptors that a node keeps for everything but client connections: its files, handshakes on the peer port, and
/// the connections of members, two for each of them and each thread.
pub const OTHER_FILES: usize = 640;

/// How many bytes the call of a stranger counts for while it lasts: its headers, its buffers and its task.
pub const CALL_BYTES: usize = 16 * 1024;

/// Bytes of unfinished requests on one connection: enough for the largest encryption in each of its calls.
pub const CONNECTION_BYTES: usize = MAX_CONCURRENT_STREAMS as usize * (64 * 1024 + CALL_BYTES);

/// Bytes of unfinished requests from one source address: two such connections. An address may be a whole office.
pub const SOURCE_BYTES: usize = 2 * CONNECTION_BYTES;

/// Bytes of unfinished requests on a node, from all sources.
pub const NODE_BYTES: usize = 128 * 1024 * 1024;

/// How long a message may take to arrive: enough for the largest one over a slow line.
pub const MESSAGE_ARRIVES: Duration = Duration::from_secs(20);

/// What a client may send ahead of what the node has read.
pub const WINDOW_BYTES: u32 = 256 * 1024;

/// Longest TLS handshake; a real client needs far less.
pub const HANDSHAKE: Duration = Duration::from_secs(10);

/// A connection without a request for this long after its start is closed: there may be no client.
pub const FIRST_REQUEST: Duration = Duration::from_secs(60);

/// Calls in flight on one connection: more than any client of ours keeps, and bounded.
pub const MAX_CONCURRENT_STREAMS: u32 = 256;

/// Bytes of the headers of one call: a token, a deadline and the names of a call need a quarter of it. In
/// memory a header takes several times its length.
pub const MAX_HEADER_BYTES: u32 = 4 * 1024;

/// What a connection of HTTP/1 reads ahead, headers included: the least that the library takes.
pub const HTTP1_BUFFER: usize = 8 * 1024;

/// How long after the last end of a connection a thread returns unused memory to the system. Long enough that
/// many short connections share one such sweep.
pub const GIVE_BACK: Duration = Duration::from_secs(1);

/// How often a silent connection is asked whether it is still there.
pub const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(20);

/// How long it may take to answer.
pub const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a stopping leader waits until another node leads. With a named successor the election takes
/// milliseconds. Without one the other nodes elect a leader after their election timeout.
pub const HAND_ON: Duration = Duration::from_secs(2);

/// How long a stopping node waits for calls in flight. With [`HAND_ON`] far below what service managers
/// give a process that is told to stop.
pub const DRAIN: Duration = Duration::from_secs(5);

/// How long the cluster may take to hear of the last uses. If all nodes stop at once, there is none any more.
pub const LAST_REPORT: Duration = Duration::from_secs(1);

/// How long a stopping node waits for its disk after that. What is not written by then is in the log, or was
/// acknowledged to nobody; a disk that hangs or is full must not keep the process.
pub const LAST_WRITES: Duration = Duration::from_secs(10);

/// Signs of life within the watchdog time of the service manager: more than one, because one may be late.
pub const SIGNS_PER_WATCHDOG: u32 = 3;

/// How often the state that the service manager shows is updated.
pub const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after the system refused to accept a connection (no file descriptor left).
pub const ACCEPT_RETRY: Duration = Duration::from_millis(50);

/// Pause between two checks of certificate and disk: the alarms are for people, who take minutes to react.
pub const SELF_CHECK: Duration = Duration::from_secs(10);

/// How long before a certificate expires the alarm is raised: some authorities take weeks to issue one.
pub const CERTIFICATE_WARNING: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// A commit of the log that takes this long raises an alarm. Each write waits for a commit, and a good disk
/// needs a millisecond. At three times this long the other nodes begin to miss their leader.
pub const SLOW_COMMIT: Duration = Duration::from_millis(500);

/// Pause between two checks of the free space: in this time a node writes far less than its reserve.
pub const ROOM_CHECK: Duration = Duration::from_secs(1);

/// With less free than this the node does not lead. It needs the rest for what it writes as a follower: the
/// log, the state and the journals of uses …
pub const RESERVE_BYTES: u64 = 256 * 1024 * 1024;
/// … but at most this fraction of the disk: one part in ten.
pub const RESERVE_PART: u64 = 10;

/// The disk is nearly full when less than this is free …
pub const FREE_BYTES: u64 = 5 * 1024 * 1024 * 1024;
/// … and less than this fraction of the disk (one part in ten): a small disk is not full because it is small.
pub const FREE_PART: u64 = 10;

/// So long after it has carried a share a connection is ended, which wipes its buffers. A client connects again.
pub const AFTER_SHARES: Duration = Duration::from_secs(2);
