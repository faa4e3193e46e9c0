//! The clients that call only when they start: a database that uses KMIP, another product's seal, and a standby of each.

use std::collections::BTreeMap;

use conclave_proto::{rpc, v1};

use super::approvals::Person;
use super::command_line::CommandLine;
use super::kmip_client::{CertificateKind, KmipClient};
use super::site::{DAY_S, MANAGERS, Site, answer, principal};

/// A database and a seal.
pub(super) type Machines = [&'static str; 2];

pub(super) const PRIMARIES: Machines = ["database", "seal"];
/// They make their first call on the last day.
pub(super) const STANDBYS: Machines = ["standby-database", "standby-seal"];

const RING: &str = "kmip-database";
const MASTER_KEY: &str = "master key";
const SEAL_KEY: &str = "unseal";
/// The role that `kmip enroll` gives.
const KMIP_ACTIONS: &str =
    "CreateKey GetKey ListKeys ExportKey Encrypt Decrypt UpdateKey DisableKey DeleteKey";

#[derive(Default)]
pub(super) struct SilentClients {
    /// The certificate that each KMIP client uses.
    pub(super) installed: BTreeMap<String, KmipClient>,
    /// The certificate in each directory that `kmip enroll` has written.
    directories: BTreeMap<String, KmipClient>,
    /// The databases' key, as it was first fetched.
    master_key: Option<Vec<u8>>,
    /// The seals' data keys, plain and wrapped.
    data_keys: Vec<(Vec<u8>, v1::EncryptAnswer)>,
}

impl Site {
    pub(super) async fn add_silent_clients(
        &mut self,
        admin: &Person,
        days: u64,
    ) -> Result<(), String> {
        let key = v1::CreateKeyRequest { alias: SEAL_KEY.to_owned(), ..Default::default() };
        self.change::<rpc::CreateKey>(&self.person(MANAGERS[0]), key).await?;

        for ([database, seal], is_standby) in [(PRIMARIES, false), (STANDBYS, true)] {
            let kind = CertificateKind { is_rsa: is_standby, is_from_ca: is_standby, days };
            let client = KmipClient::new(database, kind, self.now_ms());
            let actions = KMIP_ACTIONS.split(' ').map(str::to_owned).collect();
            let role = v1::OnboardingRole {
                role: "Manager".to_owned(),
                scope: format!("ring:{RING}"),
                restriction: Some(v1::Restriction { actions, ..Default::default() }),
            };
            let enrollment = v1::OnboardPrincipalRequest {
                create_home_ring: true,
                roles: vec![role],
                ..client.enrollment(database, RING)
            };
            self.change::<rpc::OnboardPrincipal>(admin, enrollment).await?;
            self.silent.directories.insert(database.to_owned(), client);
            self.silent.installed.insert(database.to_owned(), client);

            let create = v1::CreatePrincipalRequest { name: seal.to_owned(), ..Default::default() };
            self.change::<rpc::CreatePrincipal>(admin, create).await?;
            self.bind(admin, ("Reader", "ring:default"), principal(seal), None).await?;
            self.issue_token(admin, seal, days * DAY_S).await?;
        }
        Ok(())
    }

    /// Starts both machines, and returns the result of each.
    pub(super) async fn start(&mut self, [database, seal]: Machines) -> [Result<(), String>; 2] {
        let results =
            [(database, self.start_database(database).await), (seal, self.start_seal(seal).await)];
        results.map(|(name, result)| {
            println!("day {}: {name} starts: {result:?}", self.day);
            result.map_err(|why| format!("{name} does not start: {why}"))
        })
    }

    /// Runs `kmip enroll` for an existing client.
    pub(super) async fn renew_enrollment(
        &mut self,
        by: &Person,
        name: &str,
        line: &mut CommandLine,
    ) -> Result<(), String> {
        let kind = CertificateKind {
            is_rsa: line.take("rsa").is_some(),
            is_from_ca: line.take("pki").is_some(),
            days: line
                .take("expires")
                .map_or(365, |days| days.trim_end_matches('d').parse().unwrap()),
        };
        if kind != self.silent.installed[name].kind {
            return Err(format!("the client needs another certificate than {kind:?}"));
        }

        // Like the real command, this keeps the files of an existing directory.
        let issued = KmipClient::new(name, kind, self.now_ms());
        let dir = line.take("dir").unwrap_or_else(|| name.to_owned());
        let client = *self.silent.directories.entry(dir).or_insert(issued);
        self.change::<rpc::OnboardPrincipal>(by, client.enrollment(name, RING)).await.map(drop)
    }

    /// Gives a KMIP client the files of the certificate with this pin.
    pub(super) fn install_pin(&mut self, name: &str, pin: &str) -> Result<(), String> {
        let client = self.silent.directories.values().find(|client| client.pin() == pin);
        let client = *client.ok_or(format!("no directory has the certificate {pin}"))?;
        self.silent.installed.insert(name.to_owned(), client);
        Ok(())
    }

    /// Fetches the master key, which the first start creates.
    async fn start_database(&mut self, name: &str) -> Result<(), String> {
        let client = self.silent.installed[name];
        if self.silent.master_key.is_none() {
            client.create(self, MASTER_KEY).await?;
        }

        let fetched = client.fetch(self, MASTER_KEY).await?;
        match *self.silent.master_key.get_or_insert_with(|| fetched.clone()) == fetched {
            true => Ok(()),
            false => Err("it has got another key".to_owned()),
        }
    }

    /// Unwraps the earlier data keys and wraps a new one, as the Kubernetes API server does too.
    async fn start_seal(&mut self, name: &str) -> Result<(), String> {
        let client = self.client(name);
        for (data_key, wrapped) in &self.silent.data_keys {
            let ciphertext = wrapped.ciphertext.clone();
            let request = v1::DecryptRequest { ciphertext, ..Default::default() };
            if answer(client.decrypt(self.node(), request).await)?.plaintext != *data_key {
                return Err("it has got another data key".to_owned());
            }
        }

        let data_key = format!("the data key of day {}", self.day).into_bytes();
        let wrapped = self.encrypt(&client, SEAL_KEY, &data_key).await?;
        self.silent.data_keys.push((data_key, wrapped));
        Ok(())
    }
}
