//! The off-site backups of a plan, and the faults of their bucket.

use conclave_testkit::SeededRng;
use serde::{Deserialize, Serialize};

/// Each failure doubles an uploader's pause, so a run has no time for many more.
const RANDOM_FAULTS: usize = 6;

/// The off-site backups of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsitePlan {
    /// The nodes that upload. The first keeps a long log, so that it can write increments under load.
    pub uploaders: Vec<u32>,
    /// The time from one full backup to the next. A backup is then kept for half as long.
    pub every_ms: u64,
    /// The size of the parts of a full backup.
    pub part_bytes: usize,
    /// Whether an erasure pass replaces the backups.
    pub replaces: bool,
    /// The faults of the bucket.
    pub faults: Vec<BucketFault>,
}

/// Makes one request fail: the first one of its step from a given time on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketFault {
    /// The earliest time, in milliseconds since the start of the faults.
    pub from_ms: u64,
    /// The kind of request that fails.
    pub step: UploadStep,
    /// How the request fails.
    pub failure: RequestFailure,
}

macro_rules! upload_steps {
    (reads: $($read:ident),*; writes: $($write:ident),*;) => {
        /// A kind of request that a node sends to its bucket. The simulated bucket panics on any other.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        #[allow(missing_docs, reason = "each name gives the request and its object")]
        pub enum UploadStep {
            $($read,)*
            $($write,)*
        }

        impl UploadStep {
            /// Every step.
            pub const ALL: &[Self] = &[$(Self::$read,)* $(Self::$write,)*];

            /// The ways in which the step can fail. A read has no effect that a failure could follow.
            pub fn failures(self) -> &'static [RequestFailure] {
                use RequestFailure::*;

                match self {
                    $(Self::$read)|* => &[Refused, CrashBefore],
                    $(Self::$write)|* => &[Refused, CrashBefore, ResponseLost, CrashAfter, Delayed],
                }
            }
        }
    };
}

upload_steps! {
    reads: ListOrigin, ListBackup, ListCluster, ListAllClusters, ListVersions, ListClaims, GetClaim;
    writes: PutOrigin, PutFirstTerm, PutFirstPart, PutLaterPart, PutFirstLedger, PutLaterTerm,
        PutIncrement, PutLaterLedger, DeletePart, DeleteLedger, DeleteTerm, PutProbe, DeleteProbe,
        PutClearance;
}

/// How a request to the bucket fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestFailure {
    /// The node gets an error, and the request has no effect.
    Refused,
    /// The node loses power, and the request has no effect.
    CrashBefore,
    /// The request takes effect, but the node gets an error.
    ResponseLost,
    /// The request takes effect, and the node loses power.
    CrashAfter,
    /// The node gets an error, and the request takes effect seconds later.
    Delayed,
}

impl OffsitePlan {
    /// Generates a plan in which nodes 1 and 2, which are in different sites, upload.
    pub(super) fn generate(safety_ms: u64, dice: &mut SeededRng) -> OffsitePlan {
        // Every plan fails an increment, because most requests of a real node are increments.
        let mut steps = vec![UploadStep::PutIncrement];
        steps.extend((0..RANDOM_FAULTS).map(|_| pick(UploadStep::ALL, dice)));
        let faults = steps.into_iter().map(|step| BucketFault {
            from_ms: dice.below(safety_ms / 2),
            step,
            failure: pick(step.failures(), dice),
        });

        OffsitePlan {
            faults: faults.collect(),
            uploaders: vec![1, 2],
            every_ms: 10_000 + dice.below(10_000),
            part_bytes: 128 << 10,
            replaces: dice.chance(50),
        }
    }
}

fn pick<T: Copy>(choices: &[T], dice: &mut SeededRng) -> T {
    choices[dice.below(choices.len() as u64) as usize]
}
