//! Makes the change of a form, once the user has confirmed what the node says it will do.
//!
//! The first submission ends at the node's preview. The confirmation submits the same fields again, with the [`terms`] that it
//! has shown. The node makes a new preview, and goes ahead only if that has the same terms.

use crate::error::{ConsoleError, PageError};
use crate::request::ConsoleRequest;
use conclave_core::ports::preview::{Confirmation, Preview};
use conclave_formats::Reason;
use conclave_front::InProcessClient;
use conclave_proto::rpc::{Change, Rpc};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, OnceLock};

/// Returns a digest of what a user confirms. It leaves out the times and counts that can differ in each dry run.
pub(crate) fn terms(preview: &Preview) -> String {
    let is_time = |word: &&str| word.matches(':').count() == 2;
    let irreversible = preview.irreversible.iter().flat_map(|text| text.split(' '));
    let irreversible: Vec<_> = irreversible.filter(|word| !is_time(word)).collect();
    let effects = preview.effects.concat().replace(|it: char| it.is_ascii_digit(), "");

    let Preview { scope, consequences, wait, lockout, .. } = preview;
    let mut digest = DefaultHasher::new();
    (format!("{scope:?} {consequences:?}"), irreversible, effects).hash(&mut digest);
    (wait.is_some(), lockout.is_some()).hash(&mut digest);
    digest.finish().to_string()
}

/// Returns what the user must type, if the change cuts somebody off or cannot be undone.
pub(crate) fn name_to_type(preview: &Preview) -> Option<&str> {
    let is_grave = preview.irreversible.is_some()
        || preview.lockout.is_some()
        || preview.ended_key.is_some()
        || preview.seals;
    is_grave.then_some(&preview.target)
}

/// Makes a change if `goes_ahead` accepts its preview. The inner error is a preview that it has not accepted.
pub(crate) async fn attempt<R: Rpc<Request: Change>>(
    caller: &InProcessClient,
    request: R::Request,
    goes_ahead: impl Fn(&Preview) -> bool + Send + Sync + 'static,
) -> Result<Result<R::Answer, Preview>, ConsoleError> {
    let declined = Arc::new(OnceLock::new());
    let slot = declined.clone();
    let decide = move |preview| {
        let is_accepted = goes_ahead(&preview);
        if !is_accepted {
            slot.get_or_init(|| preview);
        }
        is_accepted
    };
    let caller = caller.with_options(|it| it.confirmation = Some(Confirmation(Arc::new(decide))));

    let result = caller.change::<R>(request).await;
    match declined.get() {
        Some(preview) => Ok(Err(Preview::clone(preview))),
        None => Ok(Ok(result?)),
    }
}

impl ConsoleRequest {
    /// Makes a change as the user, or fails with its preview if the form is not yet its confirmation.
    pub(crate) async fn change<R: Rpc<Request: Change>>(
        &self,
        request: R::Request,
    ) -> Result<R::Answer, ConsoleError> {
        self.change_as::<R>(self.caller.clone(), request).await
    }

    /// Like [`Self::change`], with a caller that has selected an instance.
    pub(crate) async fn change_as<R: Rpc<Request: Change>>(
        &self,
        mut caller: InProcessClient,
        request: R::Request,
    ) -> Result<R::Answer, ConsoleError> {
        let mut problem = None;
        if self.ticked("presents_credential") {
            match self.presented_caller().await? {
                Ok(presented) => caller = presented,
                Err(refused) => problem = Some(refused),
            }
        }

        let (confirmed, typed) = (self.form("confirmed").to_owned(), self.form("typed").to_owned());
        let goes_ahead = move |preview: &Preview| {
            !preview.needs_credential
                && terms(preview) == confirmed
                && name_to_type(preview).is_none_or(|name| name == typed)
        };
        let preview = match attempt::<R>(&self.with_reason(caller)?, request, goes_ahead).await? {
            Ok(answer) => return Ok(answer),
            Err(preview) => preview,
        };

        let problem = problem.or_else(|| match self.form("confirmed") {
            "" => None,
            confirmed if confirmed != terms(&preview) => Some(PageError::other_effect()),
            _ if preview.needs_credential => Some(PageError::only_session()),
            _ => name_to_type(&preview).map(PageError::wrong_name),
        });
        Err(ConsoleError::Unconfirmed(Box::new(preview), problem))
    }

    /// Makes a change whose own page is its confirmation, such as a vote.
    pub(crate) async fn change_at_once<R: Rpc<Request: Change>>(
        &self,
        request: R::Request,
    ) -> Result<R::Answer, ConsoleError> {
        Ok(self.with_reason(self.caller.clone())?.change::<R>(request).await?)
    }

    /// Returns a caller with the credential that the user presents again, because a session could have been stolen.
    async fn presented_caller(&self) -> Result<Result<InProcessClient, PageError>, ConsoleError> {
        let own = self.caller.caller().await?.principal_id;
        let caller = self.with_presented_credential();

        Ok(match caller.caller().await {
            Ok(presented) if presented.principal_id == own => Ok(caller),
            Ok(_) => Err(PageError::other_principal()),
            Err(error) if error.reason() == Some(Reason::Unauthenticated) => {
                Err(PageError { next: "Paste your token.".to_owned(), ..error.into() })
            }
            Err(error) => Err(error.into()),
        })
    }
}
