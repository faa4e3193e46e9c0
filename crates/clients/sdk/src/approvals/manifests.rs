//! Calls that export, compare and apply manifests.

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;
use crate::forward::forward_calls;

/// Calls of `conclave.v1.Manifests`.
impl Client {
    forward_calls! {
        /// Makes all changes of a manifest, or none.
        ///
        /// # Errors
        /// `APPROVAL_REQUIRED`, the error of any change, or a [common error](crate#common-errors).
        fn apply_manifest(ApplyManifestRequest) -> ApplyManifestAnswer = change(ApplyManifest);
    }

    /// Describes an instance, or the whole cluster if `instance` is empty.
    ///
    /// # Errors
    /// `NOT_FOUND`, or a [common error](crate#common-errors).
    pub async fn export_manifest(&self, instance: &str) -> Result<v1::ExportManifestAnswer, Error> {
        self.call::<rpc::ExportManifest>(v1::ExportManifestRequest {
            instance: instance.to_owned(),
        })
        .await
    }

    /// Returns what applying `manifest` would change.
    ///
    /// # Errors
    /// The error that a change would get, or a [common error](crate#common-errors).
    pub async fn diff_manifest(
        &self,
        manifest: v1::Manifest,
    ) -> Result<v1::DiffManifestAnswer, Error> {
        self.call::<rpc::DiffManifest>(v1::DiffManifestRequest { manifest: Some(manifest) }).await
    }
}
