//! Writes annotations as part of a command.

use super::{Annotation, AnnotationValues, Annotations};
use crate::keys::metadata::MetadataLimits;
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Refusal;

/// Annotations are checked as labels are, with the same limits at every feature level.
const LIMITS: MetadataLimits =
    MetadataLimits { labels: limits::ANNOTATIONS, ..MetadataLimits::EARLIER };

/// Returns `present` with `values` written by the caller, or `None` if that is empty.
pub(crate) fn write(
    step: &ApplyContext,
    present: Option<&Annotations>,
    values: &AnnotationValues,
) -> Result<Option<Annotations>, Refusal> {
    let (mut all, now) = (present.cloned().unwrap_or_default(), (step.now_ms, step.principal));
    for (name, value) in values {
        let (created_at_ms, created_by) =
            all.get(name).map_or(now, |it| (it.created_at_ms, it.created_by));
        let (value, (updated_at_ms, updated_by)) = (value.clone(), now);
        all.insert(
            name.clone(),
            Annotation { value, created_at_ms, created_by, updated_at_ms, updated_by },
        );
    }
    LIMITS.check_texts(
        None,
        "",
        &all.iter().map(|(name, it)| (name.clone(), it.value.clone())).collect(),
    )?;
    Ok(Some(all).filter(|all| !all.is_empty()))
}
