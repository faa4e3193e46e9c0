//! Finds objects in the cluster, and gives them handles. Nothing is loaded before a search asks for it.

use crate::cluster::Cluster;
use crate::failure::{Failure, Result, describe, log};
use crate::lock;
use crate::mechanism::key_type;
use crate::object::{Attributes, Object, number, parse_id};
use crate::settings::Settings;
use crate::token::new_handle;
use conclave_client::{Reason, v1};
use cryptoki_sys::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// The largest page of `ListKeys`.
const PAGE_SIZE: u32 = 1_000;

#[derive(Default)]
pub(crate) struct Catalog(Mutex<Known>);

#[derive(Clone, Default)]
struct Known {
    objects: BTreeMap<CK_OBJECT_HANDLE, Arc<Object>>,
    /// An object that is found again gets the same handle, so repeated searches use no more memory.
    handles: BTreeMap<Attributes, CK_OBJECT_HANDLE>,
    /// The issuers in every chain seen so far. A search by subject would otherwise miss those of a version that is not listed.
    issuers: BTreeSet<CK_OBJECT_HANDLE>,
    /// The key pairs of the last listing, by key ID, revision and version. Programs list several times in a row.
    listed: BTreeMap<(String, u64, u32), Arc<v1::KeyPairAnswer>>,
}

impl Catalog {
    /// Returns the catalog of a forked child. It is empty if a thread was using it during the fork.
    pub(crate) fn for_child(&self) -> Self {
        Self(Mutex::new(self.0.try_lock().map(|known| known.clone()).unwrap_or_default()))
    }

    pub(crate) fn object(&self, handle: CK_OBJECT_HANDLE) -> Option<Arc<Object>> {
        lock(&self.0).objects.get(&handle).cloned()
    }

    /// Returns the handles of the objects that have all attributes of `template`.
    pub(crate) fn find(
        &self,
        cluster: &Cluster,
        settings: &Settings,
        template: &Attributes,
    ) -> Result<Vec<CK_OBJECT_HANDLE>> {
        let found = Search { catalog: self, cluster, settings }.candidates(template)?;
        let (known, mut handles) = (&mut *lock(&self.0), Vec::new());
        for object in found.into_iter().filter(|it| it.is_issuer() || it.matches(template)) {
            let handle = *known.handles.entry(object.attributes.clone()).or_insert_with(new_handle);
            handles.extend(object.matches(template).then_some(handle));
            known.issuers.extend(object.is_issuer().then_some(handle));
            known.objects.entry(handle).or_insert_with(|| Arc::new(object));
        }
        handles.extend(known.issuers.iter().filter(|it| known.objects[it].matches(template)));
        let mut seen = BTreeSet::new();
        handles.retain(|handle| seen.insert(*handle));
        Ok(handles)
    }
}

struct Search<'a> {
    catalog: &'a Catalog,
    cluster: &'a Cluster,
    settings: &'a Settings,
}

impl Search<'_> {
    fn candidates(&self, template: &Attributes) -> Result<Vec<Object>> {
        let classes = [CKO_PRIVATE_KEY, CKO_PUBLIC_KEY, CKO_CERTIFICATE].map(number);
        if template.get(&CKA_CLASS).is_some_and(|class| !classes.contains(class)) {
            return Ok(Vec::new());
        }
        let label = template.get(&CKA_LABEL).map(|it| String::from_utf8_lossy(it));
        let listed = &self.settings.listed_keys;
        match (template.get(&CKA_ID), label) {
            (Some(id), label) => self.by_id(id, label.as_deref()),
            (None, Some(label)) => self.by_label(&label),
            // One Ed25519 key in a listing makes libp11 0.4.12 find no key at all.
            (None, None) if listed.is_empty() => self.all(template.contains_key(&CKA_KEY_TYPE)),
            (None, None) => {
                let each: Result<Vec<_>> =
                    listed.iter().map(|label| self.by_label(label)).collect();
                Ok(each?.into_iter().flatten().collect())
            }
        }
    }

    fn by_label(&self, label: &str) -> Result<Vec<Object>> {
        let (key, version) = parse_label(label);
        Ok(self.describe(key, version)?.map(|pair| self.objects(&pair, label)).unwrap_or_default())
    }

    /// The objects keep the label under which the program knows them, because some programs compare labels or handles.
    fn by_id(&self, id: &[u8], label: Option<&str>) -> Result<Vec<Object>> {
        let Some((key, version)) = parse_id(id) else { return Ok(Vec::new()) };
        let Some(pair) = self.describe(&key, version)? else { return Ok(Vec::new()) };
        let known = self.known_labels(id);
        let is_own = |label: &&str| {
            let (name, pinned) = parse_label(label);
            let is_name = name == key || pair.aliases.iter().any(|it| it == name);
            (is_name && [0, version].contains(&pinned)) || known.iter().any(|it| it == label)
        };
        let label = label.filter(is_own).or(known.first().map(String::as_str));
        Ok(self.objects(&pair, label.unwrap_or(default_label(&pair))))
    }

    fn known_labels(&self, id: &[u8]) -> Vec<String> {
        let known = lock(&self.catalog.0);
        let own =
            known.objects.values().filter(|it| it.attribute(CKA_ID).is_ok_and(|own| own == id));
        own.flat_map(|it| it.attribute(CKA_LABEL))
            .map(|it| String::from_utf8_lossy(it).into_owned())
            .collect()
    }

    /// Returns the objects of each key's default version.
    fn all(&self, with_ed25519: bool) -> Result<Vec<Object>> {
        let (mut listed, mut objects) = (BTreeMap::new(), Vec::new());
        let is_offered = |key: &v1::Key| {
            let kind = key.algorithm.parse().ok().and_then(key_type);
            !key.awaits_import && kind.is_some_and(|kind| with_ed25519 || kind != CKK_EC_EDWARDS)
        };
        let states = [v1::KeyState::Enabled, v1::KeyState::Deactivated].map(i32::from).into();
        let mut request = v1::ListKeysRequest { states, limit: PAGE_SIZE, ..Default::default() };
        loop {
            let page = self.cluster.call(async |client| client.list_keys(request.clone()).await);
            let page = page
                .map_err(|error| Failure::of_call("listing keys", &error, CKR_FUNCTION_FAILED))?;
            for key in page.keys.into_iter().filter(is_offered) {
                let place = (key.id, key.revision, key.signing_version);
                let cached = lock(&self.catalog.0).listed.get(&place).cloned();
                let pair = match cached {
                    None => self.describe(&place.0, place.2)?.map(Arc::new),
                    cached => cached,
                };
                objects
                    .extend(pair.iter().flat_map(|pair| self.objects(pair, default_label(pair))));
                listed.extend(pair.map(|pair| (place, pair)));
            }
            request.cursor = page.next_cursor;
            if request.cursor.is_empty() {
                lock(&self.catalog.0).listed = listed;
                return Ok(objects);
            }
        }
    }

    /// Returns `None`, and logs why, if the key is missing or cannot be used.
    fn describe(&self, key: &str, version: u32) -> Result<Option<v1::KeyPairAnswer>> {
        use Reason::{
            InvalidArgument, KeyKind, KeyState, NotFound, PermissionDenied, VersionState,
        };
        let (request, subject) = (
            v1::DescribeKeyPairRequest { key: key.to_owned(), version },
            format!("key {key:.300}"),
        );
        match self.cluster.call(async |client| client.describe_key_pair(request).await) {
            Ok(pair) => Ok(Some(pair)),
            Err(error)
                if matches!(
                    error.reason,
                    NotFound
                        | KeyState
                        | VersionState
                        | KeyKind
                        | PermissionDenied
                        | InvalidArgument
                ) =>
            {
                self.log(&describe(&subject, &error));
                Ok(None)
            }
            Err(error) => Err(Failure::of_call(&subject, &error, CKR_FUNCTION_FAILED)),
        }
    }

    fn objects(&self, pair: &v1::KeyPairAnswer, label: &str) -> Vec<Object> {
        Object::all_of(pair, label).unwrap_or_else(|| {
            self.log(&format!(
                "key {label}: the module offers RSA, ECDSA and Ed25519 keys, but not {}",
                pair.algorithm
            ));
            Vec::new()
        })
    }

    fn log(&self, text: &str) {
        log(self.settings.log_file.as_deref(), &format!("C_FindObjectsInit: {text}"));
    }
}

/// Splits `KEY@VERSION`. Without a version it returns 0, which selects the default one.
fn parse_label(label: &str) -> (&str, u32) {
    let pinned =
        label.split_once('@').and_then(|(key, version)| Some((key, version.parse().ok()?)));
    pinned.filter(|(_, version)| *version > 0).unwrap_or((label, 0))
}

fn default_label(pair: &v1::KeyPairAnswer) -> &str {
    pair.aliases.first().unwrap_or(&pair.key_id)
}
