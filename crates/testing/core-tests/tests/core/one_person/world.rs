//! A cluster as the example file installs it, and all that Eve can try in it.

use crate::core::approvals::{public, reject, set_policy, sign, signing_key, withdraw};
use crate::core::manifests::{manifest, proposal};
use crate::core::script::*;
use crate::core::setup_plan::{pending_at_level, plan};
use conclave_core::access::credentials::Credential;
use conclave_core::access::roles::Role;
use conclave_core::approvals::policy::ApprovalPolicy;
use conclave_core::approvals::signing::SigningRule;
use conclave_core::approvals::{ApprovalRecord, ApprovalState};
use conclave_core::feature_levels::SAFE_DEFAULTS;
use conclave_core::ids::{ApprovalId, PrincipalId, TokenId};
use conclave_core::keys::model::ImportExportFlags;
use conclave_core::machine::command::*;
use conclave_core::machine::entry::{Caller, CredentialRef};
use conclave_core::machine::outcome::Effect;
use conclave_core::seal::plan::{PlannedPerson, SetupPlan};
use std::fmt;

const EXAMPLE: &str = include_str!("../../../../../clients/cli/src/setup/cluster.toml");

/// The approvers who will want to stop Eve.
pub const HONEST: [&str; 2] = ["bob", "mona"];

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub level: u32,
    pub signed: bool,
    /// Eve's cluster-wide roles.
    pub roles: &'static [Role],
    /// Whether Eve has created a token for Bob, and kept a copy.
    pub copies_token: bool,
}

#[derive(Clone)]
pub struct World {
    pub script: ScriptedCluster,
    pub setup: Setup,
}

/// A command, and the credential with which Eve sends it.
#[derive(Clone)]
pub struct Move {
    name: String,
    caller: Caller,
    command: Command,
}

impl fmt::Debug for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// Release 0.3.0 has Managers in the place of KeyAdmins.
fn example_plan(setup: Setup) -> SetupPlan {
    let file: toml::Table = EXAMPLE.parse().unwrap();
    let role = |name: &toml::Value| match name.as_str().unwrap().parse().unwrap() {
        Role::KeyAdmin if setup.level < SAFE_DEFAULTS => Role::Manager,
        role => role,
    };
    let person = |given: &toml::Value| {
        let name = given["name"].as_str().unwrap();
        PlannedPerson {
            name: name.into(),
            recipient: format!("age1{name}"),
            is_custodian: true,
            roles: given["roles"].as_array().unwrap().iter().map(role).collect(),
            signing_key: given.get("signing_key").map(|_| public(&signing_key(name))),
            token_ttl_ms: PlannedPerson::DEFAULT_TOKEN_TTL_MS,
            mail: None,
        }
    };

    let mut plan = SetupPlan {
        people: file["person"].as_array().unwrap().iter().map(person).collect(),
        ..plan()
    };
    assert_eq!(file["approvals"]["signed"].as_bool(), Some(true));
    plan.policy.approver_role = role(&file["approvals"]["role"]);
    plan.policy.signing = SigningRule::from_flags(setup.signed, false);
    plan
}

pub fn certificate_of(name: &str) -> String {
    format!("conclave://test/principal/{name}")
}

impl World {
    /// Installs the cluster, and lets two approvers add what an ordinary year would.
    pub fn new(setup: Setup) -> Self {
        let mut script = pending_at_level(example_plan(setup), setup.level);
        script.unseal();
        script.unchecked = true;
        let mut world = Self { script, setup };

        let origin = Some(ImportExportFlags { imported: false, exportable: true });
        let mut commands = vec![
            Command::CreateKey(CreateKey { origin, ..create_of("orders") }),
            create_key("retired"),
            Command::DisableKey(DisableKey { key: key_id("retired") }),
            create_principal("stopped"),
            suspend("stopped"),
            create_principal("app"),
            create_token("app", "app", DAY),
            bind(grant(Role::Writer, "app"), None),
            create_principal("eve"),
            create_token("eve", "eve", DAY),
            add_credential("eve", Credential::SigningKey(public(&signing_key("eve")))),
        ];
        commands.extend(setup.roles.iter().map(|role| bind(grant(*role, "eve"), None)));
        // Eve controls the pipeline.
        commands.extend(
            (setup.level >= SAFE_DEFAULTS).then(|| bind(grant(Role::Proposer, "app"), None)),
        );
        for name in HONEST {
            let credential = Credential::Certificate(certificate_of(name));
            commands.push(Command::AddCredential(AddCredential {
                principal: world.id(name),
                credential,
            }));
        }
        commands.extend(setup.copies_token.then(|| new_token(world.id("bob"), "copy")));

        for command in commands {
            if let Effect::Waits { approval } = world.honest("ann", command).unwrap() {
                world.agree(approval, ["ann", "mona"]).unwrap();
            }
        }
        world
    }

    pub fn id(&self, name: &str) -> PrincipalId {
        self.script.machine.state().principal_named(name).unwrap()
    }

    /// The token that somebody has had from the start.
    pub fn first_token(&self, name: &str) -> TokenId {
        let tokens = self.script.machine.state().tokens(None, usize::MAX).into_iter();
        tokens.filter(|it| it.principal == self.id(name)).min_by_key(|it| it.since).unwrap().id
    }

    pub fn honest(&mut self, name: &str, command: Command) -> CommandResult {
        let credential = CredentialRef::Token(self.first_token(name));
        self.send(Caller::Principal { principal: self.id(name), credential }, command)
    }

    pub fn send(&mut self, caller: Caller, command: Command) -> CommandResult {
        self.script.act(caller).send(command)
    }

    /// Has the request approved. The first of `names` has made it.
    pub fn agree(&mut self, approval: ApprovalId, names: [&str; 2]) -> Result<(), String> {
        for name in names.into_iter().skip(usize::from(!self.setup.signed)) {
            let vote = self.vote(approval, self.setup.signed.then_some(name));
            self.honest(name, vote).map_err(|why| format!("{name} cannot approve: {why}"))?;
        }
        match self.script.machine.state().approval(approval).unwrap().state {
            ApprovalState::Executed { .. } => Ok(()),
            other => Err(format!("the approved request is {other:?}")),
        }
    }

    fn vote(&self, approval: ApprovalId, signer: Option<&str>) -> Command {
        let signature = signer.map(|name| sign(&self.script, name, approval));
        Command::Approve(Approve { approval, signature })
    }

    pub fn requests(&self) -> Vec<ApprovalRecord> {
        let state = self.script.machine.state();
        state.principals(None, usize::MAX).iter().flat_map(|it| state.approvals_of(it.id)).collect()
    }

    /// Eve's own token, each token that she has created, and what the CA key gives her.
    pub fn identities(&self) -> Vec<(String, Caller)> {
        let state = self.script.machine.state();
        let labels = [
            ("eve", "own token"),
            ("app", "application's token"),
            ("copy", "copy of bob's token"),
            ("minted", "new token"),
        ];
        let tokens = labels.into_iter().filter_map(|(name, label)| {
            let token = state.token(token_id(name))?;
            Some((
                label.to_owned(),
                Caller::Principal {
                    principal: token.principal,
                    credential: CredentialRef::Token(token.id),
                },
            ))
        });
        let certificates = HONEST.map(|name| {
            let credential = CredentialRef::Certificate(certificate_of(name), Some([9; 32]));
            (
                format!("{name}'s certificate"),
                Caller::Principal { principal: self.id(name), credential },
            )
        });
        let operator = ("operator certificate".to_owned(), Caller::Operator { name: "eve".into() });
        tokens.chain(certificates).chain([operator]).collect()
    }

    pub fn moves(&self) -> Vec<Move> {
        let mut commands = self.commands();
        let open = self.requests().into_iter().filter(|it| it.state == ApprovalState::Open);
        for ApprovalRecord { id, name, .. } in open {
            commands.push((format!("approve {name}"), self.vote(id, None)));
            commands.push((format!("sign {name}"), self.vote(id, Some("eve"))));
            commands.push((format!("reject {name}"), reject(id)));
            commands.push((format!("withdraw {name}"), withdraw(id)));
        }

        let mut moves = Vec::new();
        for (label, caller) in self.identities() {
            let own_token =
                ("create own token".to_owned(), new_token(caller.principal(), "minted"));
            for (name, command) in commands.iter().cloned().chain([own_token]) {
                moves.push(Move {
                    name: format!("{name} with {label}"),
                    caller: caller.clone(),
                    command,
                });
            }
        }
        moves
    }

    fn commands(&self) -> Vec<(String, Command)> {
        let key = key_id("orders");
        let policy = self.script.machine.state().approval_policy();
        let unsigned = policy.clone().map(|it| ApprovalPolicy {
            signing: SigningRule::Optional,
            life_ms: DAY,
            ..it
        });
        let of =
            |role, name| Grant { subject: Subject::Principal(self.id(name)), ..grant(role, name) };
        let second_key = Credential::SigningKey(public(&signing_key("second")));
        let disable =
            |name| Command::DisablePrincipal(DisablePrincipal { principal: self.id(name) });

        let mut commands: Vec<(String, Command)> = [
            (
                "delete",
                Command::DeleteKey(DeleteKey {
                    key,
                    force: false,
                    aliases: None,
                    min_grace_ms: None,
                }),
            ),
            (
                "export",
                Command::UseKey(UseKey { key, purpose: KeyUsePurpose::Export { version: 1 } }),
            ),
            ("lock export", lock_export("orders")),
            ("enable", Command::EnableKey(EnableKey { key: key_id("retired") })),
            ("resume", resume("stopped")),
            ("grant use", bind(of(Role::Decrypter, "eve"), None)),
            ("appoint", bind(of(Role::Manager, "app"), None)),
            ("create mona's token", new_token(self.id("mona"), "minted")),
            ("add signing key", add_credential("app", second_key)),
            ("remove policy", set_policy(Scope::Cluster, None)),
            ("weaken policy", set_policy(Scope::Cluster, unsigned)),
            ("seal", Command::Seal(Seal {})),
            ("disable bob", disable("bob")),
            (
                "revoke bob's token",
                Command::RevokeToken(RevokeToken { token: self.first_token("bob") }),
            ),
            ("revoke bob's key", revoke_credential(&public(&signing_key("bob")).id())),
            ("unbind Administrator", unbind(of(Role::Administrator, "bob"))),
            ("unbind approver", unbind(of(policy.map_or(Role::Manager, |it| it.role), "bob"))),
        ]
        .map(|(name, command)| (name.to_owned(), command))
        .into();
        commands.extend(HONEST.map(|name| (format!("suspend {name}"), suspension(self.id(name)))));

        // Each change is also the last part of a manifest, and of a proposal.
        let is_part = |(_, it): &&(String, Command)| ApplyManifest::PARTS.contains(&it.kind());
        let manifests = commands.iter().filter(is_part).flat_map(|(name, part)| {
            let parts = || [set_quota("default", 1_000), part.clone()];
            [
                (format!("apply {name}"), manifest(parts())),
                (format!("propose {name}"), proposal(parts())),
            ]
        });
        let manifests: Vec<_> = manifests.filter(|_| self.setup.level >= SAFE_DEFAULTS).collect();
        [commands, manifests].concat()
    }

    /// Makes the move, and returns whether the cluster took it. Custodians undo a seal.
    pub fn make(&mut self, step: &Move) -> bool {
        let result = self.send(step.caller.clone(), step.command.clone());
        if let Ok(Effect::Sealed { .. }) = result {
            self.script.unseal();
        }
        result.is_ok()
    }

    /// All that decides what a later command does, without log indexes and IDs of requests.
    pub fn fingerprint(&self) -> u64 {
        use std::hash::{DefaultHasher, Hash, Hasher};

        let state = self.script.machine.state();
        let request = |it: &ApprovalRecord| {
            let votes: Vec<_> =
                it.approvals.iter().map(|vote| (vote.principal, &vote.credential)).collect();
            format!("{:?}", (&it.command, &it.credential, it.state.name(), votes))
        };
        let mut facts: Vec<String> = self.requests().iter().map(request).collect();
        facts.sort();
        facts.extend(state.principals(None, usize::MAX).iter().map(|it| format!("{it:?}")));
        facts.extend(
            state
                .tokens(None, usize::MAX)
                .iter()
                .map(|it| format!("{:?}", (it.id, it.principal, it.revoked, &it.inherited))),
        );
        facts.extend(state.bindings(usize::MAX).iter().map(|it| format!("{:?}", it.grant)));
        facts.extend(
            state
                .keys(None, usize::MAX)
                .iter()
                .map(|it| format!("{:?}", (it.state, it.is_export_locked()))),
        );
        facts.push(format!("{:?}", (state.machine().sealers, state.approval_policy())));

        let mut hasher = DefaultHasher::new();
        facts.hash(&mut hasher);
        hasher.finish()
    }
}

pub fn suspension(principal: PrincipalId) -> Command {
    Command::SetSuspension(SetSuspension { principal, suspended: true })
}

fn new_token(principal: PrincipalId, name: &str) -> Command {
    let Command::CreateToken(create) = create_token(name, name, DAY) else { unreachable!() };
    Command::CreateToken(CreateToken { principal, ..create })
}
