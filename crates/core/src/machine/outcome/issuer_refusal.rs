//! The refusals that concern subject patterns, and issuers with the same URL.

use conclave_formats::Reason;
use minicbor::{Decode, Encode};

/// Why a pattern or an issuer cannot be added, or why a login through one may not do something.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum IssuerProblem {
    /// The caller has a shared login, and tries to approve or reject a request.
    #[error(
        "a login through a subject pattern, or through an issuer that shares its URL, cannot approve or reject"
    )]
    #[n(0)]
    CannotVote,
    /// The caller has a shared login, and tries to create a credential for its own principal.
    #[error(
        "a login through a subject pattern, or through an issuer that shares its URL, cannot create credentials for its own principal"
    )]
    #[n(1)]
    OwnCredential,
    /// The `*` of a pattern is in the wrong place.
    #[error(
        "a subject can have one `*`, at its end and after a `:` or `/`, as in system:serviceaccount:shop:*"
    )]
    #[n(2)]
    PatternForm,
    /// Some subject would match both the new credential and an existing one.
    #[error("this overlaps the credential {credential}")]
    #[n(3)]
    Overlap {
        /// The id of the existing credential.
        #[n(0)]
        credential: String,
    },
    /// Another issuer has the same URL and a signing key in common, so their JWTs cannot be told apart.
    #[error("the issuer {issuer} has the same URL and a signing key in common with this one")]
    #[n(4)]
    SharedKey {
        /// The name of the other issuer.
        #[n(0)]
        issuer: String,
    },
    /// Sharing an issuer's URL would leave an approval policy with too few approvers.
    #[error(
        "logins through the issuer {issuer} cannot approve once it shares its URL, and an approval policy would lose these approvers: {}",
        approvers.join(", ")
    )]
    #[n(5)]
    LocksOutApprovers {
        /// The name of the issuer that has the URL now.
        #[n(0)]
        issuer: String,
        /// The names of the principals that have no other login that counts.
        #[n(1)]
        approvers: Vec<String>,
    },
}

impl IssuerProblem {
    pub(super) fn reason(&self) -> Reason {
        match self {
            Self::CannotVote => Reason::ApprovalDenied,
            Self::OwnCredential => Reason::PermissionDenied,
            Self::PatternForm => Reason::InvalidArgument,
            Self::Overlap { .. } | Self::SharedKey { .. } => Reason::AlreadyExists,
            Self::LocksOutApprovers { .. } => Reason::PolicyInvalid,
        }
    }
}
