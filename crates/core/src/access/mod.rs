//! Authentication and authorization: the only place where credentials and roles are checked. `apply` checks against the
//! state at its log index, the data plane against a view at or after its read barrier.

// Layer: records
pub(crate) mod caller;
pub mod credentials;
mod declarations;
pub mod document;
pub(crate) mod grant;
pub mod issuers;
pub mod last_use;
pub mod login;
pub mod lookup_purpose;
pub mod model;
pub mod onboarding;
mod onboarding_parts;
pub mod pins;
pub mod request_charges;
pub mod restriction;
pub mod roles;
pub mod signed_renewal;

// Layer: state
mod audit_credential;
mod authentication;
mod authorization;
pub(crate) mod entitlements;
pub mod exclusive;
mod resource;
pub mod rights_tracker;
pub mod role_holders;
pub(crate) mod shared_logins;
pub mod subject_patterns;

// Layer: rules
pub(crate) mod binding_limits_and_gc;
pub mod caller_roles;
pub(crate) mod document_change;
pub(crate) mod login_rules;
pub(crate) mod principal_helpers;
pub(crate) mod services;

// Layer: commands
pub(crate) mod commands;

pub use audit_credential::audit_credential;
pub use authentication::{AccessLookup, Authenticated, authenticate};
pub(crate) use authentication::{is_unrevoked, on_behalf, stand_in};
pub(crate) use authorization::CHECKED_BY_NODE;
pub use authorization::{Authorized, ContextCheck, HeldRoles, authorize, authorize_in_context};
pub use resource::Resource;
