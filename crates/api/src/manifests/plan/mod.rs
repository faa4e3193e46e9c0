//! Turns a manifest into the commands that make the cluster match it.
//!
//! Each command runs at once on a draft of the state. So an entry is compared in the same way whether its object is old or has
//! just been created, and a refusal names the entry that has caused it.

mod access;
mod instances;
mod keys;
mod names;
mod omitted;
mod policies;
mod subscriptions;

use super::ManifestsService;
use super::reach::Reach;
use conclave_core::approvals::manifest::Draft;
use conclave_core::codec;
use conclave_core::ids::InstanceId;
use conclave_core::keys::use_purpose::sha256;
use conclave_core::limits::{MANIFEST_BYTES, MANIFEST_KEY_PAIRS, MANIFEST_PARTS};
use conclave_core::machine::command::{Command, Grant, Scope, WrappedMaterial};
use conclave_core::ports::platform::random_uuid;
use conclave_core::state::State;
use conclave_formats::Reason;
use conclave_proto::v1;
use conclave_service::approvals::manifest::changes;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::ViewAndTime;
use std::collections::BTreeSet;
use uuid::Uuid;

/// The most notes in a response.
const NOTES: usize = 1_000;
/// More than the wrapped material of any key pair, or of a webhook.
const LARGE_SECRET_BYTES: usize = 8 * 1_024;
/// More than the wrapped material of any other key.
const SMALL_SECRET_BYTES: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The changes are only shown, so the caller needs no right to make them.
    Diff,
    Apply,
}

/// The commands for one request. Their secrets are blank.
pub(super) struct Plan {
    pub(super) parts: Vec<Command>,
    /// The new subscriptions, each with the position of its part and the name of its entry.
    pub(super) subscriptions: Vec<(usize, String, v1::ManifestSubscription)>,
    /// The existing instance within which all parts stay.
    pub(super) instance: Option<InstanceId>,
    pub(super) proposes: bool,
    pub(super) digest: [u8; 32],
    pub(super) difference: v1::ManifestDifference,
    pub(super) log_index: u64,
}

/// Why planning ends early.
enum Stop {
    /// The request cannot hold another change.
    Full,
    Error(ApiError),
}

impl<E: Into<ApiError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

/// Something that an entry describes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Described {
    Place(Scope),
    Policy(Scope),
    Binding(Grant),
    /// By its kind and name.
    Named(&'static str, String),
}

struct Planner<'a> {
    node: &'a ManifestsService,
    reach: &'a Reach<'a>,
    purpose: Purpose,
    /// The state without any part.
    before: &'a State<'a>,
    draft: Draft<'a>,
    /// The entry that is being planned, such as `keys[3]`.
    entry: (&'static str, usize),
    described: BTreeSet<Described>,
    subscriptions: Vec<(usize, String, v1::ManifestSubscription)>,
    /// The instance of each part.
    instances: BTreeSet<Option<InstanceId>>,
    notes: Vec<String>,
    bytes: usize,
    key_pairs: usize,
}

impl ManifestsService {
    pub(super) fn plan_at(
        &self,
        call: &CallContext,
        point: &ViewAndTime,
        manifest: &v1::Manifest,
        purpose: Purpose,
    ) -> Result<Plan, ApiError> {
        let records = self.ctx.replica().state();
        let (before, log_index) = (&State(&*records), records.applied_index());
        let reach = &Reach::of(call, point, before, &manifest.instance, true)?;
        let own = &self.ctx.config.cluster_name;
        if !["", own].contains(&manifest.cluster.as_str()) {
            let message = format!("the manifest is for another cluster than this one, {own}");
            return Err(mistake(message, "connect to the other cluster, or correct the name"));
        }

        let maker = (purpose == Purpose::Apply && !reach.proposes).then_some(&reach.who);

        let digest = sha256(&manifest.canonical_bytes());
        let mut planner = Planner {
            node: self,
            reach,
            purpose,
            before,
            draft: Draft::new(before, log_index + 1, point.now, maker, reach.scope),
            entry: ("", 0),
            described: BTreeSet::new(),
            subscriptions: Vec::new(),
            instances: BTreeSet::new(),
            notes: Vec::new(),
            bytes: 0,
            key_pairs: 0,
        };
        planner.note_other_requests(digest);
        let has_more = match planner.run(manifest) {
            Ok(()) => false,
            Err(Stop::Full) => true,
            Err(Stop::Error(error)) => return Err(error.with("entry", planner.entry())),
        };

        let Planner { draft, subscriptions, instances, mut notes, .. } = planner;
        let mut parts = draft.parts().to_vec();
        // A subscription is removed only together with the addition of its replacement.
        parts.pop_if(|last| matches!(last, Command::RemoveSubscription(_)));
        notes.truncate(NOTES);
        let (changes, _) = changes(before, &parts, Some(point.now.at_ms));
        Ok(Plan {
            parts,
            subscriptions,
            instance: instances.first().copied().flatten().filter(|_| instances.len() == 1),
            proposes: reach.proposes,
            digest,
            difference: v1::ManifestDifference { changes, has_more, notes },
            log_index,
        })
    }
}

impl Planner<'_> {
    /// Whatever a change refers to comes before it. Access is removed after it is given, so that any first step locks nobody out.
    fn run(&mut self, manifest: &v1::Manifest) -> Result<(), Stop> {
        self.each("issuers", &manifest.issuers, Self::issuer)?;
        self.each("instances", &manifest.instances, Self::instance)?;
        self.each("key_rings", &manifest.key_rings, Self::key_ring)?;
        self.each("keys", &manifest.keys, Self::key)?;
        self.each("instances", &manifest.instances, Self::lower_key_quota)?;
        self.each("principals", &manifest.principals, Self::principal)?;
        self.each("groups", &manifest.groups, Self::group)?;
        self.each("bindings", &manifest.bindings, Self::binding)?;
        self.each("subscriptions", &manifest.subscriptions, Self::subscription)?;
        self.each("backups", manifest.backups.as_slice(), Self::backups)?;

        self.each("principals", &manifest.principals, Self::remove_omitted_of_principal)?;
        self.each("groups", &manifest.groups, Self::remove_omitted_members)?;
        self.remove_omitted_bindings(&manifest.owns)?;

        self.policies(&manifest.policies)?;
        self.note_omitted();
        Ok(())
    }

    fn each<T>(
        &mut self,
        field: &'static str,
        entries: &[T],
        plan: fn(&mut Self, &T) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        for (position, entry) in entries.iter().enumerate() {
            self.entry = (field, position);
            plan(self, entry)?;
        }
        Ok(())
    }

    fn entry(&self) -> String {
        format!("{}[{}]", self.entry.0, self.entry.1)
    }

    fn state(&self) -> State<'_> {
        self.draft.state()
    }

    fn push(&mut self, part: Command) -> Result<(), Stop> {
        let is_key_pair =
            matches!(&part, Command::CreateKey(create) if create.algorithm.is_key_pair());
        self.key_pairs += usize::from(is_key_pair);
        self.bytes += codec::encode(&part).len()
            + match part {
                Command::CreateKey(_) if !is_key_pair => SMALL_SECRET_BYTES,
                Command::CreateKey(_) | Command::AddSubscription(_) => LARGE_SECRET_BYTES,
                _ => 0,
            };
        if self.draft.parts().len() == MANIFEST_PARTS
            || self.bytes > MANIFEST_BYTES
            || self.key_pairs > MANIFEST_KEY_PAIRS
        {
            return Err(Stop::Full);
        }

        let instance = match &part {
            Command::AddSubscription(add) => add.instance,
            Command::RemoveSubscription(remove) => {
                let named = self.state().subscriptions_named(&remove.name);
                named.into_iter().find(|it| it.id == remove.id).and_then(|it| it.instance)
            }
            part => self.state().instance_containing(part.scope(&self.state())),
        };
        if let Some((id, action)) = instance.zip(part.action()) {
            self.reach.point.admit(self.reach.call, action, id)?;
        }
        self.instances.insert(instance);
        Ok(self.draft.push(part)?)
    }

    /// Two entries for one object could undo each other's changes.
    fn describe(&mut self, described: Described) -> Result<(), ApiError> {
        match self.described.insert(described) {
            true => Ok(()),
            false => Err(mistake(
                "another entry describes the same object",
                "merge the two entries; if one is the copy of a key, remove its id",
            )),
        }
    }

    fn new_id(&self) -> Uuid {
        random_uuid(&*self.node.entropy)
    }

    /// Stands for a secret until the plan is final.
    fn blank_secret(&self) -> WrappedMaterial {
        let generation = self.reach.point.view.seal().map_or(0, |seal| seal.wrapping_generation());
        WrappedMaterial { generation, wrapped: Vec::new() }
    }
}

fn mistake(message: impl Into<String>, next: &'static str) -> ApiError {
    ApiError::new(Reason::InvalidArgument, message.into(), next)
}

/// Returns the wanted value if it is set and differs from the present one.
fn changed<T: PartialEq>(wanted: Option<T>, present: T) -> Option<T> {
    wanted.filter(|wanted| *wanted != present)
}

fn items(list: &Option<v1::ManifestList>) -> &[String] {
    list.as_ref().map_or(&[], |list| &list.items)
}
