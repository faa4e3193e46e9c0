//! Tests that span the gRPC services. The tests of one service are in its folder.

mod json_parity;
mod public_jwks;
mod validation;
