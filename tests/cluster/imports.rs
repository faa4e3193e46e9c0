//! Tests of key import and export.

use std::fs;

use aws_lc_rs::rsa::{OAEP_SHA256_MGF1SHA256, OaepPublicEncryptingKey, PublicEncryptingKey};
use conclave_harness::cluster::dev::DevClusterProcess;
use conclave_harness::{Failure, Result, ensure};
use data_encoding::BASE64;

use crate::common::binary;

/// Wraps `key` with RSA-OAEP under the PEM public key in an import parameters file, as `openssl pkeyutl` would.
pub fn wrap(params: &str, key: &[u8]) -> Result<Vec<u8>> {
    let none = |_| Failure::violation("the parameters are no public key in PEM");
    let body = params.split("-----").nth(2).unwrap_or_default().replace('\n', "");
    let der = BASE64.decode(body.as_bytes()).map_err(|_| none(()))?;
    let public = PublicEncryptingKey::from_der(&der).map_err(|_| none(()))?;
    let public = OaepPublicEncryptingKey::new(public).map_err(|_| none(()))?;
    let mut wrapped = vec![0; public.ciphertext_size()];
    public.encrypt(&OAEP_SHA256_MGF1SHA256, key, &mut wrapped, None).map_err(|_| none(()))?;
    Ok(wrapped)
}

#[test]
fn a_key_comes_from_outside_and_leaves_only_if_it_may() -> Result<()> {
    let work = tempfile::tempdir()?;
    let here = work.path();
    let mut dev = DevClusterProcess::start(&binary()?, &here.join("d"))?;
    let cli = dev.cli(here)?;

    let params = cli.json(&["key", "import-params", "--out", "p.pem", "--timeout", "60s"])?;
    ensure(params["params"]["scheme"] == "rsa-oaep-sha256", || params.to_string())?;
    let params = fs::read_to_string(here.join("p.pem"))?;
    let (first, second) = ([1; 32], [2; 16]);
    fs::write(here.join("first"), wrap(&params, &first)?)?;
    fs::write(here.join("second"), wrap(&params, &second)?)?;
    fs::write(here.join("odd"), wrap(&params, &[3; 31])?)?;
    fs::write(here.join("plain"), "text")?;

    let import = |file: &str| ["--wrapped-file", file, "--params", "p.pem"].map(str::to_owned);
    let with = |words: &[&str], file: &str| -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).chain(import(file)).collect()
    };
    let run = |words: Vec<String>| cli.json(&words.iter().map(String::as_str).collect::<Vec<_>>());
    let refused = |words: Vec<String>, reason: &str| {
        cli.refused(&words.iter().map(String::as_str).collect::<Vec<_>>(), 1, reason)
    };

    let made = run(with(&["key", "import", "partner", "--exportable"], "first"))?;
    let key = &made["key"];
    ensure(key["origin"] == "imported" && key["exportable"] == true, || made.to_string())?;
    cli.ok(&["encrypt", "partner", "plain", "--out", "c"])?;

    // A new version of an imported key must be imported too; ordinary rotation is refused.
    cli.refused(&["key", "rotate", "partner"], 1, "KEY_KIND")?;
    let rotated = run(with(&["key", "import", "--into", "partner"], "second"))?;
    ensure(rotated["key"]["primary_version"] == 2, || rotated.to_string())?;
    let again = cli.json(&["rewrap", "c", "--out", "c2"])?;
    ensure(again["from_version"] == 1 && again["version"] == 2, || again.to_string())?;
    for (file, text) in [("c", "c.txt"), ("c2", "c2.txt")] {
        cli.ok(&["decrypt", file, "--out", text])?;
        ensure(fs::read(here.join(text))? == b"text", || format!("{file} came back changed"))?;
    }

    cli.ok(&["key", "export", "partner", "--out", "out"])?;
    ensure(fs::read(here.join("out"))? == second, || "another key came out".to_owned())?;
    run(with(&["key", "import", "inside"], "first"))?;
    cli.refused(&["key", "export", "inside", "--out", "x"], 1, "KEY_KIND")?;

    // Material that fails to unwrap, or is not an AES key, is rejected and not stored.
    refused(with(&["key", "import", "odd"], "odd"), "INVALID_ARGUMENT")?;
    refused(with(&["key", "import", "odd"], "plain"), "INVALID_ARGUMENT")?;
    cli.refused(&["key", "show", "odd"], 1, "NOT_FOUND")?;
    ensure(!here.join("x").exists(), || "a refused export left a file".to_owned())?;

    let ended = dev.terminate()?;
    ensure(ended.success(), || format!("dev ended with {ended}"))
}
