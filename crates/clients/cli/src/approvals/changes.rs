//! The changes of an approval request for a manifest.

use super::bundle;
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output;
use crate::manifest::{self, ManifestFiles};
use conclave_client::{Error, Reason, v1};
use conclave_verify::approvals::command::{describe_parts, signed_manifest};
use std::path::Path;

/// Lists the changes as the signed statement has them. The node supplies only their order, its warnings and the names of IDs.
pub(super) fn text(approval: &v1::Approval) -> Result<String, Error> {
    let Some(signed) = bundle::statement(approval).as_ref().and_then(signed_manifest) else {
        return Ok(String::new());
    };

    let mut described: Vec<_> =
        describe_parts(&signed, &approval.names).into_iter().map(Some).collect();
    let checked = approval.changes.iter().map(|change| {
        let description = described.get_mut(change.position as usize)?.take()?;
        Some(v1::ManifestChange { description, ..change.clone() })
    });
    match checked.collect::<Option<Vec<_>>>() {
        Some(changes) if changes.len() == signed.parts.len() => {
            Ok(manifest::changes_text(&changes))
        }
        _ => {
            let text =
                format!("the node listed other changes than those of request {}", approval.id);
            Err(Error::new(Reason::ApprovalDenied, text, "do not trust this node"))
        }
    }
}

/// Fails unless the request was made from the manifest at `path`.
pub(super) fn check_manifest(
    approval: &v1::Approval,
    path: &Path,
    globals: &GlobalArgs,
) -> Result<(), CliError> {
    let own = ManifestFiles::read(path, globals)?.digest();
    let signed = bundle::statement(approval).as_ref().and_then(signed_manifest);
    if signed.is_some_and(|it| it.digest == own) {
        output::note(&format!("The request is for the manifest {}.", path.display()));
        return Ok(());
    }

    let text = format!("request {} is not for the manifest {}", approval.id, path.display());
    Err(Error::new(
        Reason::ApprovalDenied,
        text,
        "check out the requester's version, or reject the request",
    )
    .into())
}
