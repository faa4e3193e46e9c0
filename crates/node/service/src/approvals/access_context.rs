//! Tells approvers whom a request affects: what a principal can do, who is in a group, and who can use a key.
//!
//! These facts come from the current state, so they are not part of the signed command.

use super::local_encryption;
use crate::access::render::{key_scope_name, name_of, scope_text};
use crate::request::read_point::ViewAndTime;
use conclave_core::access::Resource;
use conclave_core::access::credentials::Credential;
use conclave_core::access::document::AccessDocument;
use conclave_core::access::model::{BindingRecord, PrincipalRecord};
use conclave_core::access::roles::Action;
use conclave_core::approvals::description::quoted;
use conclave_core::approvals::policy::ApprovalPolicy;
use conclave_core::approvals::{ApprovalRecord, ApprovalState, dual_control};
use conclave_core::ids::{KeyId, PrincipalId};
use conclave_core::keys::result_form::VersionPart;
use conclave_core::machine::command::{ChangeSites, Command, KeyUsePurpose, Scope, Subject};
use conclave_core::ports::replica::Replica;
use conclave_core::state::State;
use conclave_formats::values::counted;
use std::collections::BTreeSet;

/// The number of items that a sentence names. It counts the others.
const NAMED_ITEMS: usize = 20;

/// Returns the sentences for an open request. Does not check access.
pub(crate) fn of(state: &State<'_>, point: &ViewAndTime, record: &ApprovalRecord) -> Vec<String> {
    if record.state_at(state, point.now.approvals_ms()) != ApprovalState::Open {
        return Vec::new();
    }

    let mut context = AccessContext { state, point, scope: record.scope, sentences: Vec::new() };
    context.add_command(&record.command());

    if record.is_for_own_role() {
        context.sentences.push("The requester asks for this role for themselves.".to_owned());
    }

    if let Some(actions) = &record.unmade {
        let heading = "Each change of a proposal runs with the rights of an approver. Actions that no approver has supplied yet";
        context.add(heading.to_owned(), actions.iter().map(ToString::to_string).collect());
    }

    let needs = record.needs(state);
    let groups: BTreeSet<_> =
        needs.iter().flat_map(|need| need.policy.groups()).map(|it| quoted(it)).collect();
    if !groups.is_empty() {
        context.add("Groups that each supply an approver".to_owned(), groups.into_iter().collect());
    }
    context.sentences
}

/// Returns the addresses of the members that a command names only by number. Raft knows them, and the state does not.
pub fn node_addresses(command: &Command, replica: &dyn Replica) -> Vec<String> {
    let members = replica.members();
    let named = members.iter().filter(|member| match command {
        Command::ChangeSites(ChangeSites::Site(node, _)) => member.node_id == *node,
        Command::AddMember(add) => add.replaces.iter().flatten().any(|id| *id == member.member),
        _ => false,
    });

    named
        .map(|member| {
            format!("Node {} currently has the address {}.", member.node_id, quoted(&member.api))
        })
        .collect()
}

/// Says which shares have a principal's name, and so outlast its disabling.
fn shares_kept_by(state: &State<'_>, principal: PrincipalId) -> Option<String> {
    let (name, seal) = (state.principal(principal)?.name, state.seal()?);
    let own = seal.holders().names.iter().filter(|(_, holder)| holder.eq_ignore_ascii_case(&name));
    let indexes = own.map(|(index, _)| index.to_string()).collect::<Vec<_>>().join(",");

    (!indexes.is_empty()).then(|| {
        format!("{name} is the custodian of share {indexes}, which stays valid until a rekey with --exclude {indexes}; see: conclave manual ceremonies/rekey")
    })
}

struct AccessContext<'a> {
    state: &'a State<'a>,
    point: &'a ViewAndTime,
    /// The target of the request.
    scope: Scope,
    sentences: Vec<String>,
}

impl AccessContext<'_> {
    fn add_command(&mut self, command: &Command) {
        match command {
            Command::CreateToken(create) => self.add_roles(Some(create.principal)),
            Command::AddCredential(add) => self.add_roles(Some(add.principal)),
            Command::DisablePrincipal(disable) => {
                self.add_roles(Some(disable.principal));
                self.sentences.extend(shares_kept_by(self.state, disable.principal));
            }
            Command::SetSuspension(set) => {
                self.add_roles(Some(set.principal));
                self.add_credentials(set.principal);
            }
            Command::RevokeToken(revoke) => {
                self.add_roles(self.state.token(revoke.token).map(|token| token.principal));
            }
            Command::RevokeCredential(revoke) => {
                self.add_roles(self.state.owner_of(&revoke.credential))
            }
            Command::BindRole(bind) => self.add_subject(&bind.grant.subject),
            Command::UnbindRole(unbind) => self.add_subject(&unbind.grant.subject),
            Command::SetGroupMember(set) => {
                let roles = self.roles_of(&Subject::Group(set.group.clone()));
                self.add(format!("Roles of the group {}", quoted(&set.group)), roles);
                self.add_credentials(set.principal);
            }
            Command::SetHomeRing(set) => {
                self.add_users(Scope::Ring(set.instance, set.ring));
            }
            Command::SetRingDefaults(set) => self.add_users(Scope::Ring(set.instance, set.ring)),
            Command::OnboardPrincipal(_) | Command::OnboardTeam(_) => {
                for part in command.access_parts() {
                    self.add_command(&part);
                }
            }
            // The review shows the roles that a manifest grants, but not those that a new credential or member gets.
            Command::ApplyManifest(manifest) => {
                let inherits = |part: &&Command| match part {
                    Command::AddCredential(add) => self.state.principal(add.principal).is_some(),
                    Command::SetGroupMember(set) => set.member,
                    part => matches!(part, Command::AddIssuer(_)),
                };
                for part in manifest.parts.iter().filter(inherits).collect::<Vec<_>>() {
                    self.add_command(part);
                }
            }
            Command::ConfigureKey(configure) => {
                for part in configure.parts() {
                    self.add_command(&part);
                }
            }
            Command::AddIssuer(add) => self.add_issuer(&add.issuer.name),
            Command::RemoveIssuer(remove) => self.add_issuer(&remove.name),
            Command::PutAccessDocument(put) => {
                for principal in grantees(&put.document) {
                    self.add_credentials(principal);
                }
            }
            Command::RemoveAccessDocument(remove) => {
                let key = self.state.key(remove.key);
                let stored = key.and_then(|key| self.state.access_document(&key, remove.document));
                let principals = stored.iter().flat_map(|stored| grantees(&stored.document));
                let names = principals.map(|id| name_of(self.state, id)).collect();
                self.add(format!("Principals with access through {}", remove.document), names);
            }
            Command::UpdateKey(update) => {
                if let Some((key, ring)) = self.state.key(update.key).zip(update.ring) {
                    self.add_users(Scope::Ring(key.instance, ring));
                }
            }
            Command::Seal(_) if dual_control::is_on(self.state) => self.sentences.push(
                "The cluster is not sealed yet, because the requester cannot seal it alone within ten minutes of the unseal. \
                 Another Administrator can."
                    .to_owned(),
            ),
            Command::ReplaceKey(replace) => self.add_users(Scope::Key(replace.key)),
            Command::UseKey(key_use) => match key_use.purpose {
                KeyUsePurpose::ReEncrypt { to, .. } => self.add_destination(to.key),
                KeyUsePurpose::Versions {
                    part: VersionPart::Wrapped { destination, .. }, ..
                } => {
                    self.add_destination(destination);
                }
                _ => {}
            },
            Command::SetApprovalPolicy(set) => {
                let policy = set.policy.as_ref();
                if let Some(new) = policy {
                    self.add_weakening(set.scope, new);
                }

                let warning =
                    policy.and_then(|new| local_encryption::warning(self.state, set.scope, new));
                self.sentences.extend(warning.map(|text| format!("Note that {text}.")));
            }
            _ => {}
        }
    }

    /// Says in which ways a new policy asks for less than the current one.
    fn add_weakening(&mut self, scope: Scope, new: &ApprovalPolicy) {
        let current = match scope {
            Scope::Cluster => self.state.approval_policy(),
            Scope::Instance(id) => self.state.instance(id).and_then(|instance| instance.approvals),
            Scope::Ring(..) | Scope::Key(_) => None,
        };
        let Some(current) = current else { return };

        let signing_loss = if new.signing.allows_passkeys() {
            "it allows passkeys"
        } else if new.signing.is_required() {
            "it requires no security keys"
        } else {
            "it requires no signatures"
        };
        let losses = [
            (current.signing > new.signing, signing_loss),
            (current.quorum > new.quorum, "it needs fewer approvers"),
            (!current.groups().all(|group| new.requires_group(group)), "it needs fewer groups"),
            (!new.covers_all_of(&current), "it covers fewer commands"),
        ];
        let losses: Vec<_> = losses
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| text.to_owned())
            .collect();
        if !losses.is_empty() {
            self.add("The new policy is weaker than the current one".to_owned(), losses);
        }
    }

    /// Says what a principal can do, and so what any of its credentials can.
    fn add_roles(&mut self, principal: Option<PrincipalId>) {
        let Some(principal) = principal.and_then(|id| self.state.principal(id)) else { return };

        let mut roles = self.roles_of(&Subject::Principal(principal.id));
        for group in &principal.groups {
            let of_group = self.roles_of(&Subject::Group(group.clone())).into_iter();
            roles
                .extend(of_group.map(|role| format!("{role} through the group {}", quoted(group))));
        }

        self.add(format!("Roles of {}", principal.name), roles);
    }

    /// Says who can act as the subject of a binding.
    fn add_subject(&mut self, subject: &Subject) {
        let group = match subject {
            Subject::Principal(id) => return self.add_credentials(*id),
            Subject::Group(group) => group,
        };

        let mut members = enabled_names(self.point.view.group_members(group));
        if let Some((issuer, _)) = group.split_once(':') {
            members
                .insert(0, format!("any principal whose JWT from {} asserts it", quoted(issuer)));
        }
        self.add(format!("Members of the group {}", quoted(group)), members);
    }

    fn add_credentials(&mut self, id: PrincipalId) {
        let Some(principal) = self.state.principal(id) else { return };
        let now_ms = self.point.now.rights_ms();
        let valid =
            self.point.view.tokens_of(id).filter(|token| {
                !token.revoked && token.expires_at_ms.is_none_or(|end| now_ms < end)
            });
        let (access_keys, tokens): (Vec<_>, Vec<_>) =
            valid.partition(|token| token.access_key.is_some());
        let sessions = tokens.iter().filter(|token| token.session.is_some()).count();
        let logins =
            principal.credentials().filter(|found| !matches!(found, Credential::SigningKey(_)));

        let mut counts = vec![
            (tokens.len() - sessions, "token"),
            (sessions, "session"),
            (access_keys.len(), "access key"),
        ];
        let mut named = Vec::new();
        match self.scope {
            scope if scope == Scope::Cluster || principal.instance.is_some() => {
                named.extend(logins.map(|login| quoted(&login.id())))
            }
            // A tenant can name any principal in a request, and must not learn its identities that way.
            _ => counts.push((logins.count(), "other credential")),
        }

        counts.retain(|(count, _)| *count > 0);
        let items = counts.into_iter().map(|(count, noun)| counted(count as u64, noun));
        self.add(format!("Credentials of {}", principal.name), items.chain(named).collect());
    }

    fn add_issuer(&mut self, name: &str) {
        let users =
            enabled_names(self.point.view.principals().filter(|principal| {
                principal.credentials().any(|found| found.issuer() == Some(name))
            }));
        self.add(format!("Principals that log in through {name}"), users);
    }

    /// Says who could open what is encrypted or wrapped for a key.
    fn add_destination(&mut self, id: KeyId) {
        let Some(key) = self.state.key(id) else { return };
        if self.state.instance_containing(self.scope) != Some(key.instance) {
            return self
                .sentences
                .push("The destination key belongs to another instance.".to_owned());
        }

        let origin = key.origin();
        let exposure = match (origin.imported, origin.exportable) {
            (true, _) => {
                "imported the destination key, so its material exists outside this cluster"
            }
            (false, true) => "generated the destination key in this cluster, and it is exportable",
            (false, false) => {
                "generated the destination key in this cluster, and it is not exportable at present"
            }
        };
        let creator = name_of(self.state, key.created_by);
        self.sentences.push(format!("The principal {creator} {exposure}."));

        self.add_users(Scope::Key(id));
    }

    /// Says whose roles permit a key use in a scope.
    fn add_users(&mut self, scope: Scope) {
        if self.state.instance_containing(scope).is_none() {
            return;
        }

        let on = Resource::of_scope(self.state, scope);
        let uses_keys = |binding: &BindingRecord| {
            Action::ALL
                .into_iter()
                .any(|action| action.is_use() && binding.rights().permits(action))
        };
        let bindings = self
            .point
            .view
            .bindings_near(on.instance())
            .filter(|it| self.is_current(it) && on.is_in(it.grant.scope) && uses_keys(it));
        let holders = bindings.map(|binding| match &binding.grant.subject {
            Subject::Principal(id) => format!("{} as {}", name_of(self.state, *id), role(binding)),
            Subject::Group(group) => format!("the group {} as {}", quoted(group), role(binding)),
        });
        let holders: BTreeSet<String> = holders.collect();

        self.add(format!("Users of {}", self.scope_name(scope)), holders.into_iter().collect());
    }

    /// The roles of a subject, those with the widest scope first.
    fn roles_of(&self, subject: &Subject) -> Vec<String> {
        let mut bindings: Vec<_> =
            self.point.view.bindings_of(subject).iter().filter(|it| self.is_current(it)).collect();
        bindings.sort_by_key(|binding| binding.grant.scope);

        let text = |binding: &BindingRecord| {
            format!("{} in {}", role(binding), self.scope_name(binding.grant.scope))
        };
        bindings.into_iter().map(text).collect()
    }

    fn is_current(&self, binding: &BindingRecord) -> bool {
        binding.is_current(self.point.now.rights_ms())
    }

    fn scope_name(&self, scope: Scope) -> String {
        let view = &self.point.view;
        key_scope_name(self.state, view, scope)
            .unwrap_or_else(|| scope_text(self.state, view, scope))
    }

    fn add(&mut self, heading: String, items: Vec<String>) {
        let listed = match items.len() {
            0 => "none".to_owned(),
            1..=NAMED_ITEMS => items.join(", "),
            count => {
                format!("{}, and {} more", items[..NAMED_ITEMS].join(", "), count - NAMED_ITEMS)
            }
        };

        let sentence = format!("{heading}: {listed}.");
        if !self.sentences.contains(&sentence) {
            self.sentences.push(sentence);
        }
    }
}

/// The names of the enabled ones among `principals`, in order.
fn enabled_names<'a>(principals: impl Iterator<Item = &'a PrincipalRecord>) -> Vec<String> {
    let mut names: Vec<_> =
        principals.filter(|it| !it.disabled).map(|it| it.name.clone()).collect();
    names.sort();
    names
}

fn role(binding: &BindingRecord) -> String {
    let narrowed = if binding.restriction.is_some() { " (narrowed)" } else { "" };
    format!("{}{narrowed}", binding.grant.role)
}

fn grantees(document: &AccessDocument) -> BTreeSet<PrincipalId> {
    document.allowances.iter().map(|allowance| allowance.principal).collect()
}
