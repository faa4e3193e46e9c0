//! Reports what exists although the manifest leaves it out.

use super::{Described, Planner};
use crate::manifests::export;
use conclave_core::instances::model::DEFAULT;
use conclave_core::machine::command::{Command, Scope};

impl Planner<'_> {
    /// A request stays open when its manifest is reverted.
    pub(super) fn note_other_requests(&mut self, digest: [u8; 32]) {
        let (state, now_ms) = (self.before, self.reach.point.now.approvals_ms());
        for request in state.approvals_of(self.reach.who.caller().principal()) {
            if request.manifest().is_some()
                && matches!(request.command(), Command::ApplyManifest(other) if other.digest != digest)
                && !request.state_at(state, now_ms).is_over()
            {
                self.notes.push(format!("your request {} for another manifest still waits; withdraw it if it is outdated", request.id));
            }
        }
    }

    pub(super) fn note_omitted(&mut self) {
        let state = self.before;
        let instances = self.reach.instances(state);

        let mut existing = Vec::new();
        for instance in &instances {
            let scope = Scope::Instance(instance.id);
            // These exist without having been created.
            existing.extend((instance.name != DEFAULT).then_some(Described::Place(scope)));
            let rings = state.rings(instance.id).into_iter().filter(|it| it.name != DEFAULT);
            existing.extend(rings.map(|it| Described::Place(Scope::Ring(instance.id, it.id))));
            existing.extend(instance.approvals.as_ref().map(|_| Described::Policy(scope)));

            if self.reach.read_keys(instance.id).is_ok() {
                existing.extend(
                    export::keys(state, instance.id)
                        .map(|key| Described::Place(Scope::Key(key.id))),
                );
            }
        }
        existing.extend(
            export::principals(state, self.reach)
                .into_iter()
                .map(|it| Described::Named("principal", it.name)),
        );
        let of_teams =
            self.reach.subscriptions(state).into_iter().filter(|it| it.instance.is_some());
        existing.extend(
            of_teams
                .map(|it| Described::Named("subscription", export::subscription(state, &it).name)),
        );
        let kept = export::bindings(state, self.reach).map(|it| it.grant);
        let kept = kept.filter(|it| self.state().binding(it).is_some());
        existing.extend(kept.map(Described::Binding));
        if self.reach.covers(state, None) {
            existing
                .extend(state.issuers().into_iter().map(|it| Described::Named("issuer", it.name)));
            existing.extend(state.approval_policy().map(|_| Described::Policy(Scope::Cluster)));
        }

        let name = |described: &Described| match described {
            Described::Place(scope) => export::scope_name(state, *scope),
            Described::Policy(scope) => {
                Some(format!("the approval policy of {}", export::scope_name(state, *scope)?))
            }
            Described::Named(kind, name) => Some(format!("the {kind} {name}")),
            Described::Binding(grant) => export::binding_name(state, grant),
        };
        let omitted = existing.iter().filter(|it| !self.described.contains(it)).filter_map(name);
        let notes: Vec<_> = omitted
            .take(super::NOTES)
            .map(|name| format!("{name} is not in the manifest, and stays"))
            .collect();
        self.notes.extend(notes);
    }
}
