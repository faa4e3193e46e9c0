//! What the audit record of a command says about it.

use super::command::Command;
use super::context::ApplyContext;
use crate::audit::attributes::AuditFacts;
use crate::{audit, feature_levels};

pub(crate) fn audits_credentials(step: &ApplyContext) -> bool {
    step.machine.feature_level() >= feature_levels::CREDENTIALS_AUDITED
}

/// Returns the facts that a command declares, and takes those about its result from the context.
pub(crate) fn facts(step: &mut ApplyContext, command: &Command, is_refused: bool) -> AuditFacts {
    let results = std::mem::take(&mut step.result_facts);
    let mut facts = command.add_facts(results, step.machine.feature_level(), is_refused);
    audit::placement::add(step, command.rules().target(&step.read()), &mut facts);
    facts
}
