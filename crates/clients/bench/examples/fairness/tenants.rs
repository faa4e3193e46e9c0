//! The two tenants, and what they own.

use conclave_bench::plan::NodeSelector;
use conclave_bench::target_cluster::TargetCluster;
use conclave_bench::workloads::{ClusterConnections, refused};
use conclave_client::Error;
use conclave_proto::v1::crypto_client::CryptoClient;
use conclave_proto::v1::keys_client::KeysClient;
use conclave_proto::v1::{self, bind_role_request::Subject};
use futures::{StreamExt, TryStreamExt, stream};
use tonic::transport::Channel;

const STORED_KEYS: usize = 20_000;
const REQUESTERS: usize = 100;
const REQUESTS_PER_REQUESTER: usize = 100;

/// A principal that is the Manager and the Auditor of the instance with its name.
pub struct Tenant {
    pub name: &'static str,
    pub token: String,
    pub wires: ClusterConnections,
}

impl Tenant {
    /// Creates the instance with the keys `data` and `toggled`.
    pub async fn create(target: &TargetCluster, name: &'static str) -> Result<Self, Error> {
        let instance = v1::CreateInstanceRequest { name: name.to_owned(), ..Default::default() };
        target.client.create_instance(instance).await?;
        let token = principal(target, name, name, &["Manager", "Auditor"]).await?;

        let tenant = Self::connect(target, name, &token).await?;
        for alias in ["data", "toggled"] {
            tenant.create_key(0, alias, "").await?;
        }
        Ok(tenant)
    }

    pub async fn connect(
        target: &TargetCluster,
        name: &'static str,
        token: &str,
    ) -> Result<Self, Error> {
        let wires = ClusterConnections::open(target).await?.with_token(token);
        Ok(Self { name, token: token.to_owned(), wires })
    }

    pub fn channel(&self, slot: usize) -> Channel {
        self.wires.channel(NodeSelector::Leader, slot)
    }

    pub fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = self.wires.request(message);
        request
            .metadata_mut()
            .insert("x-conclave-instance", self.name.parse().expect("it is ASCII"));
        request
    }

    pub async fn create_key(
        &self,
        slot: usize,
        alias: &str,
        algorithm: &str,
    ) -> Result<String, Error> {
        let (alias, algorithm) = (alias.to_owned(), algorithm.to_owned());
        let request = self.request(v1::CreateKeyRequest { alias, algorithm, ..Default::default() });
        Ok(KeysClient::new(self.channel(slot))
            .create_key(request)
            .await
            .map_err(refused)?
            .into_inner()
            .key_id)
    }

    pub async fn encrypt(&self, slot: usize, bytes: usize) -> Result<(), Error> {
        let message = v1::EncryptRequest {
            key: "data".to_owned(),
            plaintext: vec![7; bytes],
            ..Default::default()
        };
        CryptoClient::new(self.channel(slot))
            .encrypt(self.request(message))
            .await
            .map(drop)
            .map_err(refused)
    }

    pub async fn set_enabled(&self, is_enabled: bool) -> Result<(), Error> {
        let request =
            self.request(v1::KeyRequest { key: "toggled".to_owned(), ..Default::default() });
        let mut keys = KeysClient::new(self.channel(0));
        let answer = if is_enabled {
            keys.enable_key(request).await
        } else {
            keys.disable_key(request).await
        };
        answer.map(drop).map_err(refused)
    }
}

/// What the noise acts on.
pub struct NoisyTenant {
    pub token: String,
    pub keys: Vec<String>,
    pub cached: v1::CachedUse,
}

impl NoisyTenant {
    /// Also fills a third instance with open approval requests.
    pub async fn create(target: &TargetCluster) -> Result<Self, Error> {
        let tenant = Tenant::create(target, "noisy").await?;
        tenant.create_key(0, "rsa", "rsa-4096").await?;
        let created = stream::iter(0..STORED_KEYS).map(|slot| tenant.create_key(slot, "", ""));
        let keys = created.buffer_unordered(64).try_collect().await?;

        let key = "noisy/data".to_owned();
        let age =
            v1::SetCacheAgeRequest { key: key.clone(), max_cache_age_s: 300, ..Default::default() };
        target.client.set_cache_age(age).await?;
        let request =
            tenant.request(v1::GenerateBranchKeyRequest { key: key.clone(), ..Default::default() });
        let made = CryptoClient::new(tenant.channel(0)).generate_branch_key(request).await;
        let v1::BranchKeyAnswer { key_id, version, seal_generation, .. } =
            made.map_err(refused)?.into_inner();
        let cached = v1::CachedUse {
            key,
            key_id,
            version,
            seal_generation,
            encrypts: true,
            ..Default::default()
        };

        open_requests(target).await?;
        Ok(Self { token: tenant.token, keys, cached })
    }
}

async fn open_requests(target: &TargetCluster) -> Result<(), Error> {
    Tenant::create(target, "guarded").await?;
    let mut tokens = Vec::new();
    for number in 0..REQUESTERS {
        tokens.push(
            principal(target, &format!("requester-{number}"), "guarded", &["Manager"]).await?,
        );
    }
    let policy = v1::SetApprovalPolicyRequest {
        scope: "instance:guarded".to_owned(),
        preset: "dual-delete".to_owned(),
        existing_keys: true,
        ..Default::default()
    };
    target.client.set_approval_policy(policy).await?;

    let ask = async |token: &String| {
        let requester = Tenant::connect(target, "guarded", token).await?;
        for _ in 0..REQUESTS_PER_REQUESTER {
            let key = requester.create_key(0, "", "").await?;
            let request = requester.request(v1::DeleteKeyRequest { key, ..Default::default() });
            let waits = KeysClient::new(requester.channel(0)).delete_key(request).await;
            assert!(waits.is_err_and(|status| status.message().contains("approv")));
        }
        Ok(())
    };
    stream::iter(&tokens).map(ask).buffer_unordered(8).try_collect().await
}

/// Creates a principal with roles on an instance, and returns its token.
async fn principal(
    target: &TargetCluster,
    name: &str,
    instance: &str,
    roles: &[&str],
) -> Result<String, Error> {
    let admin = &target.client;
    admin
        .create_principal(v1::CreatePrincipalRequest {
            name: name.to_owned(),
            ..Default::default()
        })
        .await?;
    for role in roles {
        let (subject, scope) =
            (Some(Subject::Principal(name.to_owned())), format!("instance:{instance}"));
        admin
            .bind_role(v1::BindRoleRequest {
                role: (*role).to_owned(),
                subject,
                scope,
                ..Default::default()
            })
            .await?;
    }

    let token = v1::CreateTokenRequest { principal: name.to_owned(), ..Default::default() };
    Ok(admin.create_token(token).await?.secret)
}
