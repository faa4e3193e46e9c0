//! What the clients of narrowed bindings, grants, logins, objects, derived keys and `WatchKeys` have changed and observed.

use std::ops::RangeInclusive;

use conclave_core::keys::object::dates::DateKind;
use conclave_testkit::trace::Micros;

/// The outcome of a call that has succeeded with the right data. Most other outcomes are error reasons.
pub const OK: &str = "OK";
/// The outcome of a call that has succeeded with wrong data.
pub const WRONG_DATA: &str = "WRONG_DATA";
/// The outcome of a search that has found nothing.
pub const NO_MATCH: &str = "NO_MATCH";
/// The outcome of a search that has found exactly one object, but not the probed one.
pub const OTHER_OBJECT: &str = "OTHER_OBJECT";
/// The outcome of a check in which `WatchKeys` has withdrawn an item.
pub const WITHDRAWN: &str = "WITHDRAWN";
/// The outcome of a check that has withdrawn an item and asked the client to fetch its keys again.
pub const OUTDATED: &str = "OUTDATED";
/// The outcome of a request for branch keys that was referred to message keys.
pub const MESSAGE_KEYS: &str = "MESSAGE_KEYS";

/// The history of each feature.
#[derive(Debug, Default)]
pub struct FeatureHistories {
    /// One principal's narrowed binding on one key. Each change replaces the binding, and `None` removes it.
    pub bindings: FeatureHistory<Option<Rights>, KeyCall>,
    /// The grants and the access policy of one key, which all name the same principal.
    pub grants: FeatureHistory<DocumentChange, KeyCall>,
    /// API tokens and the logins that descend from them. A probe presents the credential with its number.
    pub logins: FeatureHistory<CredentialChange, usize>,
    /// Objects, each with its number.
    pub objects: FeatureHistory<(usize, ObjectChange), (usize, ObjectCall)>,
    /// One key whose branch keys a client caches.
    pub watches: FeatureHistory<WatchedChange, WatchedUse>,
    /// One key whose derived branch keys a client fetches and watches.
    pub derived_keys: FeatureHistory<DerivedKeyChange, DerivedKeyCall>,
}

/// The changes that one client has made, and the probes that have observed their effects.
#[derive(Debug)]
pub struct FeatureHistory<C, P> {
    /// Each change begins after its predecessor was acknowledged.
    pub changes: Vec<ChangeRecord<C>>,
    /// The probes that a node has decided. They overlap each other and the changes.
    pub probes: Vec<ProbeRecord<P>>,
    /// Describes the valid request that was refused, after which the client has stopped.
    pub refusal: Option<String>,
}

impl<C, P> Default for FeatureHistory<C, P> {
    fn default() -> Self {
        FeatureHistory { changes: Vec::new(), probes: Vec::new(), refusal: None }
    }
}

/// A change, with all its attempts.
#[derive(Debug)]
pub struct ChangeRecord<C> {
    /// The change.
    pub what: C,
    /// When the first attempt was sent.
    pub invoked: Micros,
    /// When an attempt succeeded, or `None` if the outcome is unknown.
    pub acknowledged: Option<Micros>,
}

/// A call that shows what one node allows.
#[derive(Debug)]
pub struct ProbeRecord<P> {
    /// The call.
    pub what: P,
    /// The node that decided.
    pub node: u32,
    /// When the call began.
    pub invoked: Micros,
    /// When the response arrived.
    pub returned: Micros,
    /// From the cluster time that the node had applied before the call, to the latest time that a majority of the wall
    /// clocks had shown after it.
    pub time_ms: RangeInclusive<u64>,
    /// An error reason, or one of this module's constants.
    pub outcome: String,
}

/// An action on a key. `Debug` prints its name in the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyAction {
    /// Authorized by the node, with the encryption context.
    Encrypt,
    /// Authorized like `Encrypt`.
    Decrypt,
    /// Authorized by the state machine. It has no encryption context.
    UpdateKey,
}

/// What a narrowed binding, a grant or an access policy allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rights {
    /// The permitted actions.
    pub actions: &'static [KeyAction],
    /// The tenant that the encryption context must name, if any.
    pub tenant: Option<&'static str>,
}

/// A call of the principal whose rights are changing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyCall {
    /// The action that the call requires.
    pub action: KeyAction,
    /// The tenant in the encryption context, or `None` for a call without a context.
    pub tenant: Option<&'static str>,
    /// Whether the call names a key on which the principal never has a right.
    pub on_other_key: bool,
}

/// A change of a key's access documents.
#[derive(Clone, Copy, Debug)]
pub enum DocumentChange {
    /// Creates a grant.
    CreateGrant(Rights),
    /// Revokes or retires the oldest grant.
    EndOldestGrant,
    /// Replaces the access policy, or removes it.
    SetPolicy(Option<Rights>),
}

/// A change of the credentials, which are numbered from 0 in the order of their creation.
#[derive(Clone, Copy, Debug)]
pub enum CredentialChange {
    /// An API token was created.
    CreateToken,
    /// A login token or a child token was issued.
    LogIn {
        /// The credential that was presented.
        parent: usize,
        /// The node that has signed the login.
        issuer: u32,
        /// The expiry time in the response.
        expires_at_ms: u64,
    },
    /// The credential is revoked, by its holder or an Administrator.
    Revoke(usize),
}

/// A change of an object.
#[derive(Clone, Copy, Debug)]
pub enum ObjectChange {
    /// Creates or imports the object with its name number 0, and does not activate it.
    Create,
    /// Creates the object under the name of the hidden object with this number.
    ReuseName(usize),
    /// Creates the object as the replacement of the one with this number, as ReKey does.
    Replace(usize),
    /// Sets an end date in the past, or a Process Start Date in the future.
    LimitUse(DateKind),
    /// Removes the dates.
    RemoveDates,
    /// Exports the object until the cluster has recorded a fetch.
    Fetch,
    /// Acknowledges the deletion.
    Acknowledge,
    /// Gives the object its name with this number.
    Rename(u32),
    /// Activates or reinstates the object, or revokes it.
    SetActive(bool),
    /// Enables or disables the object's key.
    SetEnabled(bool),
    /// Starts the deletion of the object's key.
    Destroy,
    /// Cancels the deletion.
    CancelDeletion,
}

/// A call that concerns an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectCall {
    /// Fetches the bytes.
    Export,
    /// Encrypts a block.
    Encrypt,
    /// Decrypts a block.
    Decrypt,
    /// Searches for the object's name with this number.
    Locate(u32),
    /// Tries to replace the bytes.
    Rotate,
    /// Tries to create another object under the name number 1.
    TakeName,
    /// Tries to import other bytes under the object's earlier identifier.
    TakeIdentifier,
    /// Looks for an export among the last fetches. It is asked only of objects that no probe exports before their `Fetch`.
    LastFetch,
    /// Looks for the object among the deletions that raise the alarm.
    Alarm,
}

/// A change that concerns cached branch keys.
#[derive(Clone, Copy, Debug)]
pub enum WatchedChange {
    /// Enables or disables the key.
    SetEnabled(bool),
    /// Binds or unbinds the client's role.
    SetBound(bool),
    /// Allows or forbids caching.
    SetCaching(bool),
    /// Rotates the key.
    Rotate,
}

/// An item of a `WatchKeys` stream, at one check.
#[derive(Clone, Copy, Debug)]
pub struct WatchedUse {
    /// The branch key.
    pub branch_key: BranchKey,
    /// Whether the client encrypts with the branch key. Otherwise it decrypts.
    pub encrypts: bool,
    /// Whether an earlier check of the same stream has withdrawn the item.
    pub was_withdrawn: bool,
}

/// What a node has told a client about a branch key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BranchKey {
    /// The key version that wraps the branch key.
    pub version: u32,
    /// The seal generation under which it was issued.
    pub seal_generation: u64,
}

/// A change that concerns derived branch keys.
#[derive(Clone, Copy, Debug)]
pub enum DerivedKeyChange {
    /// Replaces the client's binding.
    Bind(Rights),
    /// Rotates the key.
    Rotate,
    /// Enables or disables version 1, which is never the primary.
    SetFirstVersionEnabled(bool),
    /// Sets the message format.
    SetFormat(u32),
    /// Allows or forbids caching.
    SetCaching(bool),
}

/// A call that concerns the derived branch keys of a tenant.
#[derive(Clone, Copy, Debug)]
pub enum DerivedKeyCall {
    /// An item of `GetBranchKeys`.
    Fetch {
        /// The tenant in the encryption context.
        tenant: Option<&'static str>,
        /// The keys that the node has returned, if any.
        keys: Option<DerivedKeySet>,
    },
    /// One check of the use that came with the keys.
    Watch {
        /// The tenant, or `None` if the use stands for all.
        tenant: Option<&'static str>,
        /// The keys that the client holds.
        keys: DerivedKeySet,
        /// The seal generation under which they were issued.
        seal_generation: u64,
        /// Whether an earlier check of the same stream has withdrawn the item.
        was_withdrawn: bool,
    },
}

/// The derived branch keys of a range of versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DerivedKeySet {
    /// The first version of the range.
    pub oldest_version: u32,
    /// The last version of the range.
    pub primary_version: u32,
    /// The format of new messages.
    pub message_format: u32,
}
