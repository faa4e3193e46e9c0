//! Reasons for refusing a step of a custodian ceremony.

use conclave_formats::Reason;
use minicbor::{Decode, Encode};

/// Why a step of a renewal (rekey or wrapping-key rotation) or a custodian recovery is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum CeremonyProblem {
    /// The ceremony never started or has ended.
    #[error(
        "no such ceremony is in progress: it was completed, cancelled or stopped, or has expired"
    )]
    #[n(0)]
    NotRunning,
    /// Another rekey or wrapping-key rotation is running.
    #[error("a rekey or wrapping key rotation is already in progress")]
    #[n(1)]
    RenewalRuns,
    /// Another recovery is already in its public delay.
    #[error("another recovery is already in its public delay")]
    #[n(2)]
    RecoveryRuns,
    /// An unseal is collecting shares, and only one ceremony can do so at a time.
    #[error("an unseal is in progress and must finish first")]
    #[n(3)]
    UnsealRuns,
    /// The renewal accepts no more shares and can no longer be cancelled.
    #[error(
        "the ceremony needs no more shares and can no longer be cancelled; the nodes are completing it"
    )]
    #[n(4)]
    CustodiansDone,
    /// The share is not one of the new shares of the running rekey.
    #[error("this share is not from the rekey's newest set")]
    #[n(5)]
    NoNewShare,
    /// The share belongs to an unfinished rekey. Only the old shares are valid until it finishes.
    #[error("this share is not valid because its rekey has not finished")]
    #[n(6)]
    NotValidYet,
    /// Too few new shares are proven to guarantee that they can unseal the cluster.
    #[error("fewer new shares have been verified than are required to unseal")]
    #[n(7)]
    TooFewProofs,
    /// The share has exceeded [`crate::limits::CANCELS_PER_DAY`].
    #[error("this share has cancelled too many ceremonies within a day")]
    #[n(8)]
    CancelsTooOften,
    /// The approval request would expire before the recovery's public delay ends.
    #[error("the request expires before the public delay of 24 hours would end")]
    #[n(9)]
    RequestExpiresFirst,
    /// The caller cannot stop this recovery.
    #[error("only a Manager of the cluster, or of the request's scope, can stop a recovery alone")]
    #[n(10)]
    NoManager,
    /// The cluster has no command-signing key: an older release created it, and it has not been unsealed since.
    #[error("the cluster has not been unsealed since its upgrade")]
    #[n(11)]
    NoCommandKey,
    /// The running rekey excludes the share as lost or stolen.
    #[error("the rekey in progress excludes this share")]
    #[n(12)]
    Excluded,
    /// The share already started a recovery. A stolen copy must not be able to replace it with another.
    #[error("this share has already started another recovery")]
    #[n(13)]
    StartedAnother,
    /// An appointment names a scope that needs no approvers.
    #[error("there is no approval policy for which to appoint approvers")]
    #[n(14)]
    NoPolicy,
    /// An appointee could not vote under a signed policy.
    #[error(
        "the approval policy requires signatures, but an appointee has no signing key that it accepts"
    )]
    #[n(15)]
    AppointeeCannotSign,
    /// An appointment would not make its policies satisfiable.
    #[error("the approval policy would still have fewer approvers than it requires")]
    #[n(16)]
    TooFewAppointees,
    /// A custodian's name is invalid, or a list of names does not have one for each share.
    #[error("each share needs one valid name of a custodian")]
    #[n(17)]
    InvalidNames,
    /// One share must not overrule the name that everybody agreed to when the shares were dealt.
    #[error("this share was dealt under another name, which only a rekey can change")]
    #[n(18)]
    NameAssigned,
    /// A setup plan breaks a rule, or the initialization would do something other than its plan says.
    #[error("the setup plan is invalid, or does not match the initialization")]
    #[n(19)]
    InvalidPlan,
}

impl CeremonyProblem {
    pub(super) fn reason(self) -> Reason {
        use CeremonyProblem as P;
        match self {
            P::NotRunning => Reason::NotFound,
            P::StartedAnother | P::RenewalRuns | P::RecoveryRuns | P::CustodiansDone => {
                Reason::AlreadyExists
            }
            P::UnsealRuns | P::TooFewProofs | P::CancelsTooOften => Reason::TooEarly,
            P::InvalidNames | P::InvalidPlan => Reason::InvalidArgument,
            P::NameAssigned => Reason::AlreadyExists,
            P::NoNewShare => Reason::ShareOldEpoch,
            P::NotValidYet => Reason::ShareWrong,
            P::RequestExpiresFirst | P::NoPolicy | P::AppointeeCannotSign | P::TooFewAppointees => {
                Reason::InvalidArgument
            }
            P::Excluded | P::NoManager => Reason::PermissionDenied,
            P::NoCommandKey => Reason::FeatureLevel,
        }
    }
}
