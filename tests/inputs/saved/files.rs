//! One real file of each kind that a command reads, with the command that reads it.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::time::Duration;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use conclave_harness::jwt_issuer::MockJwtIssuer;
use conclave_harness::{CliOutput, Cluster, Result};
use data_encoding::BASE64;
use serde_json::Value;

use super::forms::Effect::{self, Characters, Layout, Reflow, Surroundings};
use crate::cluster::erasure;
use crate::cluster::imports::wrap;
use crate::common::binary;

/// The file that the commands read, unless a kind names another.
const INPUT: &str = "input";
/// What mail and chat do to a text. PEM, JSON and TOML are not repaired.
const PASTING: &[Effect] = &[Layout, Characters, Surroundings, Reflow];

/// A kind of input file.
pub struct Kind {
    pub name: &'static str,
    /// The content of a clean file.
    pub text: String,
    /// The secret that the file holds, in binary; empty if there is none.
    pub secret: Vec<u8>,
    /// The effects after which the file can be ambiguous.
    pub may_refuse: &'static [Effect],
    /// The fields of the command's JSON output that show what it has read.
    pub fields: &'static [&'static str],
    file: &'static str,
    pub command: String,
}

impl Kind {
    fn new(
        name: &'static str,
        text: String,
        command: &str,
        fields: &'static [&'static str],
    ) -> Self {
        let command = command.to_owned();
        let may_refuse = if text.starts_with(['-', '{', '#']) { PASTING } else { &[] };
        Self { name, text, secret: Vec::new(), may_refuse, fields, file: INPUT, command }
    }

    /// A change that is retried with its request ID is replayed only if the request is the same, byte for byte.
    fn replayed(name: &'static str, text: String, command: &str) -> Self {
        let id = uuid::Uuid::from_slice(format!("{name:16.16}").as_bytes()).unwrap();
        Self::new(name, text, &format!("{command} --request-id {id}"), &["/replayed"])
    }

    /// Marks the file as holding `secret`.
    fn secret(self, secret: Vec<u8>) -> Self {
        Self { secret, ..self }
    }

    fn pem_secret(self) -> Self {
        let body: String = self.text.lines().filter(|line| !line.starts_with('-')).collect();
        self.secret(BASE64.decode(body.as_bytes()).unwrap())
    }

    fn may_refuse(self, may_refuse: &'static [Effect]) -> Self {
        Self { may_refuse, ..self }
    }

    /// Runs the command on a file with this content.
    pub fn read(&self, cluster: &Cluster, content: &[u8]) -> Result<CliOutput> {
        write(cluster, self.file, content)?;
        for output in
            ["restored", "issued/app.pem", "issued/app.key"].map(|it| cluster.dir().join(it))
        {
            fs::remove_dir_all(&output).or_else(|_| fs::remove_file(&output)).ok();
        }
        cluster.cli().run(&words(&format!("{} -o json", self.command)))
    }
}

pub fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

pub fn write(cluster: &Cluster, name: &str, content: &[u8]) -> Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options
        .create(true)
        .write(true)
        .truncate(true)
        .mode(0o600)
        .open(cluster.dir().join(name))?;
    Ok(file.write_all(content)?)
}

fn read(cluster: &Cluster, name: impl AsRef<std::path::Path>) -> Result<String> {
    Ok(fs::read_to_string(cluster.dir().join(name))?)
}

fn json(cluster: &Cluster, line: &str) -> Result<Value> {
    cluster.cli().json(&words(line))
}

/// Starts a cluster of one node with the key `orders`.
pub fn cluster() -> Result<Cluster> {
    let cluster = Cluster::builder(&binary()?)
        .members(1)
        .extra("[notice]\nallow = [\"127.0.0.0/8\"]\n")
        .start()?;
    cluster.init()?;
    cluster.unseal(1)?;
    json(&cluster, "key create orders")?;
    Ok(cluster)
}

/// Shares, tokens, and the files of TLS.
pub fn credentials(cluster: &Cluster) -> Result<Vec<Kind>> {
    use conclave_formats::{share_text::ShareText, token::Token};
    let (share, token) =
        (read(cluster, cluster.share_file(2))?, read(cluster, cluster.token_file())?);
    let share_bytes = ShareText::parse(&share).unwrap().bytes().to_vec();
    let token_bytes = Token::parse(&token).unwrap().secret().to_vec();
    let pki = cluster.pki();
    pki.issue_principal("app")?;
    json(
        cluster,
        &format!("principal create app --cert-san conclave://{}/principal/app", cluster.name()),
    )?;
    json(cluster, "role bind Manager --principal app")?;
    fs::create_dir(cluster.dir().join("issued"))?;
    for (file, name) in [
        (pki.cert("ca"), "issued/ca.pem"),
        (pki.cert("app"), "app.pem"),
        (pki.key("app"), "app.key"),
        (pki.cert("node-1"), "node.pem"),
        (pki.key("node-1"), "node.key"),
    ] {
        fs::copy(file, cluster.dir().join(name))?;
    }
    let config = |cert: &str, key: &str, ca: &str| {
        let (name, ip) = (cluster.name(), cluster.network().ip(1));
        format!(
            "# Node one\n[cluster]\nname = \"{name}\"\n\n[node]\nid = 1\ndata_dir = \"data\"\n\n[api]\n\
             advertise = \"{ip}:7400\"\n\n[peer]\nadvertise = \"{ip}:7401\"\n\n[tls]\ncert = \"{cert}\"\n\
             key = \"{key}\"\nca = \"{ca}\"\n"
        )
    };
    write(cluster, "cert.toml", config(INPUT, "node.key", "issued/ca.pem").as_bytes())?;
    write(cluster, "key.toml", config("node.pem", INPUT, "issued/ca.pem").as_bytes())?;
    write(cluster, "ca.toml", config("node.pem", "node.key", INPUT).as_bytes())?;
    let check = |name, file: &str, config: &str| -> Result<Kind> {
        Ok(Kind::new(
            name,
            read(cluster, file)?,
            &format!("server --check-config --config {config}"),
            &[],
        ))
    };
    let shows = |name, text, options: &str| {
        Kind::new(name, text, &format!("key show orders {options}"), &["/key/id"])
    };
    let ca_key = Kind::new(
        "CA key",
        read(cluster, pki.key("ca"))?,
        "pki issue --dir issued --principal app",
        &[],
    );
    Ok(vec![
        Kind::new("share", share, "operator unseal --share-file input", &[""]).secret(share_bytes),
        shows("token", token, "--token-file input").secret(token_bytes),
        shows("CA certificate", read(cluster, "issued/ca.pem")?, "--ca-cert input"),
        shows(
            "client certificate",
            read(cluster, "app.pem")?,
            "--client-cert input --client-key app.key",
        ),
        shows("client key", read(cluster, "app.key")?, "--client-cert app.pem --client-key input")
            .pem_secret(),
        Kind { file: "issued/ca.key", ..ca_key }.pem_secret(),
        check("node certificate", "node.pem", "cert.toml")?,
        check("node key", "node.key", "key.toml")?.pem_secret(),
        check("node CA", "issued/ca.pem", "ca.toml")?,
        Kind {
            text: config("node.pem", "node.key", "issued/ca.pem"),
            ..check("configuration", "ca.toml", INPUT)?
        },
    ])
}

/// The files of issuers, webhooks and signed approvals.
pub fn identities(cluster: &Cluster) -> Result<Vec<Kind>> {
    let issuer = MockJwtIssuer::start()?;
    write(cluster, "jwks", issuer.jwks().as_bytes())?;
    let add_issuer = format!("issuer add corp --url {} --jwks-file", issuer.url());
    json(cluster, &format!("{add_issuer} jwks"))?;
    let mut trust = String::new();
    for (name, seed) in [("mary", 1), ("max", 2)] {
        let seed: Vec<u8> = (0..32).map(|at| at * 7 + seed).collect();
        let pair = Ed25519KeyPair::from_seed_unchecked(&seed).unwrap();
        let der = BASE64.encode(pair.to_pkcs8v1().unwrap().as_ref());
        let private = format!("-----BEGIN PRIVATE KEY-----\n{der}\n-----END PRIVATE KEY-----\n");
        let public = format!("{} {name}@desk\n", ssh_public_key(&pair));
        write(cluster, &format!("{name}.key"), private.as_bytes())?;
        write(cluster, &format!("{name}.pub"), public.as_bytes())?;
        trust.push_str(&format!("{name} namespaces=\"git\" {public}"));
        json(cluster, &format!("principal create {name}"))?;
        json(cluster, &format!("role bind Manager --principal {name}"))?;
        json(cluster, &format!("token create {name} --token-out {name}.token"))?;
    }
    write(cluster, "trust", trust.as_bytes())?;
    json(cluster, "principal credential add mary --jwt-sub corp:mary")?;
    json(cluster, "principal credential add max --signing-key max.pub")?;
    let add_key = "principal credential add mary --signing-key input";
    let public_key = Kind::replayed("public key", read(cluster, "mary.pub")?, add_key);
    public_key.read(cluster, public_key.text.as_bytes())?.done()?;

    json(cluster, "key create guarded")?;
    json(cluster, "policy set key:guarded --preset dual-delete --signed --yes")?;
    let request = cluster
        .cli()
        .run(&words("key delete guarded --yes --token-file max.token -o json"))?
        .stdout;
    let request: Value = serde_json::from_slice(&request).unwrap();
    let id = request["approval_request"]["id"].as_str().unwrap();
    let sign = format!("approval approve {id} --yes --sign-key");
    json(cluster, &format!("{sign} max.key --token-file max.token"))?;
    let private_key = Kind::replayed(
        "signing key",
        read(cluster, "mary.key")?,
        &format!("{sign} input --token-file mary.token"),
    );
    private_key.read(cluster, private_key.text.as_bytes())?.done()?;
    json(cluster, &format!("approval show {id} --bundle bundle"))?;

    let secret: Vec<u8> = (0..32).map(|at| at * 5 + 99).collect();
    let webhook = format!("whsec_{}\n", BASE64.encode(&secret));
    let jwt = issuer.token("mary", &[])?;
    let signature =
        data_encoding::BASE64URL_NOPAD.decode(jwt.rsplit('.').next().unwrap().as_bytes()).unwrap();
    let newcomer = json(cluster, "principal prepare nora --token-out nora.token --out nora.json")?;
    let jwks: Value = serde_json::from_str(issuer.jwks()).unwrap();
    let verified = &["/valid", "/digest", "/signed_by"];
    Ok(vec![
        Kind::new(
            "cluster file",
            cluster_file(cluster)?,
            "setup check input",
            &["/plan", "/hosts"],
        ),
        Kind::new(
            "manifest",
            "# Orders\n[[key]]\nname = \"orders\"\nrotate_every = \"off\"\n".to_owned(),
            "manifest diff input",
            &["/changes", "/notes"],
        ),
        Kind::new("JWT", jwt + "\n", "key show orders --token-file input", &["/key/id"])
            .secret(signature),
        Kind::replayed(
            "public credentials",
            format!("{newcomer:#}\n"),
            "principal create nora --credentials input",
        ),
        Kind::replayed("key set", format!("{jwks:#}\n"), &format!("{add_issuer} input")),
        Kind::replayed(
            "webhook secret",
            webhook,
            "notify add hook --webhook http://127.0.0.1:1/ --secret-file input",
        )
        .secret(secret),
        public_key,
        private_key.pem_secret(),
        Kind::new(
            "bundle",
            read(cluster, "bundle")?,
            "approval verify input --trust trust",
            verified,
        ),
        Kind::new("trust file", trust, "approval verify bundle --trust input", verified)
            .may_refuse(&[Surroundings, Reflow]),
    ])
}

/// Returns the example of a cluster file, with real keys in it.
fn cluster_file(cluster: &Cluster) -> Result<String> {
    let mut text = cluster.cli().ok(&words("setup example"))?.text();
    for (name, seed) in ["ann", "bob", "mona", "olga", "audrey"].into_iter().zip(1..) {
        let age_key = age::pq::Identity::generate().to_public().to_string();
        let signing_key =
            ssh_public_key(&Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap());
        text = text.replace(&format!("AGE-PUBLIC-KEY-OF-{name}"), &age_key);
        text = text.replace(&format!("SSH-PUBLIC-KEY-OF-{name}"), &signing_key);
    }
    Ok(text)
}

fn ssh_public_key(pair: &Ed25519KeyPair) -> String {
    let blob = [&b"\0\0\0\x0bssh-ed25519\0\0\0\x20"[..], pair.public_key().as_ref()].concat();
    format!("ssh-ed25519 {}", BASE64.encode(&blob))
}

/// A signature, a public-key ciphertext and a bundle of erasure receipts, with the cluster that has made them.
pub fn signed() -> Result<(Cluster, Vec<Kind>)> {
    let (cluster, auditor) = erasure::start(1, "every_s = 1", "--history keep")?;
    let doomed = json(&cluster, "--instance brief key create doomed")?;
    let doomed = doomed["key"]["id"].as_str().unwrap();
    json(&cluster, &format!("key delete {doomed} --yes"))?;
    json(&cluster, "key create signer --algorithm ecdsa-p384")?;
    write(&cluster, "message", b"release 1.0")?;
    let signature = cluster.cli().ok(&words("sign signer message"))?.text();
    json(&cluster, "key create kem --algorithm ml-kem-768")?;
    let encapsulated = json(&cluster, "encapsulate kem --wrapped-out encapsulated")?;
    let encapsulated = encapsulated["ciphertext"].as_str().unwrap().to_owned() + "\n";
    erasure::wait_open(&auditor, &format!("erasure show {doomed} --bundle receipts"), &[])?;
    write(&cluster, "node-keys", &auditor.ok(&words("erasure list --node-keys"))?.stdout)?;
    json(&cluster, "key create tokens --algorithm ed25519")?;
    let claims = serde_json::json!({"sub": "Jörg – “QA”", "iat": 1_800_000_000, "exp": 4_000_000_000_u32, "jti": "a-1"});
    let kinds = vec![
        Kind::new("claims", format!("{claims:#}\n"), "jwt sign tokens input", &["/jwt"]),
        Kind::new("signature", signature, "verify signer input message", &["/valid"]),
        Kind::new("ML-KEM ciphertext", encapsulated, "decapsulate kem input", &["/plaintext"]),
        Kind::new(
            "receipts",
            read(&cluster, "receipts")?,
            "erasure verify input --trust node-keys",
            &["/complete", "/key_id", "/attested"],
        ),
    ];
    Ok((cluster, kinds))
}

/// Ciphertexts, import parameters, the ledger and audit records.
pub fn data(cluster: &mut Cluster) -> Result<Vec<Kind>> {
    let ledger = cluster.node(1).config().data_dir.join("ledger");
    let cluster = &*cluster;
    let text = cluster.cli().stdin(&[7; 100]).ok(&["encrypt", "orders"])?.text();
    let binary = conclave_formats::ciphertext::bytes_of_text(&text).unwrap();
    let response =
        format!("{:#}\n", serde_json::json!({"ciphertext": BASE64.encode(&binary), "version": 1}));
    json(cluster, "key import-params --out params --timeout 2m")?;
    let params = read(cluster, "params")?;
    write(cluster, "wrapped", &wrap(&params, &[9; 32])?)?;

    for line in [
        "principal create olga",
        "role bind Operator --principal olga",
        "token create olga --token-out olga.token",
    ] {
        json(cluster, line)?;
    }
    json(cluster, "key create revoked")?;
    json(cluster, "operator snapshot save --out backup --token-file olga.token")?;
    let before = read(cluster, &ledger)?;
    json(cluster, "key disable revoked --yes")?;
    let revoked =
        json(cluster, "key show revoked")?["key"]["id"].as_str().unwrap().replace('-', "");
    let ledger = cluster.wait(Duration::from_secs(60), "the revocation in the ledger", || {
        let text = read(cluster, &ledger).map_err(|failure| failure.to_string())?;
        let is_added =
            text.strip_prefix(&before).unwrap_or(&text).replace('-', "").contains(&revoked);
        if is_added { Ok(text) } else { Err(text) }
    })?;
    let anchors = cluster.cli().ok(&words("audit tail --lines 3 -o json"))?.text();
    json(cluster, "audit export --out export")?;
    fs::create_dir(cluster.dir().join("copy"))?;
    for file in fs::read_dir(cluster.dir().join("export"))? {
        let file = file?;
        fs::copy(file.path(), cluster.dir().join("copy").join(file.file_name()))?;
    }
    let verified = &["/ok", "/changes", "/anchors"];
    let records = Kind::new(
        "audit export",
        read(cluster, "copy/changes.jsonl")?,
        "audit verify copy",
        verified,
    );
    let restore = "operator snapshot restore backup --data-dir restored --ledger input";
    Ok(vec![
        Kind::new("ciphertext", text.trim().to_owned() + "\n", "decrypt input", &["/plaintext"]),
        Kind::new("JSON response", response, "decrypt input", &["/plaintext"]).may_refuse(&[]),
        Kind::replayed("import params", params, "key import --wrapped-file wrapped --params input"),
        Kind::new("ledger", ledger, restore, &["/disabled", "/purged"])
            .may_refuse(&[Surroundings, Reflow]),
        Kind::new(
            "anchors",
            anchors.trim().to_owned() + "\n",
            "audit verify export --anchors input",
            verified,
        ),
        Kind { file: "copy/changes.jsonl", ..records },
    ])
}
