//! Reads a manifest from a file or a folder, and remembers where each entry stands.

use super::entries;
use super::form::Form;
use crate::error::CliError;
use crate::events;
use crate::globals::GlobalArgs;
use crate::options::narrowing;
use crate::toml_file::{self, findings::Findings, section::Section};
use conclave_client::{Error, v1};
use conclave_core::instances::model::DEFAULT;
use conclave_core::keys::use_purpose::sha256;
use conclave_formats::limits::MAX_MANIFEST;
use conclave_formats::text::{InputText, read_prefix};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::{Path, PathBuf};

const NEXT: &str = "correct the file; see: conclave manual guide/manifests";
/// The text of a manifest is a few times as large as its message.
const MAX_FILE_BYTES: usize = 4 * MAX_MANIFEST;

/// A manifest without mistakes.
#[derive(Default)]
pub(crate) struct ManifestFiles {
    pub(crate) manifest: v1::Manifest,
    /// The file and line of each entry, by the manifest's field.
    places: BTreeMap<&'static str, Vec<String>>,
    /// The file and line of each object, by the manifest's field and the object's name.
    objects: BTreeMap<(&'static str, String), String>,
    /// A file in which a name without an instance means the instance `default`.
    assumes_default: Option<PathBuf>,
}

/// One file, while it is read.
struct Reader<'a> {
    all: &'a mut ManifestFiles,
    path: &'a Path,
    findings: &'a Findings,
    /// The instance that the file covers, if it is only one.
    instance: Option<String>,
    /// The services that the file names without their instance.
    services: BTreeSet<String>,
    /// Whether a name lacks its instance although the file covers the cluster.
    has_assumed_default: Cell<bool>,
}

impl ManifestFiles {
    pub(crate) fn read(path: &Path, globals: &GlobalArgs) -> Result<Self, CliError> {
        let all = Self::read_for(path, globals.typed_instance())?;
        let inherited = globals.instance.as_deref().filter(|_| globals.is_instance_inherited);
        if let Some((file, instance)) = all.assumes_default.as_ref().zip(inherited)
            && instance != DEFAULT
        {
            return Err(CliError::usage(
                format!(
                    "{} has a name without an instance, which could be in {instance} or in {DEFAULT}",
                    file.display()
                ),
                "set `instance` under [manifest], pass --instance, or write INSTANCE/NAME",
            ));
        }
        if all.manifest.instance.is_empty() {
            narrowing::typed_or_warn(globals, "the manifest covers the whole cluster");
        }
        Ok(all)
    }

    /// `instance` is for the files that name none.
    pub(crate) fn read_for(path: &Path, instance: Option<&str>) -> Result<Self, CliError> {
        let (mut all, mut instances) = (Self::default(), BTreeSet::new());
        for file in files(path)? {
            let text = read_text(&file)?;
            if file == path || !is_commented_out(&text) {
                instances.insert(all.add_file(&file, &text, instance)?);
            }
        }
        if instances.is_empty() {
            return Err(CliError::usage(
                format!("{} has no entries in a file that ends in .toml", path.display()),
                NEXT,
            ));
        }
        if let Some((file, other)) =
            all.assumes_default.as_ref().zip(instances.iter().flatten().next())
        {
            let message = format!(
                "{} has a name without an instance, and another file is for the instance {other}",
                file.display()
            );
            return Err(CliError::usage(
                message,
                "set `instance` under [manifest] in each file, or write INSTANCE/NAME",
            ));
        }
        if all.manifest.canonical_bytes().len() > MAX_MANIFEST {
            let message = format!(
                "{} describes more than fits into {} MiB",
                path.display(),
                MAX_MANIFEST >> 20
            );
            return Err(CliError::usage(message, "give each instance a manifest of its own"));
        }

        all.manifest.instance =
            instances.pop_first().flatten().filter(|_| instances.is_empty()).unwrap_or_default();
        Ok(all)
    }

    /// The hash that a request for this manifest has.
    pub(crate) fn digest(&self) -> [u8; 32] {
        sha256(&self.manifest.canonical_bytes())
    }

    /// Adds the file and line to a node's error about one entry.
    pub(super) fn locate(&self, mut error: Error) -> Error {
        let entry =
            error.metadata.get("entry").and_then(|it| it.strip_suffix(']')?.split_once('['));
        let place = entry.and_then(|(field, position)| {
            self.places.get(field)?.get(position.parse::<usize>().ok()?)
        });
        if let Some(place) = place {
            error.message = format!("{place}: {}", error.message);
        }
        error
    }

    /// Returns the instance that the file covers.
    fn add_file(
        &mut self,
        path: &Path,
        text: &InputText,
        typed: Option<&str>,
    ) -> Result<Option<String>, CliError> {
        let (table, findings) = toml_file::parse(path, text, NEXT)?;
        let mut root = Section::root(table, &findings);
        let instance = typed.map(str::to_owned);
        let mut reader = Reader {
            all: self,
            path,
            findings: &findings,
            instance,
            services: BTreeSet::new(),
            has_assumed_default: Cell::new(false),
        };

        let is_cluster_file = root.has("cluster");
        reader.settings(&mut root);
        reader.access(&mut root, is_cluster_file);
        reader.keys(&mut root);
        let first_subscription = reader.subscriptions(&mut root);
        let (instance, has_assumed_default) = (reader.instance, reader.has_assumed_default.get());
        if has_assumed_default {
            self.assumes_default = Some(path.to_owned());
        }
        root.finish();
        findings.conclude(path, NEXT.to_owned())?;

        let new = self.manifest.subscriptions[first_subscription..].iter_mut();
        for webhook in new.filter_map(|it| it.webhook.as_mut()) {
            webhook.url = read_beside(path, &webhook.url, events::read_url)?;
            webhook.secret = read_beside(path, &webhook.secret, events::read_secret)?;
        }
        Ok(instance)
    }
}

impl Reader<'_> {
    fn settings(&mut self, root: &mut Section<'_>) {
        let mut own = fields(root.section("manifest"), entries::settings);
        if !own.instance.is_empty()
            && *self.instance.get_or_insert_with(|| own.instance.clone()) != own.instance
        {
            self.findings.mistake(
                "manifest.instance",
                "this is not the instance of --instance; omit that option",
            );
        }
        for (position, scope) in own.owns.iter().enumerate() {
            self.note("owns", &format!("manifest.owns[{position}]"), None);
            self.all.manifest.owns.push(self.scope(scope));
        }

        if root.has("cluster") {
            if !own.cluster.is_empty() {
                self.findings
                    .mistake("manifest.cluster", "[cluster] names the cluster; delete one");
            }
            own.cluster = self.cluster_file(root);
        }
        let cluster = &mut self.all.manifest.cluster;
        if cluster.is_empty() {
            *cluster = own.cluster;
        } else if !["", cluster].contains(&own.cluster.as_str()) {
            self.findings
                .mistake("manifest.cluster", &format!("another file is for the cluster {cluster}"));
        }

        if root.has("backups") {
            self.note("backups", "backups", Some(String::new()));
        }
        let backups = Some(fields(root.section("backups"), entries::backups));
        self.all.manifest.backups =
            self.all.manifest.backups.take().or(backups.filter(|it| *it != Default::default()));
    }

    /// Takes the sections that only a cluster file has, and returns the cluster's name.
    fn cluster_file(&mut self, root: &mut Section<'_>) -> String {
        let name = root.section("cluster").required("name", super::values::WORD.read);
        for of_nodes in ["host", "settings", "auto_unseal"] {
            root.take(of_nodes);
        }

        if root.has("approvals") {
            let (scope, preset) = ("cluster".to_owned(), "dual-control".to_owned());
            self.note("policies", "approvals", Some(scope.clone()));
            let policy = fields(root.section("approvals"), entries::approvers);
            self.all.manifest.policies.push(v1::ManifestPolicy { scope, preset, ..policy });
        }
        name.unwrap_or_default()
    }

    fn access(&mut self, root: &mut Section<'_>, is_cluster_file: bool) {
        let mut people = Vec::new();
        for mut person in root.sections("person") {
            if is_cluster_file {
                let [age_key, ..] =
                    ["age_key", "custodian", "token_lifetime"].map(|key| person.take(key));
                // A custodian without roles has no principal.
                if age_key.is_some() && !person.has("roles") {
                    fields(person, entries::principal);
                    continue;
                }
            }
            people.push(person);
        }
        let people =
            self.entries(people, "principals", entries::principal, |_, it| it.name.clone());
        let services = root.sections("service");
        let short_names =
            services.iter().filter_map(|it| it.peek("name")?.as_str().map(str::to_owned));
        self.services =
            short_names.filter(|name| self.instance.is_some() && !name.contains('/')).collect();
        let services = self.entries(services, "principals", entries::principal, |file, it| {
            if file.instance.is_some() {
                it.name = file.qualified(&it.name);
            }
            let instance = it.name.split_once('/').map_or(DEFAULT, |(instance, _)| instance);
            it.home_rings.iter_mut().for_each(|ring| *ring = qualified(instance, ring));
            it.name.clone()
        });

        let issuers = self
            .entries(root.sections("issuer"), "issuers", entries::issuer, |_, it| it.name.clone());
        let groups =
            self.entries(root.sections("group"), "groups", entries::group, |_, it| it.name.clone());
        let bindings =
            self.entries(root.sections("binding"), "bindings", entries::binding, |file, it| {
                it.scope = file.scope(&it.scope);
                format!("{} {} {} {}", it.role, it.principal, it.group, it.scope)
            });
        for (position, binding) in
            bindings.iter().enumerate().filter(|(_, it)| self.services.contains(&it.principal))
        {
            let problem = format!(
                "this would name a person; for the service, write {}",
                self.qualified(&binding.principal)
            );
            self.findings.mistake(&format!("binding[{position}].principal"), &problem);
        }
        let policies =
            self.entries(root.sections("policy"), "policies", entries::policy, |file, it| {
                it.scope = file.scope(&it.scope);
                it.scope.clone()
            });

        let manifest = &mut self.all.manifest;
        manifest.principals.extend(people.into_iter().chain(services));
        manifest.issuers.extend(issuers);
        manifest.groups.extend(groups);
        manifest.bindings.extend(bindings);
        manifest.policies.extend(policies);
    }

    fn keys(&mut self, root: &mut Section<'_>) {
        let instances =
            self.entries(root.sections("instance"), "instances", entries::instance, |_, it| {
                it.name.clone()
            });
        let rings =
            self.entries(root.sections("key_ring"), "key_rings", entries::key_ring, |file, it| {
                it.name = file.qualified(&it.name);
                it.name.clone()
            });
        let keys = self.entries(root.sections("key"), "keys", entries::key, |file, it| {
            it.name = file.qualified(&it.name);
            let instance = it.name.split_inclusive('/').next().unwrap_or_default();
            it.ring = it.ring.trim_start_matches(instance).to_owned();
            if it.name == instance { it.id.clone() } else { it.name.clone() }
        });

        let manifest = &mut self.all.manifest;
        manifest.instances.extend(instances);
        manifest.key_rings.extend(rings);
        manifest.keys.extend(keys);
    }

    /// Returns the position of the file's first subscription.
    fn subscriptions(&mut self, root: &mut Section<'_>) -> usize {
        let new = self.entries(
            root.sections("subscription"),
            "subscriptions",
            entries::subscription,
            |file, it| {
                if file.instance.is_some() {
                    it.name = file.qualified(&it.name);
                }
                it.name.clone()
            },
        );

        let first = self.all.manifest.subscriptions.len();
        self.all.manifest.subscriptions.extend(new);
        first
    }

    /// Reads the entries for the manifest's `field`. `complete` gives each its full names, and returns the one that identifies it.
    fn entries<T: Default>(
        &mut self,
        sections: Vec<Section<'_>>,
        field: &'static str,
        read: fn(&mut Form, &mut T),
        complete: fn(&Self, &mut T) -> String,
    ) -> Vec<T> {
        let mut entries = Vec::new();
        for section in sections {
            let place = section.place.clone();
            let mut entry = fields(section, read);
            let name = complete(self, &mut entry);
            self.note(field, &place, Some(name));
            entries.push(entry);
        }
        entries
    }

    /// Remembers where the next entry of `field` stands. No other may have the same `name`.
    fn note(&mut self, field: &'static str, place: &str, name: Option<String>) {
        let line = format!("{}: line {}", self.path.display(), self.findings.line(place));
        if let Some(first) =
            name.and_then(|name| self.all.objects.insert((field, name), line.clone()))
        {
            self.findings.mistake_if_first(
                place,
                &format!("this repeats the entry in {first}; merge the two"),
            );
        }
        self.all.places.entry(field).or_default().push(line);
    }

    fn qualified(&self, name: &str) -> String {
        self.has_assumed_default
            .update(|had| had || (self.instance.is_none() && !name.contains('/')));
        qualified(self.instance.as_deref().unwrap_or(DEFAULT), name)
    }

    fn scope(&self, scope: &str) -> String {
        match scope.split_once(':') {
            Some((kind @ ("ring" | "key"), name)) if name.parse::<uuid::Uuid>().is_err() => {
                format!("{kind}:{}", self.qualified(name))
            }
            _ => scope.to_owned(),
        }
    }
}

fn fields<T: Default>(mut section: Section<'_>, read: fn(&mut Form, &mut T)) -> T {
    let mut entry = T::default();
    read(&mut Form::Read(&mut section), &mut entry);
    section.finish();
    entry
}

fn qualified(instance: &str, name: &str) -> String {
    if name.contains('/') { name.to_owned() } else { format!("{instance}/{name}") }
}

/// Returns `path`, or the TOML files below it in the order of their paths.
fn files(path: &Path) -> Result<Vec<PathBuf>, CliError> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }

    let mut found = Vec::new();
    let unreadable = |error: std::io::Error| CliError::file(path, "read", &error);
    for entry in path.read_dir().map_err(unreadable)? {
        let child = entry.map_err(unreadable)?.path();
        // Editors and Git keep their own files under such names.
        let is_hidden =
            child.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        let is_toml =
            child.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"));
        if !is_hidden && (is_toml || child.is_dir()) {
            found.extend(files(&child)?);
        }
    }
    found.sort();
    Ok(found)
}

fn read_text(path: &Path) -> Result<InputText, CliError> {
    let bytes = read_prefix(path, MAX_FILE_BYTES + 1)
        .map_err(|error| CliError::file(path, "read", &error))?;
    if bytes.len() > MAX_FILE_BYTES {
        let message = format!("{} has more than {} MiB", path.display(), MAX_FILE_BYTES >> 20);
        return Err(CliError::usage(message, "give each instance a manifest of its own"));
    }
    Ok(InputText::decode(&bytes))
}

/// An empty file does not count, because a failed export leaves one.
fn is_commented_out(text: &InputText) -> bool {
    let Ok(has_only_comments) = text.parse_exact(|text| {
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty()).peekable();
        Ok::<_, Infallible>(lines.peek().is_some() && lines.all(|line| line.starts_with('#')))
    });
    has_only_comments
}

/// Returns nothing for a file that is missing, because those who only compare or approve a manifest lack its secrets.
fn read_beside(
    manifest: &Path,
    name: &str,
    read: fn(&Path) -> Result<String, CliError>,
) -> Result<String, CliError> {
    let path = manifest.with_file_name(name);
    if name.is_empty() || !path.exists() { Ok(String::new()) } else { read(&path) }
}
