//! Commands on principals, credentials and role bindings.

pub(crate) mod add_credential;
pub(crate) mod add_issuer;
pub(crate) mod bind_role;
pub(crate) mod create_principal;
pub(crate) mod create_token;
pub(crate) mod disable_principal;
pub(crate) mod remove_issuer;
pub(crate) mod renew_token;
pub(crate) mod revoke_credential;
pub(crate) mod revoke_token;
pub(crate) mod set_group_member;
pub(crate) mod sign_in;
pub(crate) mod sign_out;
pub(crate) mod unbind_role;
