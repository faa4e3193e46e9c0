//! The confirmation of changes that cannot be undone or lock somebody out.

use std::pin::Pin;
use std::sync::Arc;

use conclave_formats::metadata::{IRREVERSIBLE, LOCKOUT};

use crate::client::Client;
use crate::error::Error;

/// Decides whether a change goes ahead despite its consequences.
pub(crate) type Confirmer =
    dyn Fn(Consequences) -> Pin<Box<dyn Future<Output = bool> + Send>> + Send + Sync;

/// Why a node has held a change back, in whole sentences for people.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Consequences {
    /// What cannot be undone after the change.
    pub irreversible: Option<String>,
    /// Who loses access through the change.
    pub lockout: Option<String>,
}

impl Error {
    /// Returns the consequences of a change that was not confirmed; see [`Client::confirming_first`].
    pub fn consequences(&self) -> Option<Consequences> {
        let irreversible = self.metadata.get(IRREVERSIBLE).cloned();
        let lockout = self.metadata.get(LOCKOUT).cloned();

        (irreversible.is_some() || lockout.is_some())
            .then_some(Consequences { irreversible, lockout })
    }
}

impl Client {
    /// Returns a client that calls `confirm` before a change that cannot be undone or locks somebody out. If the result is
    /// `false`, the change fails with `POLICY_INVALID`. Otherwise it is sent again, with a new timeout.
    ///
    /// Nodes of release 0.2.0 make every change at once. The client shares the connections of this one.
    #[must_use]
    pub fn confirming_first<F>(
        &self,
        confirm: impl Fn(Consequences) -> F + Send + Sync + 'static,
    ) -> Client
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let confirmer: Arc<Confirmer> =
            Arc::new(move |consequences| Box::pin(confirm(consequences)));
        Client { confirmer: Some(confirmer), ..self.clone() }
    }
}
