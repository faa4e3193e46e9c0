//! Completes a key pair. A command can carry only one wrapped secret, so the private half is created first, without its names.
//! The command that creates the public half then names and links it. An interrupted attempt therefore cannot block its retry.

use super::replacement::{LinkedObject, linkable_key, set_link};
use super::{PairCompletion, names};
use crate::keys::lifecycle::KeyAction;
use crate::keys::{self, model::KeyRecord};
use crate::machine::command::ObjectChange;
use crate::machine::outcome::KeyKindProblem;
use crate::machine::prelude::*;

/// The `format` of the link from a private key to its public key.
pub const TO_PUBLIC_KEY: u32 = 0x102;

impl PairCompletion {
    /// Checks the change of the private half, and returns it.
    pub(crate) fn prepare(
        &self,
        step: &mut ApplyContext,
        who: &Authenticated,
        public: &KeyRecord,
    ) -> Result<LinkedObject, Refusal> {
        let before = linkable_key(step, who, self.private, public)?;
        keys::decide(&before, KeyAction::Update, step.now_ms)?;

        let mut after = before.clone();
        let (Some(private), Some(new)) = (&mut after.object, &public.object) else {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::NoObject });
        };
        for name in &self.names {
            ObjectChange::AddAttribute(name.clone()).apply_to(private, step.now_ms)?;
        }
        let link = set_link(private, TO_PUBLIC_KEY, public.id.to_string())?;
        private.status.attribute_changes = private.status.attribute_changes.saturating_add(1);

        // Neither change is stored yet, so the index cannot show a conflict between the two.
        let conflicts = |name: &str| {
            new.names().any(|other| other == name)
                && !names::may_share(name, &private.attributes, &new.attributes)
        };
        if private.names().any(conflicts) {
            return Err(Refusal::NameTaken { holder: before.id });
        }
        names::check(step, Some(&before), &after)?;

        Ok(LinkedObject { before, after, change: ObjectChange::AddAttribute(link) })
    }

    pub(crate) fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                private: record.fact("private_half", private),
                names: record.erasable("names", !names.is_empty())
            } = self
        );
    }
}
