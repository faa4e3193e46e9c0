//! Tests of all HTTP front ends, through the router, on a fake cluster in this process.

mod audit;
mod aws_grants;
mod aws_kms;
mod connect;
mod console;
mod fixture;
mod in_process_client;
mod key_protect;
mod least_privilege;
mod logins;
mod refused_requests;
mod request_ids;
mod role_suggestions;
mod router;
mod transit;
mod wrapping;
