//! Annotations: short texts that a client stores on a key or an instance, each with who wrote it and when. The state
//! machine does not interpret them. The Key Protect API uses them to remember which policies were set.

use crate::ids::PrincipalId;
use crate::keys::check_texts;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Refusal;
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;

/// The annotations of an object, by name.
pub type Annotations = BTreeMap<String, Annotation>;

/// The values to write, by name. An annotation cannot be removed.
pub type AnnotationValues = BTreeMap<String, String>;

/// The value of an annotation, and its first and latest write. Times are in cluster time.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Annotation {
    /// The text.
    #[n(0)]
    pub value: String,
    /// When the annotation was first written.
    #[n(1)]
    pub created_at_ms: u64,
    /// Who first wrote it.
    #[n(2)]
    pub created_by: PrincipalId,
    /// When it was last written.
    #[n(3)]
    pub updated_at_ms: u64,
    /// Who last wrote it.
    #[n(4)]
    pub updated_by: PrincipalId,
}

/// Returns `present` with `values` written by the caller, or `None` if that is empty. The limits are those of labels.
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
    check_texts(
        None,
        "",
        &all.iter().map(|(name, it)| (name.clone(), it.value.clone())).collect(),
    )?;
    Ok(Some(all).filter(|all| !all.is_empty()))
}
