//! Tests of JWTs as identity providers and Kubernetes deliver them.

use std::fs;
use std::net::Ipv4Addr;

use conclave_client::{Client, Reason};
use conclave_harness::jwt_issuer::MockJwtIssuer;
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Result, ensure};
use serde_json::json;

use crate::common::{contains_all, single_node};
use crate::https::post;

/// Starts a node on which the subject `jane` may encrypt if she is in the group `sales`.
fn company() -> Result<(Cluster, MockJwtIssuer)> {
    let (cluster, issuer) = (single_node(&[])?, MockJwtIssuer::start()?);
    cluster.cli().script(&format!(
        "conclave issuer add corp --url {}
         conclave key create orders
         conclave principal create jane
         conclave principal credential add jane --jwt-sub corp:jane
         conclave role bind Writer --group corp:sales",
        issuer.url()
    ))?;
    Ok((cluster, issuer))
}

/// Issues a JWT with this many group ids, as Entra ID writes them, and `sales` after them.
fn with_groups(issuer: &MockJwtIssuer, count: usize) -> Result<String> {
    let ids: Vec<String> = (0..count).map(|_| uuid::Uuid::now_v7().to_string()).collect();
    issuer.token("jane", &ids.iter().map(String::as_str).chain(["sales"]).collect::<Vec<_>>())
}

#[test]
fn a_large_jwt_logs_in_and_an_oversized_one_is_refused_without_retries() -> Result<()> {
    let (cluster, issuer) = company()?;
    let file = cluster.dir().join("jane.jwt");
    // Retries would run into the harness's limit for a command.
    let jane = cluster.cli().token(&file).timeout("10m");
    let over_json = |scheme: &str, jwt: &str| {
        let headers =
            [("content-type", "application/json"), ("authorization", &format!("{scheme} {jwt}"))];
        post(
            &cluster,
            Ipv4Addr::LOCALHOST,
            "/conclave.v1.Crypto/Encrypt",
            &headers,
            br#"{"key": "orders"}"#.into(),
        )
    };
    for (groups, at_least, scheme) in
        [(60, 3_000, "Bearer"), (320, 16_384, "bearer"), (460, 24_000, "BEARER")]
    {
        let jwt = with_groups(&issuer, groups)?;
        assert!(jwt.len() >= at_least, "{}", jwt.len());
        fs::write(&file, &jwt)?;
        jane.ok(&["encrypt", "orders"])?;
        contains_all("the response", &over_json(scheme, &jwt)?, &["ciphertext"])?;
    }
    for groups in [480, 1_000] {
        fs::write(&file, with_groups(&issuer, groups)?)?;
        let error = jane.refused(&["encrypt", "orders"], 2, "TOO_LARGE")?;
        contains_all("the error", &error.to_string(), &["JWT", "24576", "groups"])?;
    }
    contains_all(
        "the response",
        &over_json("Bearer", &with_groups(&issuer, 480)?)?,
        &["TOO_LARGE", "24576"],
    )
}

#[test]
fn a_running_client_reads_its_token_file_again() -> Result<()> {
    let (cluster, issuer) = company()?;
    // As the kubelet does it: the path is a link into a directory that is replaced.
    let (file, data) = (cluster.dir().join("token"), cluster.dir().join("..data"));
    std::os::unix::fs::symlink("..data/token", &file)?;
    let project = |jwt: String| {
        let _ = fs::remove_dir_all(&data);
        fs::create_dir(&data).and_then(|()| fs::write(data.join("token"), jwt))
    };
    project(issuer.sign(
        &json!({"iss": issuer.url(), "sub": "jane", "aud": "conclave", "exp": 1_700_000_000}),
    )?)?;
    let client = Client::builder().addr(cluster.address(1)).ca_cert(cluster.pki().cert("ca"));
    let client = client.token_file(&file).build().unwrap();
    block_on(async {
        let encrypt = async || {
            client
                .encrypt("orders", b"x".to_vec(), Vec::new())
                .await
                .map(drop)
                .map_err(|it| it.reason)
        };
        assert_eq!(encrypt().await, Err(Reason::TokenExpired));
        project(issuer.token("jane", &["sales"])?)?;
        let renewed = encrypt().await;
        ensure(renewed.is_ok(), || format!("{renewed:?}"))
    })
}
