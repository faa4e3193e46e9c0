//! What the users of the site do, whether or not anybody looks after the cluster.

use std::time::Duration;

use conclave_core::limits::DAY_MS;
use conclave_proto::{rpc, v1};
use conclave_report::history::CeremonyKind;
use tokio::time::timeout;

use super::approvals::Person;
use super::credentials::{Credential, anonymous};
use super::site::{ADMINISTRATORS, GUARDED_INSTANCE, MANAGERS, Site, answer};
use crate::net::RunningFlag;
use crate::plan::RenewalKind;
use crate::workload::api_client::SimApiClient;

/// The key that most principals use.
const SHARED_KEY: &str = "orders";
const REKEY_TIMEOUT: Duration = Duration::from_mins(2);

/// A recurring task. It has stopped if one of its calls fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// The application encrypts with the key that has this alias, and decrypts new and old data. A key with a daily
    /// schedule must have a new version.
    UseKey(&'static str),
    /// This principal encrypts with its own credential.
    Encrypt(&'static str),
    /// The pipeline logs in with its token, and works with the login. Every week it revokes one.
    LogIn,
    /// This person reads the status.
    ReadStatus(&'static str),
    Backup,
    /// A Manager trims the key that has this alias.
    Trim(&'static str),
    /// A Manager works in a console session.
    SignIn,
    /// A new group gets a role for one day.
    GrantTemporaryRole,
    /// A Manager creates, uses and deletes a key, and the other approves. Timers destroy and purge the key.
    DeleteKey,
    Rekey,
}

impl Site {
    pub(super) fn tasks_of_today(&self) -> Vec<Task> {
        let aliases = self.keys.iter().map(|key| key.alias);
        let mut tasks: Vec<_> = aliases.clone().map(Task::UseKey).collect();
        tasks.extend(["contractor", "archiver", "plugin"].map(Task::Encrypt));
        tasks.extend([
            Task::LogIn,
            Task::ReadStatus(ADMINISTRATORS[1]),
            Task::ReadStatus(MANAGERS[1]),
        ]);
        if self.day.is_multiple_of(7) {
            tasks.extend(aliases.map(Task::Trim).chain([Task::SignIn, Task::GrantTemporaryRole]));
        }
        tasks.extend(self.day.is_multiple_of(28).then_some(Task::DeleteKey));
        tasks.extend((self.day % 365 == 50).then_some(Task::Rekey));
        tasks.push(Task::Backup);
        tasks
    }

    pub(super) async fn perform(&mut self, task: Task) -> Result<(), String> {
        match task {
            Task::UseKey(alias) => self.use_key(alias).await,
            Task::Encrypt(name) => {
                self.encrypt(&self.client(name), SHARED_KEY, &[0]).await.map(drop)
            }
            Task::LogIn => self.log_in().await,
            Task::ReadStatus(name) => {
                answer(self.client(name).status(self.node(), Default::default()).await).map(drop)
            }
            Task::Backup => {
                let life = self.cluster.life(1).ok_or("the node is down")?;
                self.backup_end = self.backup.continue_at(&life, self.backup_end.take()).await;
                self.backup_end.as_ref().map(drop).ok_or("no backup was written".to_owned())
            }
            Task::Trim(alias) => self.trim(alias).await,
            Task::SignIn => {
                let request = v1::SignInRequest { request_id: self.request_id(), ttl_s: 0 };
                let session = answer(self.client(MANAGERS[0]).sign_in(self.node(), request).await)?;
                let session = Credential::token(&self.cluster, session);
                self.encrypt(&session.client, SHARED_KEY, &[0]).await.map(drop)
            }
            Task::GrantTemporaryRole => {
                let group =
                    v1::bind_role_request::Subject::Group(format!("incident-{:04}", self.day));
                let manager = self.person(MANAGERS[0]);
                let until_ms = self.now_ms() + DAY_MS;
                self.bind(&manager, ("Reader", "instance:default"), group, Some(until_ms))
                    .await
                    .map(drop)
            }
            Task::DeleteKey => self.delete_key().await,
            Task::Rekey => self.rekey().await,
        }
    }

    async fn use_key(&mut self, alias: &str) -> Result<(), String> {
        let (app, at) = (self.client("app"), self.position_of(alias));
        let yesterday = self.keys[at].archive.back().map(|(_, it)| it.version);
        let plaintext = format!("{alias} on day {}", self.day).into_bytes();
        for _ in 1..self.keys[at].encryptions_per_day {
            self.encrypt(&app, alias, &plaintext).await?;
        }
        let encrypted = self.encrypt(&app, alias, &plaintext).await?;
        let version = encrypted.version;
        let key = &mut self.keys[at];
        if key.rotates_daily && yesterday == Some(version) {
            return Err(format!("version {version} was not rotated"));
        }
        key.archive.push_back((plaintext, encrypted));
        let archive = &self.keys[at].archive;
        let (plaintext, encrypted) =
            if self.day.is_multiple_of(2) { archive.front() } else { archive.back() }.unwrap();
        let request =
            v1::DecryptRequest { ciphertext: encrypted.ciphertext.clone(), ..Default::default() };
        match answer(app.decrypt(self.node(), request).await)?.plaintext == *plaintext {
            true => Ok(()),
            false => Err(format!("version {} has decrypted to other data", encrypted.version)),
        }
    }

    pub(super) async fn encrypt(
        &self,
        client: &SimApiClient,
        key: &str,
        plaintext: &[u8],
    ) -> Result<v1::EncryptAnswer, String> {
        let (key, plaintext) = (key.to_owned(), plaintext.to_vec());
        answer(
            client
                .encrypt(self.node(), v1::EncryptRequest { key, plaintext, ..Default::default() })
                .await,
        )
    }

    async fn log_in(&mut self) -> Result<(), String> {
        let login = answer(self.client("pipeline").log_in(self.node(), Default::default()).await)?;
        let client = anonymous(&self.cluster).showing(&login.secret);
        self.encrypt(&client, SHARED_KEY, &[0]).await?;
        if self.day.is_multiple_of(7) {
            let (request_id, token_id) = (self.request_id(), login.token.unwrap().id);
            let request = v1::SignOutRequest { request_id, token_id, revoke_own_token: false };
            answer(client.sign_out(self.node(), request).await)?;
        }
        Ok(())
    }

    async fn trim(&mut self, alias: &str) -> Result<(), String> {
        let at = self.position_of(alias);
        let key = &mut self.keys[at];
        let newest = key.archive.back().map_or(1, |(_, it)| it.version);
        let oldest = (newest + 1).saturating_sub(key.kept_versions);
        if key.archive.front().is_none_or(|(_, it)| it.version >= oldest) {
            return Ok(());
        }
        key.archive.retain(|(_, it)| it.version >= oldest);
        let manager = self.person(MANAGERS[0]);
        let key = alias.to_owned();
        let transit = Some(v1::TransitChange {
            min_encryption_version: Some(oldest),
            min_decryption_version: Some(oldest),
            ..Default::default()
        });
        let request_id = self.request_id();
        let policy =
            v1::SetKeyPolicyRequest { request_id, key: key.clone(), transit, ..Default::default() };
        self.change::<rpc::SetKeyPolicy>(&manager, policy).await?;
        let trim = v1::TrimKeyRequest {
            request_id: self.request_id(),
            key,
            min_available_version: oldest,
        };
        self.change::<rpc::TrimKey>(&manager, trim).await.map(drop)
    }

    async fn delete_key(&mut self) -> Result<(), String> {
        let [one, other] = MANAGERS
            .map(|name| Person { name, client: self.client(name).within(GUARDED_INSTANCE) });
        let (request_id, alias) = (self.request_id(), format!("export-{:04}", self.day));
        let create = v1::CreateKeyRequest { request_id, alias, ..Default::default() };
        let key = answer(one.client.create_key(self.node(), create).await)?.key_id;
        self.encrypt(&one.client, &key, &[0]).await?;
        let delete =
            v1::DeleteKeyRequest { request_id: self.request_id(), key, ..Default::default() };
        self.change_together::<rpc::DeleteKey>(&one, &other, delete).await
    }

    pub(super) async fn drill(&mut self, share: u8) -> Result<(), String> {
        let (_, seal) = self.cluster.newest_seal().unwrap();
        if !self.ceremonies().submit_proof(self.node(), &seal, seal.epoch, share, None).await {
            return Err("the proof was refused".to_owned());
        }

        self.logbook.note_ceremony(self.day, CeremonyKind::ShareDrill, &[share]);
        Ok(())
    }

    async fn rekey(&mut self) -> Result<(), String> {
        let epoch = |site: &Site| site.cluster.newest_seal().map(|(_, seal)| seal.epoch);
        let (before, mut ceremonies) = (epoch(self), self.ceremonies());
        ceremonies.new_custodians = self.logbook.next_custodians();
        let rekey = async {
            ceremonies.start(RenewalKind::Rekey, &RunningFlag::new()).await;
            ceremonies.complete(RenewalKind::Rekey).await;
        };
        if timeout(REKEY_TIMEOUT, rekey).await.is_err() || epoch(self) == before {
            return Err("the rekey has not ended with new shares".to_owned());
        }

        self.note_submitted_shares(CeremonyKind::Rekey, before.unwrap());
        self.finish_background_work().await
    }

    fn position_of(&self, alias: &str) -> usize {
        self.keys.iter().position(|key| key.alias == alias).unwrap()
    }
}
