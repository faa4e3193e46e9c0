//! All that a front end can ask of a node beyond the public API.

use super::follow_up::FollowUp;
use super::preview::Confirmation;
use crate::access::caller_roles::CallerRolesSlot;
use crate::access::lookup_purpose::LookupPurpose;
use crate::keys::material_expiry::ImportTerms;
use crate::keys::promised_result::PromisedResult;
use crate::machine::dry_run::DryRun;
use conclave_formats::Reason;

/// What a front end attaches to an in-process call. No request from the network can carry it.
///
/// The first three fields change what the node permits or records, so the node trusts the front end to keep their contracts.
#[derive(Clone, Default)]
pub struct FrontEndOptions {
    /// The operation for which the call reads a key, and by whose actions it is authorized.
    pub lookup_purpose: Option<LookupPurpose>,
    /// Set if the front end only wants to know the outcome of the call's mutation or key use.
    pub dry_run: Option<DryRun>,
    /// Set if the front end gives its client the result of a key use in another form.
    pub promised_result: Option<PromisedResult>,

    /// The reasons for which the front end expects a read or a key use to be refused, and then goes on in another way. Such a
    /// refusal is audited only if the request fails. For a key use, a node must find them before it touches the key.
    pub expected_refusals: &'static [Reason],
    /// Set for an import of material that can expire.
    pub import_terms: Option<ImportTerms>,
    /// Whether a data key may have any size in which random bytes can be drawn.
    pub allows_any_data_key_size: bool,
    /// Whether the protocol has no names of the form `INSTANCE/NAME`, so that a request cannot leave its instance.
    pub has_fixed_instance: bool,
    /// Whether the protocol's associated data is no encoding of pairs. It then meets no condition, even if it is valid JSON.
    pub has_opaque_associated_data: bool,

    /// Receives the preview of the call's change. The call fails, and leaves no record, unless it lets the change go ahead.
    pub confirmation: Option<Confirmation>,
    /// Whether `GetApprovalPolicy` counts the keys that an instance's policy does not cover, which reads all their policies.
    pub counts_uncovered_keys: bool,
    /// Whether `ListKeys` returns only the ID, algorithm, aliases and annotations of each key, which is much faster.
    pub lists_only_names: bool,
    /// Receives the caller's roles from `ListPermissions`.
    pub roles_slot: Option<CallerRolesSlot>,
    /// Receives the report of an object's first export from `ExportObject`.
    pub follow_up: Option<FollowUp>,
}
