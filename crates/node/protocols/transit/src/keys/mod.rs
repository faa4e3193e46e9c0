//! The endpoints that create, configure, list and delete keys.

mod byok;
mod certificates;
mod describe;
mod transfer;
mod unmount;

pub(crate) use unmount::unmount;

use crate::mounts;
use crate::params::Params;
use crate::portable::{self, PortableKey, Remark, alias_of, name_of};
use crate::request::Verb::{Delete, List, Read, Write};
use crate::request::{Client, TransitRequest, Verb};
use crate::response::{Failure, Reply, TransitResult};
use conclave_core::access::lookup_purpose::LookupPurpose;
use conclave_core::access::roles::Action;
use conclave_core::keys::transit::HMAC_KEY_BYTES;
use conclave_formats::{Algorithm, KeyKind, Reason};
use conclave_proto::{rpc, v1};
use http::StatusCode;
use serde_json::json;
use std::collections::BTreeMap;

/// What can follow a key's name in a path.
pub(crate) const ACTIONS: [&str; 9] = [
    "config",
    "trim",
    "rotate",
    "soft-delete",
    "soft-delete-restore",
    "import",
    "import_version",
    "csr",
    "set-certificate",
];
const PAGE_SIZE: u32 = 1_000;

/// A key's name in a request, and its alias.
struct NamedKey<'a> {
    request: &'a TransitRequest,
    name: &'a str,
    alias: String,
}

pub(crate) fn bad_name(problem: String) -> Failure {
    Failure::new(StatusCode::NOT_FOUND, format!("unsupported path: {problem}"))
}

conclave_front::routes! {
    /// The operations that manage the keys of a mount.
    pub enum KeyOperation in "transit:keys/";
    async fn dispatch(route: (Verb, &[&str]), request: &TransitRequest, now_ms: u64) -> TransitResult {
        List as ListKeys: (List, ["keys"]) => list(request).await,
        Read as GetKey: (Read, ["keys", name]) => NamedKey::new(request, name)?.read().await,
        Create as CreateKey: (Write, ["keys", name]) => NamedKey::new(request, name)?.create().await,
        Delete as DeleteKey: (Delete, ["keys", name]) => NamedKey::new(request, name)?.delete().await,
        Configure as SetKeyPolicy: (Write, ["keys", name, "config"]) => NamedKey::new(request, name)?.configure().await,
        Trim as TrimKey: (Write, ["keys", name, "trim"]) => NamedKey::new(request, name)?.trim().await,
        Rotate as RotateKey: (Write, ["keys", name, "rotate"]) => NamedKey::new(request, name)?.change::<rpc::RotateKey>().await,
        SoftDelete as DisableKey: (Delete, ["keys", name, "soft-delete"]) => NamedKey::new(request, name)?.change::<rpc::DisableKey>().await,
        SoftDeleteRestore as EnableKey: (Write, ["keys", name, "soft-delete-restore"]) => NamedKey::new(request, name)?.change::<rpc::EnableKey>().await,
        Import as ImportKey: (Write, ["keys", name, "import"]) => NamedKey::new(request, name)?.import().await,
        ImportVersion as ImportKey: (Write, ["keys", name, "import_version"]) => NamedKey::new(request, name)?.import_version().await,
        Csr as CreateCsr: (Write, ["keys", name, "csr"]) => NamedKey::new(request, name)?.csr().await,
        SetCertificate as SetCertificate: (Write, ["keys", name, "set-certificate"]) => NamedKey::new(request, name)?.set_certificate().await,
        ExportCertificates as DescribeKeyPair: (Read, ["export", "certificate-chain", name, version @ ..]) if version.len() < 2 => NamedKey::new(request, name)?.export_certificates(version.first().copied()).await,
        WrappingKey as GetImportParams: (Read, ["wrapping_key"]) => transfer::wrapping_key(request, now_ms).await,
        ExportPublicKey as GetPublicKey: (Read, ["export", part @ "public-key", name, version @ ..]) if version.len() < 2 => NamedKey::new(request, name)?.export(part, version.first().copied()).await,
        Export as ExportKey: (Read, ["export", part, name, version @ ..]) if version.len() < 2 => NamedKey::new(request, name)?.export(part, version.first().copied()).await,
        ExportWrapped as ExportKey: (Read, ["byok-export", destination, name, version @ ..]) if version.len() < 2 => NamedKey::new(request, name)?.export_wrapped(destination, version.first().copied()).await,
        Backup as ExportKey: (Read, ["backup", name]) => NamedKey::new(request, name)?.backup(now_ms).await,
        Restore as ImportKey: (Write, ["restore", name @ ..]) if name.len() < 2 => transfer::restore(request, name.first().copied(), now_ms).await,
    } else {
        (_, ["keys" | "wrapping_key" | "restore"] | ["keys" | "backup", _]) => {
            Err(Failure::unsupported_operation())
        }
        (_, ["keys", _, action]) if ACTIONS.contains(action) => {
            Err(Failure::unsupported_operation())
        }
        _ => Err(Failure::unsupported_path()),
    }
}

pub(crate) async fn serve(request: &TransitRequest, path: &[&str], now_ms: u64) -> TransitResult {
    match dispatch((request.verb, path), request, now_ms).await {
        Err(failure) if failure.is_missing_key => {
            let absent =
                if matches!(request.verb, Read | List) { Failure::not_found() } else { failure };
            Err(mounts::require(request).await?.no_key(absent))
        }
        answer => answer,
    }
}

/// Whether the key was created through transit. Only such keys are replaced by a restore, or deleted with their mount.
fn is_transit_key(key: &v1::Key) -> bool {
    key.transit.is_some_and(|it| it.features.is_some())
}

/// Refuses a rotation period that Vault refuses too. The cluster checks the narrower range of other keys.
fn check_period(seconds: u64) -> TransitResult<()> {
    match seconds == portable::supported_period_s(seconds) {
        true => Ok(()),
        false => Err(Failure::bad(
            "auto_rotate_period: must be 0 to turn rotation off, or from 1 hour to 292 years",
        )),
    }
}

/// Visits the keys of the mount that are not deleted.
async fn for_each(client: &Client, visit: &mut (dyn FnMut(v1::Key) + Send)) -> TransitResult<()> {
    let states =
        [v1::KeyState::Enabled, v1::KeyState::Disabled, v1::KeyState::Deactivated].map(i32::from);
    let mut page =
        v1::ListKeysRequest { states: states.into(), limit: PAGE_SIZE, ..Default::default() };
    loop {
        let answer = client.call::<rpc::ListKeys>(page.clone()).await?;
        answer.keys.into_iter().for_each(&mut *visit);
        if answer.next_cursor.is_empty() {
            return Ok(());
        }
        page.cursor = answer.next_cursor;
    }
}

async fn list(request: &TransitRequest) -> TransitResult {
    request.check_query(crate::known_params::OF_KEY_LIST)?;

    let (after, limit) = (request.params().text("after")?, request.params().number("limit")?);
    let mut names = Vec::new();
    for_each(&request.with_options(|options| options.lists_only_names = true), &mut |key| {
        names.extend(key.aliases.iter().map(|alias| name_of(&key, alias).to_owned()))
    })
    .await?;
    names.retain(|name| **name > *after);
    names.sort_unstable();
    names.truncate(limit.filter(|it| *it > 0).map_or(usize::MAX, |it| it as usize));
    if names.is_empty() {
        Err(Failure::not_found())
    } else {
        Ok(Reply::data(&json!({ "keys": names })))
    }
}

/// Requests a key's deletion, which follows its deletion policy. Its name is free at once, as in Vault.
async fn request_deletion(client: &Client, key: String) -> TransitResult<()> {
    client
        .change::<rpc::DeleteKey>(v1::DeleteKeyRequest {
            key,
            free_aliases: true,
            ..Default::default()
        })
        .await
        .map(drop)
}

/// Handles an operation on a key that does not exist. Returns the key that an encryption, whose first item is `upsert`,
/// would create.
pub(crate) async fn key_for_first_use(
    request: &TransitRequest,
    name: &str,
    upsert: Option<Params<'_>>,
) -> TransitResult<PortableKey> {
    let mount = mounts::require(request).await?;
    let Some(item) = upsert.filter(|_| mount.upserts()) else {
        return Err(mount.no_key(
            Failure::bad(format!(
                "encryption key not found: no key is named {name}, or you have no role on it"
            ))
            .because(Reason::NotFound),
        ));
    };
    let named = NamedKey::new(request, name)?;
    let mut key = named.settings(
        &request.params().text("type")?,
        item.get("context").is_some_and(|it| it != ""),
    )?;
    if !key.algorithm.is_cipher() {
        return Err(Failure::bad(
            "type: only a symmetric cipher is created on first use; create the key first",
        ));
    }
    key.features.convergent = request.params().flag("convergent_encryption")?;
    Ok(key)
}

/// Creates the result of [`key_for_first_use`], unless another request has been faster. The caller must be permitted to
/// encrypt with it, and with `associated_data` if all items have the same.
pub(crate) async fn create_on_first_use(
    request: &TransitRequest,
    name: &str,
    key: &PortableKey,
    associated_data: Option<Vec<u8>>,
) -> TransitResult<()> {
    let purpose = LookupPurpose { associated_data, ..LookupPurpose::required([Action::Encrypt]) };
    let creator = request.for_lookup(purpose);
    NamedKey::new(request, name)?.create_unless_present(&creator, key).await.map(drop)
}

impl<'a> NamedKey<'a> {
    fn new(request: &'a TransitRequest, name: &'a str) -> TransitResult<Self> {
        Ok(Self { request, name, alias: alias_of(name).map_err(bad_name)? })
    }

    async fn get(&self) -> TransitResult<v1::Key> {
        Ok(self
            .request
            .call::<rpc::GetKey>(v1::GetKeyRequest { key: self.alias.clone() })
            .await?
            .key
            .unwrap_or_default())
    }

    /// Reads the key for an operation that needs `action`, and not the right to read it.
    async fn get_for(&self, action: Action) -> TransitResult<v1::Key> {
        let purpose = LookupPurpose::required([action]);
        Ok(self.request.look_up_key(purpose, &self.alias).await?.unwrap_or_default())
    }

    /// Like [`Self::get_for`], with all versions of the key.
    async fn get_all_versions_for(&self, action: Action) -> TransitResult<v1::Key> {
        let purpose = LookupPurpose::required([action]).with_all_versions();
        Ok(self.request.look_up_key(purpose, &self.alias).await?.unwrap_or_default())
    }

    /// Returns the key if it exists and the caller has `action` on it.
    async fn find_for(&self, action: Action) -> TransitResult<Option<v1::Key>> {
        self.request.look_up_key(LookupPurpose::optional([action]), &self.alias).await
    }

    /// Returns a key of this type with the default settings.
    fn settings(&self, kind: &str, derived: bool) -> TransitResult<PortableKey> {
        let params = self.request.params();
        let parameter_set = (kind == "ml-dsa").then(|| params.text("parameter_set")).transpose()?;
        let own_kind = match &parameter_set {
            Some(set) => format!("mldsa-{set}"),
            None if kind.is_empty() => "aes256-gcm96".to_owned(),
            None => kind.to_owned(),
        };
        let key_size = params.number("key_size")?.unwrap_or_default();
        let mut key = PortableKey {
            name: self.name.to_owned(),
            algorithm: portable::algorithm_of(&own_kind, key_size).map_err(Failure::bad)?,
            features: v1::TransitFeatures { derived, key_size, ..Default::default() },
            config: v1::TransitChange::default(),
            is_imported: false,
            rotate_every_s: 0,
            annotations: BTreeMap::new(),
        };
        if let Some(set) = parameter_set {
            Remark::Type.set(&mut key, kind);
            Remark::ParameterSet.set(&mut key, set);
        }
        Ok(key)
    }

    /// Returns the key that the parameters of `keys/NAME` or `keys/NAME/import` describe.
    fn requested(&self) -> TransitResult<PortableKey> {
        let params = self.request.params();
        let mut key = self.settings(&params.text("type")?, params.flag("derived")?)?;
        key.features.convergent = params.flag("convergent_encryption")?;
        if key.features.convergent && key.features.derived && key.algorithm == Algorithm::Ed25519 {
            key.features.convergent = false;
            Remark::ConvergentEncryption.set(&mut key, true);
        }
        key.config.exportable = params.flag("exportable")?;
        key.config.allow_plaintext_backup = params.flag("allow_plaintext_backup")?;
        key.rotate_every_s = params.seconds("auto_rotate_period")?.unwrap_or_default();
        Ok(key)
    }

    async fn create(&self) -> TransitResult {
        let key = self.requested()?;
        let sizes = if key.algorithm.spec().kind == KeyKind::Mac { HMAC_KEY_BYTES } else { 0..=0 };
        if !sizes.contains(&key.features.key_size) {
            let (min, max) = HMAC_KEY_BYTES.into_inner();
            return Err(Failure::bad(format!(
                "key_size: must be {min} to {max} for an hmac key, and absent for other types"
            )));
        }
        mounts::require(self.request).await?;
        match self.create_unless_present(self.request, &key).await? {
            Some(key) => self.changed(&key).await,
            None => Ok(Reply::Empty),
        }
    }

    /// As in Vault, creating a key that exists changes nothing. Returns `None` for such a key if the caller has a role on it
    /// that does not permit reading it.
    async fn create_unless_present(
        &self,
        creator: &Client,
        key: &PortableKey,
    ) -> TransitResult<Option<v1::Key>> {
        let is_denied = |failure: &Failure| failure.reason == Some(Reason::PermissionDenied);
        if let Some(present) = self.find_for(Action::GetKey).await? {
            return Ok(Some(present));
        }
        check_period(key.rotate_every_s)?;
        let name = self.name;
        match creator.change::<rpc::CreateKey>(key.create_request(self.alias.clone())).await {
            Err(failure) if failure.reason == Some(Reason::AlreadyExists) => match self.get().await
            {
                // Names are unique in a mount, so a caller who may create keys learns this much, and nothing about the key.
                Err(failure) if failure.is_missing_key => {
                    let problem =
                        format!("the name {name} is taken outside your roles; choose another name");
                    Err(Failure::denied(problem).because(Reason::PermissionDenied))
                }
                Err(failure) if is_denied(&failure) => Ok(None),
                present => present.map(Some),
            },
            Err(failure) if is_denied(&failure) => {
                let message = format!(
                    "{} (no key that you may read is named {name}, so this request would create one)",
                    failure.message
                );
                Err(Failure { message, ..failure })
            }
            created => Ok(Some(self.request.changed_key(created?))),
        }
    }

    async fn change<R: rpc::Rpc<Request = v1::KeyRequest, Answer = v1::KeyAnswer>>(
        &self,
    ) -> TransitResult {
        let answer = self
            .request
            .change::<R>(v1::KeyRequest { key: self.alias.clone(), ..Default::default() })
            .await?;
        self.changed(&self.request.changed_key(answer)).await
    }

    async fn configure(&self) -> TransitResult {
        let params = self.request.params();
        let transit = v1::TransitChange {
            deletion_allowed: params.optional_flag("deletion_allowed")?,
            allow_plaintext_backup: params.flag("allow_plaintext_backup")?,
            exportable: params.flag("exportable")?,
            min_encryption_version: params.number("min_encryption_version")?,
            min_decryption_version: params.number("min_decryption_version")?,
        };
        let key = self.get_for(Action::SetKeyPolicy).await?;
        let allows_backup = key.transit.is_some_and(|settings| settings.allow_plaintext_backup);
        for (name, is_on) in
            [("exportable", key.exportable), ("allow_plaintext_backup", allows_backup)]
        {
            if is_on && params.optional_flag(name)? == Some(false) {
                return Err(Failure::bad(format!(
                    "{name} cannot be turned off here; lock the key permanently with: conclave key update {} --lock-export",
                    key.id
                )));
            }
        }
        // Setting the period again restarts it, and tools repeat their configuration. Only a stopped schedule with room for
        // a version needs that.
        let is_present = |every_s: u64| match key.rotation {
            Some(it) => it.every_s == every_s && (it.on || describe::is_full(&key)),
            None => every_s == 0,
        };
        let turns_off = params.get("auto_rotate_period").is_some_and(|it| it == "");
        let period_s = params.seconds("auto_rotate_period")?.or(turns_off.then_some(0));
        let rotate_every_s = period_s.filter(|it| !is_present(*it));
        rotate_every_s.map(check_period).transpose()?;
        let change = v1::SetKeyPolicyRequest {
            key: key.id,
            transit: Some(transit),
            rotate_every_s,
            ..Default::default()
        };
        let answer = self.request.change::<rpc::SetKeyPolicy>(change).await?;
        self.changed(&self.request.changed_key(answer)).await
    }

    async fn trim(&self) -> TransitResult {
        let version = self.request.params().number("min_available_version")?;
        let min_available_version =
            version.ok_or_else(|| Failure::bad("missing min_available_version"))?;
        let trim = v1::TrimKeyRequest {
            key: self.alias.clone(),
            min_available_version,
            ..Default::default()
        };
        let answer = self.request.change::<rpc::TrimKey>(trim).await?;
        self.changed(&self.request.changed_key(answer)).await
    }

    async fn delete(&self) -> TransitResult {
        let key = self.get_for(Action::DeleteKey).await?;
        if !key.transit.is_some_and(|it| it.deletion_allowed) {
            return Err(Failure::bad(
                "deletion is not allowed for this key; set deletion_allowed in its configuration first",
            ).because(Reason::PermissionDenied));
        }
        request_deletion(self.request, key.id).await.map(|()| Reply::Empty)
    }
}
