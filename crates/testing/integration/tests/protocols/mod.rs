//! Tests of all front ends, through the router, on a fake cluster in this process.

mod audit;
mod aws_client;
mod aws_details;
mod aws_grants;
mod aws_imports;
mod aws_kms;
mod aws_metadata;
mod aws_round_trips;
mod browser;
mod client_operations;
mod connect;
mod console;
mod console_roles;
pub mod fixture;
mod in_process_client;
mod key_protect;
mod kmip_client;
mod least_privilege;
mod logins;
mod random_values;
mod refused_requests;
mod request_ids;
mod retried_errors;
mod role_suggestions;
mod router;
mod transit;
pub mod wrapping;
