//! Whether a key may be used now: all of it decided from one state.

mod reserve;

use self::reserve::Blocks;
use crate::call::Call;
use crate::error::ApiError;
use crate::gate::Gate;
use crate::hot::HotTable;
use crate::journaled::{Draft, Unrecorded};
use crate::mutate::{Mutations, unexpected_effect};
use crate::read_point::{Keys, ReadPoint, Target};
use crate::seal_state::SealState;
use crate::unwrapped_keys::UnwrappedKeys;
use crate::validate::KeySelector;
use conclave_core::access::{Authenticated, Authorized, Resource};
use conclave_core::command::{Algorithm, Command, Purpose, UseKey, WrappedMaterial};
use conclave_core::entry::Caller;
use conclave_core::ids::{InstanceId, KeyId, KeyspaceId};
use conclave_core::model::{KeyRecord, VersionRecord};
use conclave_core::mutants::Mutant;
use conclave_core::outcome::{Effect, ObjectKind, Outcome, Refusal};
use conclave_core::replica::{ProposeError, StateRead};
use conclave_core::roles::Action;
use conclave_core::seams::Entropy;
use conclave_core::state::State;
use conclave_core::timers;
use conclave_core::usage::{self, Consent, UsePermit};
use conclave_crypto::data_plane::{DataKey, DecryptError};
use conclave_crypto::wrap::{self, MaterialContext};
use conclave_crypto::{KeyMaterial, SecretBytes, WrappingKey};
use conclave_formats::Reason;
use std::sync::Arc;
use tokio::sync::Mutex;

/// Records of keys in use.
#[derive(Default)]
pub(crate) struct HotTables {
    pub(crate) keys: HotTable<KeyId, KeyRecord>,
    pub(crate) versions: HotTable<(KeyId, u32), VersionRecord>,
    pub(crate) aliases: HotTable<(InstanceId, String), KeyId>,
}

impl HotTables {
    /// The state was replaced by one at `index`.
    pub(crate) fn clear(&self, index: u64) {
        self.keys.clear(index);
        self.versions.clear(index);
        self.aliases.clear(index);
    }
}

/// What a caller wants to use.
pub(crate) enum Wanted<'a> {
    /// The primary version of a key.
    Primary(&'a KeySelector),
    /// This version of a key.
    Version(&'a KeySelector, u32),
    /// The version that a ciphertext names; `only` refuses a ciphertext of any other key.
    Named { key: KeyId, version: u32, only: Option<&'a KeySelector> },
}

/// For what a caller wants to use it. All of it is found out only where others must agree.
pub(crate) trait Purposeful: Sync {
    fn action(&self) -> Action;
    fn in_full(&self) -> Purpose;
}

impl Purposeful for Purpose {
    fn action(&self) -> Action {
        Purpose::action(self)
    }

    fn in_full(&self) -> Purpose {
        self.clone()
    }
}

/// To decrypt this ciphertext.
pub(crate) struct Decrypting<'a>(pub(crate) &'a [u8]);

impl Purposeful for Decrypting<'_> {
    fn action(&self) -> Action {
        Action::Decrypt
    }

    fn in_full(&self) -> Purpose {
        Purpose::decrypt(self.0)
    }
}

/// To encrypt again what this ciphertext holds.
pub(crate) struct Rewrapping<'a>(pub(crate) &'a [u8]);

impl Purposeful for Rewrapping<'_> {
    fn action(&self) -> Action {
        Action::Rewrap
    }

    fn in_full(&self) -> Purpose {
        Purpose::rewrap(self.0)
    }
}

/// Proof that a caller may use a key version, with the state it was decided from.
#[derive(Clone)]
pub(crate) struct Decision {
    permit: UsePermit,
    version: Arc<VersionRecord>,
    /// The same for the newest version, if what the other one has encrypted is to be encrypted again.
    newest: Option<(UsePermit, Arc<VersionRecord>)>,
    /// Its number.
    primary: u32,
    algorithm: Algorithm,
    keyspace: KeyspaceId,
    /// Index of the view.
    as_of: u64,
    seal_generation: u64,
}

impl Decision {
    pub(crate) fn key(&self) -> KeyId {
        self.permit.key()
    }

    pub(crate) fn version(&self) -> u32 {
        self.permit.version()
    }

    pub(crate) fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    /// The version that encrypts now.
    pub(crate) fn primary_version(&self) -> u32 {
        self.primary
    }

    /// The proof for that version, if the purpose takes both.
    pub(crate) fn for_newest(&self) -> Option<Decision> {
        let (permit, version) = self.newest.clone()?;
        Some(Decision { permit, version, newest: None, ..self.clone() })
    }
}

/// Why there is no decision.
enum Undecided {
    /// The records at hand are not those of the view: decide again from a newer view.
    Behind,
    /// A policy names this use: others must agree to it first.
    Guarded(Caller, KeyId),
    /// The key has a usage limit, and this node has no use of it left.
    Unreserved(KeyId),
    Refused(ApiError),
}

impl<E: Into<ApiError>> From<E> for Undecided {
    fn from(error: E) -> Undecided {
        Undecided::Refused(error.into())
    }
}

/// The use of keys on this node: whether a key may be used, and its unwrapped material.
pub(crate) struct KeyUse {
    gate: Arc<Gate>,
    entropy: Arc<dyn Entropy>,
    mutations: Arc<Mutations>,
    pub(crate) seal: Arc<SealState>,
    pub(crate) unwrapped: UnwrappedKeys,
    pub(crate) tables: HotTables,
    blocks: Blocks,
    /// Held by whatever works with an RSA key, until it is done: to make one takes a core for a second.
    pub(crate) rsa: Arc<Mutex<()>>,
}

/// The records of keys in use, as of a point.
struct InUse<'a>(&'a KeyUse, &'a ReadPoint);

impl Keys for InUse<'_> {
    type Key = Arc<KeyRecord>;
    type Error = Undecided;

    fn id_of(&self, within: InstanceId, alias: &str) -> Result<Option<KeyId>, Undecided> {
        let InUse(keys, point) = self;
        let name = (within, alias.to_owned());
        let found = keys.lookup(&keys.tables.aliases, &name, point.view.index(), |state| {
            State(state).alias(within, alias)
        })?;
        Ok(found.map(|id| *id))
    }

    fn key_of(&self, id: KeyId) -> Result<Option<Arc<KeyRecord>>, Undecided> {
        let InUse(keys, point) = self;
        let index = point.view.index();
        let key = keys.lookup(&keys.tables.keys, &id, index, |state| State(state).key(id))?;
        let Some(key) = key else { return Ok(None) };
        if key.changed_at > index {
            return Err(Undecided::Behind);
        }
        // A timer may have run that no entry shows yet.
        match timers::is_behind(&key, point.now.at_ms) {
            false => Ok(Some(key)),
            true => Ok(timers::as_of(&key, point.now.at_ms).map(Arc::new)),
        }
    }
}

impl KeyUse {
    pub(crate) fn new(
        gate: Arc<Gate>,
        entropy: Arc<dyn Entropy>,
        mutations: Arc<Mutations>,
        seal: Arc<SealState>,
    ) -> KeyUse {
        let unwrapped = UnwrappedKeys::new(seal.generation());
        KeyUse {
            gate,
            entropy,
            mutations,
            seal,
            unwrapped,
            tables: HotTables::default(),
            blocks: Blocks::default(),
            rsa: Arc::default(),
        }
    }

    /// Decides whether the caller may use the key for a purpose: read barrier, one view at or above it, and from
    /// that state credential, role, seal, key and version.
    pub(crate) async fn permit_use(
        &self,
        call: &Call,
        purpose: &dyn Purposeful,
        target: &Wanted<'_>,
        draft: &mut Draft,
    ) -> Result<Decision, ApiError> {
        if Mutant::AuthorizeBeforeBarrier.active() {
            let decided = self.decide(call, purpose, target, self.gate.local(), draft).await;
            self.gate.fresh(call).await?;
            return decided;
        }
        let point = self.gate.fresh(call).await?;
        self.decide(call, purpose, target, point, draft).await
    }

    async fn decide(
        &self,
        call: &Call,
        purpose: &dyn Purposeful,
        target: &Wanted<'_>,
        mut point: ReadPoint,
        draft: &mut Draft,
    ) -> Result<Decision, ApiError> {
        let mut consent = None;
        loop {
            match self.try_decide(call, purpose.action(), consent, target, &point, draft) {
                Ok(decision) => return Ok(decision),
                Err(Undecided::Guarded(caller, key)) => {
                    let command = UseKey { key, purpose: purpose.in_full() };
                    // On the heap: few calls come here, and all would carry its room.
                    consent = Some(Box::pin(self.use_up(call, caller, command)).await?);
                    point = self.gate.fresh(call).await?;
                }
                Err(Undecided::Unreserved(key)) => {
                    Box::pin(self.reserve(call, key)).await?;
                    point = self.gate.fresh(call).await?;
                }
                Err(Undecided::Refused(error)) => return Err(error),
                Err(Undecided::Behind) if call.deadline.is_over() => {
                    return Err(ApiError::no_quorum("the key changes faster than it can be read"));
                }
                Err(Undecided::Behind) => {
                    tokio::task::yield_now().await;
                    point = self.gate.renewed(&point);
                }
            }
        }
    }

    fn try_decide(
        &self,
        call: &Call,
        action: Action,
        consent: Option<Consent>,
        target: &Wanted<'_>,
        point: &ReadPoint,
        draft: &mut Draft,
    ) -> Result<Decision, Undecided> {
        let view = &point.view;
        let who = point.identified(call, draft)?;
        let seal = view.seal().ok_or_else(ApiError::not_initialized)?;
        let (key, authorized) = match target {
            Wanted::Primary(selector) | Wanted::Version(selector, _) => {
                self.usable(call, &who, action, selector, point)?
            }
            Wanted::Named { key, version, only } => {
                draft.with(*key, Some(*version));
                if let Some(only) = only {
                    let (wanted, _) = self.usable(call, &who, action, only, point)?;
                    is_only(*key, wanted.id)?;
                }
                self.usable(call, &who, action, &KeySelector::Id(*key), point)?
            }
        };
        if !self.seal.is_open() {
            return Err(ApiError::sealed().into());
        }
        let version = match target {
            Wanted::Primary(_) => key.primary_version,
            Wanted::Named { version, .. } | Wanted::Version(_, version) => *version,
        };
        draft.with(key.id, Some(version));
        let version = self.version(key.id, version, view.index(), || match target {
            _ if key.has_skipped(version) => lost_version(key.id, version),
            Wanted::Version(..) => ApiError::not_found(ObjectKind::Version, version),
            // A number that the key never had can only come from a damaged ciphertext.
            Wanted::Primary(_) | Wanted::Named { .. } => not_authentic(),
        })?;
        let closing = view.instance(key.instance).and_then(|instance| instance.closing);
        let consent = consent.or_else(|| Consent::free(view.approval_policy(), &key, action));
        let encrypts = matches!(action, Action::Encrypt | Action::Rewrap);
        let consent = match consent {
            Some(consent) => consent,
            // Nobody is asked about this; the state machine looks at the key itself.
            None if !version.enabled => {
                return Err(Refusal::VersionDisabled { version: version.version }.into());
            }
            // Approvals are not spent on what the limit refuses.
            None if encrypts && key.state.is_usable() && !self.blocks.has(&key) => {
                return Err(Undecided::Unreserved(key.id));
            }
            None => return Err(Undecided::Guarded(who.caller().clone(), key.id)),
        };
        let permit = |version: &VersionRecord| {
            usage::permit_use(authorized, consent, &key, version, closing, point.now.at_ms)
        };
        let newest = match action {
            Action::Rewrap => {
                let newest =
                    self.version(key.id, key.primary_version, view.index(), not_authentic)?;
                Some((permit(&newest)?, newest))
            }
            _ => None,
        };
        let permit = permit(&version)?;
        // Last: a call that is not permitted uses nothing up.
        if encrypts && !self.blocks.take(&key) {
            return Err(Undecided::Unreserved(key.id));
        }
        Ok(Decision {
            permit,
            version,
            newest,
            primary: key.primary_version,
            algorithm: key.algorithm,
            keyspace: seal.keyspace,
            as_of: view.index(),
            seal_generation: seal.generation,
        })
    }

    /// Uses up what others have agreed to, before the key is used. If they have not, they are asked.
    async fn use_up(
        &self,
        call: &Call,
        caller: Caller,
        command: UseKey,
    ) -> Result<Consent, ApiError> {
        let command = Command::UseKey(command);
        let answer = self.mutations.propose_for(call, caller, command).await;
        let applied = answer.map_err(|error| match error {
            ProposeError::Unknown => ApiError::no_quorum(
                "it is not known whether the approvals for this were used up, so it was not done",
            ),
            ProposeError::Unavailable(_) => error.into(),
        })?;
        match applied.outcome {
            Outcome::Done(Effect::Waits { approval }) => Err(ApiError::waits(approval)),
            Outcome::Done(effect) => Consent::given(&effect).ok_or_else(unexpected_effect),
            Outcome::Refused(refusal) => Err(refusal.into()),
        }
    }

    /// The key that is named, as time has left it, with the proof that the caller may use it.
    fn usable(
        &self,
        call: &Call,
        who: &Authenticated,
        action: Action,
        selector: &KeySelector,
        point: &ReadPoint,
    ) -> Result<(Arc<KeyRecord>, Authorized), Undecided> {
        let key = point.key_in(call, &InUse(self, point), selector)?;
        let place = key.as_deref().map(Resource::of_key);
        let on = Target::Key(selector);
        let authorized = point.permit(call, who, action, on, place)?;
        let key = key.ok_or_else(|| on.missing(call))?;
        Ok((key, authorized))
    }

    fn version(
        &self,
        key: KeyId,
        version: u32,
        index: u64,
        missing: impl FnOnce() -> ApiError,
    ) -> Result<Arc<VersionRecord>, Undecided> {
        let found = self.lookup(&self.tables.versions, &(key, version), index, |state| {
            State(state).version(key, version)
        })?;
        let found = found.ok_or_else(missing)?;
        if found.changed_at > index { Err(Undecided::Behind) } else { Ok(found) }
    }

    /// A record as it is in the state of the view at `index`. Why that is so:
    ///
    /// * *From the table.* The applier invalidates every record it touches up to an index before it
    ///   stores the view of that index, and the caller has loaded the view before it comes here. So
    ///   what is found here is not older than the view: it is the record as of some index >= `index`.
    /// * *From the state.* Only a state at or above `index` is looked at, so the same holds.
    /// * *Newer than the view?* The callers refuse a record whose `changed_at` lies above `index` and
    ///   take a newer view. What has not changed above `index` and is not older than it is exactly
    ///   the record at `index`.
    ///
    /// Aliases have no `changed_at`: giving or taking one changes its key, and the key it leads to is
    /// checked, so an alias made above `index` leads to a key changed above it.
    fn lookup<K: crate::hot::HotKey, V>(
        &self,
        table: &HotTable<K, V>,
        key: &K,
        index: u64,
        read: impl FnOnce(&dyn conclave_core::records::RecordsRead) -> Option<V>,
    ) -> Result<Option<Arc<V>>, Undecided> {
        if let Some(found) = table.get(key) {
            return Ok(Some(found));
        }
        let state = self.gate.replica().state();
        let as_of = StateRead::applied_index(&*state);
        if as_of < index {
            return Err(Undecided::Behind);
        }
        let Some(record) = read(&*state) else { return Ok(None) };
        let record = Arc::new(record);
        table.insert(key, record.clone(), as_of);
        Ok(Some(record))
    }

    /// Works with the key version that was decided on: from the keyring, or unwrapped now. What comes
    /// of it leaves this node only by way of the journal.
    pub(crate) fn with_key<R>(
        &self,
        decision: &Decision,
        work: impl FnOnce(&DataKey) -> R,
    ) -> Result<Unrecorded<R>, ApiError> {
        let work = match self.unwrapped.with(&decision.permit, decision.seal_generation, work) {
            Ok(result) => {
                self.gate.metrics.keyring_hits.inc();
                return Ok(Unrecorded::new(result));
            }
            Err(work) => work,
        };
        self.gate.metrics.keyring_misses.inc();
        let key = DataKey::new(&self.unwrap(decision)?);
        let key = key.ok_or_else(|| ApiError::alarm("a secret was to encrypt or decrypt"))?;
        let result = work(&key);
        self.unwrapped.insert(&decision.permit, decision.as_of, decision.seal_generation, key);
        Ok(Unrecorded::new(result))
    }

    /// The material of the key version that was decided on, for whoever may have it.
    pub(crate) fn export(&self, decision: &Decision) -> Result<Unrecorded<SecretBytes>, ApiError> {
        Ok(Unrecorded::new(self.unwrap(decision)?.export()))
    }

    /// Fresh material of a key version under the newest wrapping key. Needs an unsealed node.
    pub(crate) fn fresh_material(
        &self,
        point: &ReadPoint,
        key: KeyId,
        version: u32,
        algorithm: Algorithm,
    ) -> Result<WrappedMaterial, ApiError> {
        self.wrap(point, key, version, &KeyMaterial::generate(&*self.entropy, algorithm))
    }

    /// The material of a key version under the newest wrapping key. Needs an unsealed node.
    pub(crate) fn wrap(
        &self,
        point: &ReadPoint,
        key: KeyId,
        version: u32,
        material: &KeyMaterial,
    ) -> Result<WrappedMaterial, ApiError> {
        let (generation, wrapped) = self.with_wrapping(point, None, |keyspace, wrapping| {
            let context = MaterialContext {
                keyspace_id: keyspace.0,
                key_id: key.0,
                version,
                algorithm: material.algorithm(),
                generation: wrapping.generation(),
            };
            (wrapping.generation(), wrap::wrap_material(wrapping, &context, material))
        })?;
        let wrapped = wrapped.map_err(|_| ApiError::alarm("key material could not be wrapped"))?;
        Ok(WrappedMaterial { generation, wrapped })
    }

    /// Works with the wrapping key of a generation, or with the newest one. Needs an unsealed node.
    pub(crate) fn with_wrapping<R>(
        &self,
        point: &ReadPoint,
        generation: Option<u32>,
        work: impl FnOnce(KeyspaceId, &WrappingKey) -> R,
    ) -> Result<R, ApiError> {
        let seal = point.view.seal().ok_or_else(ApiError::not_initialized)?;
        let generation = generation.unwrap_or_else(|| seal.wrapping_generation());
        let work = |wrapping: &WrappingKey| work(seal.keyspace, wrapping);
        let done = self.seal.with(seal.generation, seal.keyspace, generation, work);
        done.ok_or_else(ApiError::sealed)
    }

    fn unwrap(&self, decision: &Decision) -> Result<KeyMaterial, ApiError> {
        // The material of a version that may be used is there: it goes only from destroyed keys.
        let material = decision.version.material.as_ref();
        let material =
            material.ok_or_else(|| ApiError::alarm("a usable version has no material"))?;
        let context = MaterialContext {
            keyspace_id: decision.keyspace.0,
            key_id: decision.key().0,
            version: decision.version(),
            algorithm: decision.algorithm,
            generation: material.generation,
        };
        let unwrapped = self.seal.with(
            decision.seal_generation,
            decision.keyspace,
            material.generation,
            |wrapping| wrap::unwrap_material(wrapping, &context, &material.wrapped),
        );
        let unwrapped = unwrapped.ok_or_else(ApiError::sealed)?;
        unwrapped.map_err(|_| ApiError::alarm("wrapped key material does not open in its place"))
    }
}

/// A ciphertext of another key than the caller wants is refused before that key is looked at.
fn is_only(named: KeyId, wanted: KeyId) -> Result<(), Undecided> {
    if wanted == named {
        return Ok(());
    }
    let message = "the ciphertext was made under another key than the one that was asked for";
    let next = "ask for the key of the ciphertext, or for none";
    Err(ApiError::new(Reason::CiphertextWrongKey, message, next)
        .with("key", wanted.to_string())
        .into())
}

/// A version whose number a restore has skipped.
fn lost_version(key: KeyId, version: u32) -> ApiError {
    ApiError::new(
        Reason::NotFound,
        format!(
            "this cluster was restored from a backup, and version {version} of key {key} was made after this backup"
        ),
        "restore a newer backup on another host and decrypt there; without one, the version is lost",
    )
    .with("version", version.to_string())
}

/// One answer for tampered ciphertexts, wrong associated data and wrong keys: who tries learns
/// nothing.
pub(crate) fn not_authentic() -> ApiError {
    ApiError::new(
        Reason::CiphertextInvalid,
        DecryptError.to_string(),
        "give the ciphertext and the associated data exactly as they were when it was made",
    )
}

#[cfg(test)]
mod tests;
