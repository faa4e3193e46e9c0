//! A cluster in a random state, and the random choices from which the generators build requests.

use super::protocol::without_nulls;
use crate::protocols::fixture::{Node, Reply};
use crate::protocols::wrapping::{import_params, wrap};
use conclave_api::testing::HOUR;
use conclave_core::access::roles::Action;
use conclave_core::approvals::ApprovalState;
use conclave_core::approvals::policy::ApprovalPreset;
use conclave_core::codec::decode;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::KeyRecord;
use conclave_core::ports::platform::Clock;
use conclave_core::state::State;
use conclave_core::state::record_store::Table;
use conclave_formats::{Algorithm, KeyKind};
use conclave_proto::rpc::{self, Rpc};
use conclave_proto::v1::{self, KeyOrigin};
use conclave_testkit::SeededRng;
use data_encoding::BASE64;
use serde_json::{Value, json};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

/// "hello", in Base64.
pub const HELLO: &str = "aGVsbG8=";
pub const DAY_S: u64 = 86_400;

/// The callers besides `admin`, with their role and its scope. `ann` and `bob` are also Operators and may purge keys.
/// `gone` is disabled.
const PEOPLE: [(&str, &str, &str); 6] = [
    ("ann", "Manager", "cluster"),
    ("bob", "Manager", "cluster"),
    ("walt", "Writer", "cluster"),
    ("rita", "Reader", "cluster"),
    ("tess", "Manager", "instance:shop"),
    ("gone", "Reader", "cluster"),
];
/// The instances that have mostly transit keys.
const MOUNTS: [&str; 2] = ["shop", "zero"];

pub struct World {
    pub node: Node,
    pub shares: Vec<String>,
    seed: u64,
    rng: RefCell<SeededRng>,
    instances: &'static [&'static str],
    tokens: BTreeMap<&'static str, String>,
    names: Cell<u32>,
    /// The principal, token and instance of the next request.
    caller: Cell<&'static str>,
    token: RefCell<String>,
    instance: RefCell<String>,
}

/// A key that a generator has drawn. It has no state if its creation was refused.
pub struct Key {
    pub id: String,
    /// The first alias, or else the ID.
    pub name: String,
    pub state: Option<KeyState>,
}

impl World {
    pub async fn new(seed: u64, instances: &'static [&'static str]) -> World {
        let (node, shares) = Node::with_shares().await;
        import_params(&node).await;
        let mut world = World {
            tokens: [("admin", node.admin.secret().to_owned())].into(),
            node,
            shares,
            seed,
            rng: SeededRng::new(seed).into(),
            instances,
            names: Cell::new(0),
            caller: Cell::new("admin"),
            token: RefCell::default(),
            instance: RefCell::new("default".to_owned()),
        };
        world.add_instances_and_people().await;
        for instance in instances.iter().flat_map(|it| [it; 2]) {
            world.select(instance);
            let key = world.new_key(None).await;
            if world.chance(30) {
                let policy = world.approval_policy(&format!("key:{}", key.id));
                world.prepare::<rpc::SetApprovalPolicy>(policy).await;
            }
        }
        world
    }

    async fn add_instances_and_people(&mut self) {
        let admin = self.node.admin.clone();
        let zero = v1::PolicyChange {
            grace_s: Some(0),
            restore_window_s: Some(0),
            purge_floor_s: Some(0),
            auto_purge_s: Some(0),
            ..Default::default()
        };
        admin.set_deletion_floor(Default::default()).await.unwrap();
        admin.instance("zero", zero).await;
        admin.instance("shop", Default::default()).await;
        let soft = v1::PolicyChange { preset: "soft-delete".into(), ..Default::default() };
        admin.instance("soft", soft).await;
        for (name, role, scope) in PEOPLE {
            let person = admin.colleague_in(scope, name, role).await;
            self.tokens.insert(name, person.secret().to_owned());
        }
        for role in ["KeyPurge", "Operator"] {
            for name in ["ann", "bob"] {
                self.prepare::<rpc::BindRole>(json!({"role": role, "principal": name})).await;
            }
        }
        let gone = v1::PrincipalRequest { principal: "gone".into(), ..Default::default() };
        admin.disable_principal(gone).await.unwrap();
    }

    /// Starts a request of a random caller, or of one whose credential is invalid.
    pub fn act_as_anybody(&self, is_invalid: bool) {
        let name = match self.chance(55) {
            true => self.pick(&["admin", "admin", "ann"]),
            false => self.pick(&PEOPLE).0,
        };
        self.act_as(if is_invalid { "gone" } else { name });
    }

    pub fn act_as_administrator(&self) {
        self.act_as("admin");
    }

    pub fn act_as(&self, name: &'static str) {
        self.caller.set(name);
        self.use_token(&self.tokens[name]);
        self.select(self.pick(self.instances));
        if self.chance(2) {
            self.pass_hours(self.pick(&[5, 73]));
        }
    }

    pub fn use_token(&self, token: &str) {
        token.clone_into(&mut self.token.borrow_mut());
    }

    /// Gives the caller a token that the request may end.
    pub async fn use_new_token(&self) {
        let made = self.prepare::<rpc::CreateToken>(json!({"principal": self.caller.get()})).await;
        self.use_token(made["secret"].as_str().unwrap_or("none"));
    }

    pub fn select(&self, instance: &str) {
        instance.clone_into(&mut self.instance.borrow_mut());
    }

    pub fn caller_name(&self) -> &'static str {
        self.caller.get()
    }

    pub fn token(&self) -> String {
        self.token.borrow().clone()
    }

    pub fn instance(&self) -> String {
        self.instance.borrow().clone()
    }

    pub fn describe(&self) -> String {
        format!("seed {}, {} in {}", self.seed, self.caller.get(), self.instance())
    }

    pub fn pass_hours(&self, hours: u64) {
        self.node.cluster.clock.advance_ms(hours * HOUR);
        self.node.cluster.tick();
    }

    /// Refills the rate limits and runs the timers that are due, so that a request is not blamed for their effects.
    pub fn settle(&self) {
        self.node.cluster.clock.advance_ms(1_000);
        self.node.cluster.tick();
    }
}

/// Calls of the native API, with which generators build the state that their request needs.
impl World {
    pub async fn send_native(&self, token: &str, path: &str, body: &Value) -> Reply {
        let head = http::Request::post(path)
            .header("content-type", "application/json")
            .header("x-conclave-instance", self.instance());
        self.node
            .send(&self.node.nobody.showing(token), head, &without_nulls(body).to_string())
            .await
    }

    /// Returns the response or the error.
    pub async fn call<R: Rpc>(&self, token: &str, body: Value) -> Value {
        self.call_path(token, R::PATH, &body).await
    }

    async fn call_path(&self, token: &str, path: &str, body: &Value) -> Value {
        self.node.cluster.clock.advance_ms(1_000);
        self.send_native(token, path, body).await.json()
    }

    /// Calls as the Administrator, and gets approvals if they are needed. The state may still refuse the call.
    pub async fn prepare<R: Rpc>(&self, body: Value) -> Value {
        self.prepare_path(R::PATH, &body).await
    }

    async fn prepare_path(&self, path: &str, body: &Value) -> Value {
        let answer = self.call_path(&self.tokens["admin"], path, body).await;
        let waits = answer["details"][0]["debug"]["reason"] == "APPROVAL_REQUIRED";
        if waits || answer["approval"].as_str().is_some_and(|id| !id.is_empty()) {
            self.approve_newest().await;
        }
        match waits && path.contains("Crypto") {
            true => self.call_path(&self.tokens["admin"], path, body).await,
            false => answer,
        }
    }

    /// Returns whether the approvals have executed the request.
    pub async fn approve_newest(&self) -> bool {
        let Some(id) = self.open_requests().pop() else { return false };
        for name in ["ann", "bob", "admin"] {
            let answer = self.call::<rpc::Approve>(&self.tokens[name], json!({"id": id})).await;
            if let Some(state) = answer["approval"]["state"].as_str().filter(|it| *it != "open") {
                return state == "executed";
            }
        }
        false
    }

    fn open_requests(&self) -> Vec<String> {
        let mut all = State(&self.node.cluster.newest().0).approvals(None, usize::MAX);
        all.retain(|it| it.state == ApprovalState::Open);
        all.sort_by_key(|it| it.requested_index);
        all.iter().map(|it| it.id.to_string()).collect()
    }

    /// Returns a key whose deletion needs approval, and for which up to two requests are open. The token of a requester
    /// may have been revoked since.
    pub async fn key_with_deletion_requests(&self) -> Key {
        let key = self.key_where(|key| key.state == KeyState::Enabled).await;
        let policy = json!({
            "scope": format!("key:{}", key.id), "actions": ["DeleteKey"], "approvers": self.pick(&[2, 2, 3]),
        });
        self.prepare::<rpc::SetApprovalPolicy>(policy).await;
        for _ in 0..self.pick(&[0, 1, 1, 1, 2]) {
            let requester = self.pick(&["ann", "bob", "walt"]);
            let mut token = self.tokens[requester].clone();
            let mut revoked = Value::Null;
            if self.chance(20) {
                let made = self.prepare::<rpc::CreateToken>(json!({"principal": requester})).await;
                made["secret"].as_str().unwrap_or("none").clone_into(&mut token);
                revoked = made["token"]["id"].clone();
            }
            self.call::<rpc::DeleteKey>(&token, json!({"key": key.id})).await;
            if !revoked.is_null() {
                self.prepare::<rpc::RevokeToken>(json!({"tokenId": revoked})).await;
            }
        }
        key
    }

    /// Returns the ID of an approval request, which is usually open.
    pub async fn approval(&self) -> String {
        if self.open_requests().is_empty() || self.chance(50) {
            self.key_with_deletion_requests().await;
        }
        self.open_requests().pop().unwrap_or_else(|| uuid::Uuid::max().to_string())
    }

    /// Returns the name of a new instance or of one with keys.
    pub async fn empty_or_used_instance(&self) -> String {
        if self.chance(20) {
            let name = self.new_name();
            self.prepare::<rpc::CreateInstance>(json!({"name": name})).await;
            return name;
        }
        self.instance()
    }

    /// Returns the name of a new principal.
    pub async fn principal(&self) -> String {
        let name = self.new_name();
        self.prepare::<rpc::CreatePrincipal>(json!({"name": name})).await;
        name
    }

    pub async fn ring(&self) -> String {
        let name = self.new_name();
        self.prepare::<rpc::CreateKeyRing>(json!({"name": name})).await;
        name
    }
}

/// Keys. Drawing one also selects its instance.
impl World {
    pub async fn key(&self) -> Key {
        self.key_where(|key| key.state == KeyState::Enabled).await
    }

    /// Usually returns a key that fits, and otherwise any.
    pub async fn key_where(&self, fits: impl Fn(&KeyRecord) -> bool) -> Key {
        let is_any = self.chance(15);
        match self.find(|key| is_any || fits(key)) {
            Some(key) => key,
            None => self.new_key(None).await,
        }
    }

    /// Usually returns an enabled key of `algorithm`.
    pub async fn key_for(&self, algorithm: Algorithm) -> Key {
        if self.chance(10) {
            return self.key().await;
        }
        match self.find(|key| key.algorithm == algorithm && key.state == KeyState::Enabled) {
            Some(key) => key,
            None => self.new_key(Some(algorithm)).await,
        }
    }

    pub async fn key_of_kind(&self, kind: KeyKind) -> Key {
        let is_usable = |key: &KeyRecord| key.state == KeyState::Enabled;
        match self.find(|key| key.algorithm.spec().kind == kind && is_usable(key)) {
            Some(key) => key,
            None => self.key_for(self.algorithm(|it| it.spec().kind == kind)).await,
        }
    }

    /// Usually returns a key in `state`, past the cooldowns of that state.
    pub async fn key_in(&self, state: KeyState) -> Key {
        let key = self.key_where(|key| key.state == state).await;
        if key.state != Some(state) && self.chance(85) {
            let request = || json!({"key": key.id});
            match state {
                KeyState::Disabled => self.prepare::<rpc::DisableKey>(request()).await,
                _ => self.prepare::<rpc::DeleteKey>(request()).await,
            };
            if state == KeyState::Destroyed {
                self.prepare::<rpc::DeleteNow>(request()).await;
            }
        }
        if self.chance(80) {
            self.pass_hours(5);
        }
        key
    }

    /// Usually returns an imported AES key.
    pub async fn imported_key(&self) -> Key {
        if self.chance(15) {
            return self.key().await;
        }
        let mut request = self.key_request(Some(Algorithm::Aes256Gcm));
        request["plain"] = self.material(32);
        self.created(self.prepare::<rpc::ImportKey>(request).await)
    }

    fn find(&self, fits: impl Fn(&KeyRecord) -> bool) -> Option<Key> {
        let records = self.node.cluster.newest().0;
        let keys = records.iter().filter(|it| it.0 == Table::Keys);
        let keys: Vec<KeyRecord> = keys.map(|it| decode(it.2).unwrap()).filter(fits).collect();
        let key = keys.get(self.below(keys.len().max(1)))?;
        self.select(&State(&records).instance(key.instance)?.name);
        let id = key.id.to_string();
        Some(Key { name: key.aliases.first().unwrap_or(&id).clone(), id, state: Some(key.state) })
    }

    async fn new_key(&self, algorithm: Option<Algorithm>) -> Key {
        let mut request = self.key_request(algorithm);
        let drawn: Algorithm = request["algorithm"].as_str().unwrap().parse().unwrap();
        let origins = [KeyOrigin::Generated, KeyOrigin::Generated, KeyOrigin::Imported];
        let answer = match if algorithm.is_some() { origins[0] } else { self.pick(&origins) } {
            KeyOrigin::Imported if request["options"]["transit"].is_null() && self.chance(30) => {
                request["options"]["awaitsImport"] = true.into();
                self.prepare::<rpc::CreateKey>(request).await
            }
            KeyOrigin::Imported if !drawn.is_key_pair() => {
                request["plain"] = self.material(drawn.key_len());
                self.prepare::<rpc::ImportKey>(request).await
            }
            KeyOrigin::Imported | KeyOrigin::Generated | KeyOrigin::Unspecified => {
                self.prepare::<rpc::CreateKey>(request).await
            }
        };
        self.created(answer)
    }

    pub fn created(&self, answer: Value) -> Key {
        let id = answer["keyId"].as_str().map_or(uuid::Uuid::max().to_string(), str::to_owned);
        let name = answer["key"]["aliases"][0].as_str().unwrap_or(&id).to_owned();
        Key { id, name, state: answer["key"].is_object().then_some(KeyState::Enabled) }
    }

    /// Returns the fields that `CreateKey` and `ImportKey` share.
    pub fn key_request(&self, algorithm: Option<Algorithm>) -> Value {
        let fits_transit = |it: Algorithm| {
            matches!(it.spec().kind, KeyKind::Aead | KeyKind::Mac | KeyKind::Signing)
        };
        let is_transit = self.chance(if MOUNTS.contains(&&*self.instance()) { 97 } else { 30 });
        let algorithm = algorithm.unwrap_or_else(|| match self.chance(50) {
            true => Algorithm::Aes256Gcm,
            false => self.algorithm(|it| !is_transit || fits_transit(it)),
        });
        let transit = json!({"features": {"rotatable": self.chance(50)}, "allowPlaintextBackup": self.chance(60)});
        json!({
            "alias": self.new_name(),
            "algorithm": algorithm.name(),
            "exportable": self.chance(60),
            "expiresAt": self.rarely(self.time_in_hours(self.pick(&[4, 72, 2_400]))),
            "options": {"transit": (is_transit && fits_transit(algorithm)).then_some(transit)},
        })
    }

    /// Draws from the table of algorithms, without those whose keys take long to generate.
    pub fn algorithm(&self, fits: impl Fn(Algorithm) -> bool) -> Algorithm {
        let all = Algorithm::ALL.into_iter().filter(|it| !it.is_slow_to_generate() && fits(*it));
        self.pick(&all.collect::<Vec<_>>())
    }

    /// Selects the instance `default`, and returns the ID of its import parameters with 32 bytes wrapped under them.
    pub fn wrapped_material(&self) -> (String, String) {
        self.select("default");
        let records = self.node.cluster.newest().0;
        let instance = State(&records).instances().into_iter().find(|it| it.name == "default");
        let Some(params) = State(&records).import_params_of(instance.unwrap().id).pop() else {
            return Default::default();
        };
        (params.id.to_string(), wrap(&BASE64.encode(&params.public), &self.bytes(32)))
    }
}

/// Random values.
impl World {
    pub fn below(&self, bound: usize) -> usize {
        self.rng.borrow_mut().below(bound as u64) as usize
    }

    pub fn chance(&self, percent: u64) -> bool {
        self.rng.borrow_mut().chance(percent)
    }

    pub fn pick<T: Copy>(&self, from: &[T]) -> T {
        from[self.below(from.len())]
    }

    /// Returns `value` or, as often, an absent field.
    pub fn maybe(&self, value: impl Into<Value>) -> Value {
        if self.chance(50) { value.into() } else { Value::Null }
    }

    pub fn rarely(&self, value: impl Into<Value>) -> Value {
        if self.chance(15) { value.into() } else { Value::Null }
    }

    fn bytes(&self, length: usize) -> Vec<u8> {
        self.rng.borrow_mut().bytes(length)
    }

    pub fn material(&self, length: usize) -> Value {
        BASE64.encode(&self.bytes(length)).into()
    }

    pub fn new_name(&self) -> String {
        self.names.set(self.names.get() + 1);
        format!("name-{}", self.names.get())
    }

    /// Returns a name that is usually new, and otherwise that of a key or other object.
    pub fn name(&self) -> String {
        match self.chance(25) {
            true => format!("name-{}", 1 + self.below(self.names.get() as usize)),
            false => self.new_name(),
        }
    }

    pub fn time_in_hours(&self, hours: u64) -> String {
        conclave_service::time::rfc3339(self.node.cluster.clock.wall_ms() + hours * HOUR).unwrap()
    }

    /// Returns a `SetApprovalPolicy` request for a preset, or for actions from their table.
    pub fn approval_policy(&self, scope: &str) -> Value {
        let mut actions = Action::ALL.to_vec();
        actions.retain(|it| it.is_change() || it.is_use());
        let actions: Vec<_> =
            (0..=self.below(4)).map(|_| self.pick(&actions).to_string()).collect();
        let mut policy = json!({"scope": scope, "approvers": self.pick(&[2, 2, 3])});
        match self.chance(20) {
            true => policy["preset"] = self.pick(&ApprovalPreset::ALL).to_string().into(),
            false => policy["actions"] = actions.into(),
        }
        policy
    }

    /// Sometimes removes a field, or gives it a value that is likely to be invalid.
    pub fn sometimes_damage(&self, body: &mut Value) {
        if self.chance(15) && body.is_object() {
            self.damage(body);
        }
    }

    fn damage(&self, value: &mut Value) {
        let mut parts: Vec<&mut Value> = match value {
            Value::Object(fields) => fields.values_mut().collect(),
            Value::Array(items) => items.iter_mut().collect(),
            _ => {
                let wrong = [
                    json!(null),
                    json!(""),
                    json!("no such thing!"),
                    json!(7),
                    json!(1_u64 << 40),
                    json!([]),
                ];
                *value = wrong[self.below(wrong.len())].clone();
                return;
            }
        };
        if !parts.is_empty() {
            let at = self.below(parts.len());
            self.damage(parts.swap_remove(at));
        }
    }
}
