//! The commands for which an onboarding stands.

use super::onboarding::{NewHome, NewRole, Newcomer};
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{InstanceId, PrincipalId, RingId};
use crate::machine::command::{
    AddCredential, BindRole, Command, CreatePrincipal, CreateRing, CreateToken, Grant,
    OnboardPrincipal, Scope, SetGroupMember, SetHomeRing, Subject,
};
use uuid::Uuid;

impl Command {
    /// The commands for which an onboarding or a manifest stands, or else the command itself.
    pub fn access_parts(&self) -> Vec<Self> {
        match self {
            Self::OnboardPrincipal(onboarding) => onboarding.parts(),
            Self::OnboardTeam(team) => {
                team.people.iter().flat_map(OnboardPrincipal::parts).collect()
            }
            Self::ApplyManifest(manifest) => manifest.parts.clone(),
            other => vec![other.clone()],
        }
    }
}

impl OnboardPrincipal {
    /// The ID that the principal has or will get.
    pub fn principal_id(&self) -> PrincipalId {
        match self.principal {
            Newcomer::New { .. } => PrincipalId(self.derive_id("principal", 0)),
            Newcomer::Existing(id) => id,
        }
    }

    /// The home ring, with the ID that it has or will get.
    pub fn home_ring(&self) -> Option<(InstanceId, RingId)> {
        Some(match *self.home.as_ref()? {
            NewHome::New(instance, _) => (instance, RingId(self.derive_id("ring", 0))),
            NewHome::Existing(instance, ring) => (instance, ring),
        })
    }

    /// Whether the onboarding does more than create a principal.
    pub fn gives_access(&self) -> bool {
        self.parts().iter().any(|part| !matches!(part, Command::CreatePrincipal(_)))
    }

    /// The commands that the onboarding runs, in their order.
    pub fn parts(&self) -> Vec<Command> {
        let Self { seed: _, principal: newcomer, credentials, token, groups, home, roles, pin: _ } =
            self;
        let principal = self.principal_id();
        let mut parts = Vec::new();

        if let Newcomer::New { name, mail } = newcomer.clone() {
            let create = CreatePrincipal { id: principal, name, certificate: None, mail };
            parts.push(Command::CreatePrincipal(create));
        }

        parts.extend(credentials.iter().map(|credential| {
            Command::AddCredential(AddCredential { principal, credential: credential.clone() })
        }));
        parts.extend(token.map(|token| {
            Command::CreateToken(CreateToken {
                token: token.id(),
                principal,
                hash: token.hash,
                ttl_ms: token.ttl_ms,
                bound_certificate: None,
                access_key: None,
                max_ttl_ms: None,
                until_ms: token.until_ms,
            })
        }));

        if let Some((instance, ring)) = self.home_ring() {
            if let Some(NewHome::New(_, name)) = home.clone() {
                parts.push(Command::CreateRing(CreateRing { id: ring, instance, name }));
            }
            let set = SetHomeRing { principal, instance, ring, is_home: true };
            parts.push(Command::SetHomeRing(set));
        }

        parts.extend(groups.iter().cloned().map(|group| {
            Command::SetGroupMember(SetGroupMember { group, principal, member: true })
        }));
        parts.extend(roles.iter().zip(0..).filter_map(|(role, number)| self.bind(role, number)));
        parts
    }

    /// Returns `None` for a role on a home ring that the onboarding lacks.
    fn bind(&self, new: &NewRole, number: u64) -> Option<Command> {
        let home = self.home_ring().map(|(instance, ring)| Scope::Ring(instance, ring));
        let subject = Subject::Principal(self.principal_id());

        Some(Command::BindRole(BindRole {
            grant: Grant { role: new.role, subject, scope: new.scope.or(home)?, source: None },
            id: self.derive_id("binding", number),
            until_ms: None,
            restriction: new.restriction.clone(),
        }))
    }

    fn derive_id(&self, kind: &str, number: u64) -> Uuid {
        let mut form = CanonicalHasher::new("conclave onboarding v1");
        form.bytes(self.seed.as_bytes()).text(kind).number(number).id()
    }
}
