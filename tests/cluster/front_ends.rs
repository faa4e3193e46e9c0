//! Tests that each front end can be switched off in a node's configuration, and that the others keep working.

use std::net::Ipv4Addr;

use conclave_harness::{Cluster, Result, ensure};

use crate::common::binary;
use crate::https;

/// A setting, a path of its front end, and part of that front end's response to an empty `POST` without a credential.
const FRONT_ENDS: [(&str, &str, &str); 6] = [
    ("console", "/console/sign-in", "was submitted from another site"),
    ("key_protect", "/identity/token", "BXNIM0415E"),
    ("key_protect", "/api/v2/keys", "INVALID_HEADER_ERR"),
    ("transit", "/v1/transit/encrypt/orders", "permission denied"),
    ("aws_kms", "/", "MissingAuthenticationTokenException"),
    ("json", "/conclave.v1.Keys/ListKeys", "unauthenticated"),
];

#[test]
fn each_front_end_can_be_switched_off() -> Result<()> {
    for (off, settings) in [
        ("console", ""),
        ("key_protect", "[console]\nenabled = true\n[key_protect]\nenabled = false\n"),
        ("transit", "[console]\nenabled = true\n[transit]\nenabled = false\n"),
        ("aws_kms", "[console]\nenabled = true\n[aws_kms]\nenabled = false\n"),
        ("json", "[console]\nenabled = true\n[json]\nenabled = false\n"),
    ] {
        let cluster = Cluster::builder(&binary()?).members(1).extra(settings).start()?;
        // The command line speaks gRPC, which no switch affects.
        cluster.init()?;
        cluster.unseal_all()?;
        let not_found = format!("Not found: this node runs with {off}.enabled = false.");
        for (section, path, served) in FRONT_ENDS {
            let headers =
                [("content-type", "application/json"), ("x-amz-target", "TrentService.ListKeys")];
            let body = https::post(&cluster, Ipv4Addr::LOCALHOST, path, &headers, Vec::new())?;
            let expected = if section == off { &not_found } else { served };
            ensure(body.contains(expected), || format!("{path} without {off}: {body}"))?;
        }
    }
    Ok(())
}
