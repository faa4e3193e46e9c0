//! What a command means for those who may approve.

use crate::grant::{Scope, Subject};
use crate::roles::Role;
use minicbor::{Decode, Encode};

/// Why a command needs approvals although no policy names its action.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Stake {
    /// It does not.
    #[n(0)]
    Nothing,
    /// It gives somebody this role here: an approver, perhaps.
    #[n(1)]
    Role(#[n(0)] Role, #[n(1)] Scope),
    /// It lets somebody act as this principal or member of this group, who may be an approver.
    #[n(2)]
    As(#[n(0)] Subject),
    /// It changes which approvals are needed here.
    #[n(3)]
    Policy(#[n(0)] Scope),
    /// It brings keys here under others, or removes them.
    #[n(4)]
    Keys(#[n(0)] Scope),
    /// It breaks what was promised to somebody: it needs two in any case.
    #[n(5)]
    Promise,
    /// It destroys all keys here: it needs two in any case.
    #[n(6)]
    AllKeys(#[n(0)] Scope),
    /// It gives a key material that somebody outside knows, who decrypts without asking from then on.
    #[n(7)]
    Material,
    /// It frees an alias, so that applications could be led to a key without the policy.
    #[n(8)]
    Alias,
}
