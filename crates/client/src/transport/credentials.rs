//! The client's TLS configuration and token, which are read again from their files when they stop working.

use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};

use conclave_formats::text::is_stream;
use http::HeaderValue;

use super::tls::{self, ClientIdentity, ClientKey, TlsSettings};
use super::token;
use crate::error::Error;

/// The files that a client authenticates with.
#[derive(Clone)]
pub(crate) struct CredentialFiles {
    pub(crate) ca: PathBuf,
    /// The client certificate and its key.
    pub(crate) identity: Option<(PathBuf, ClientKey)>,
    pub(crate) token: Option<PathBuf>,
}

/// The content of [`CredentialFiles`] at one time.
pub(crate) struct Credentials {
    pub(crate) tls: TlsSettings,
    pub(crate) bearer: Option<HeaderValue>,
}

/// The credentials in use, and the files that they came from.
pub(crate) struct CredentialStore {
    files: CredentialFiles,
    current: RwLock<Arc<Credentials>>,
}

impl CredentialStore {
    pub(crate) fn open(files: CredentialFiles) -> Result<Self, Error> {
        let tls = files.tls()?;
        let bearer = files.token.as_deref().map(token::bearer_from_file).transpose()?;
        Ok(Self { files, current: RwLock::new(Arc::new(Credentials { tls, bearer })) })
    }

    /// Returns a store that starts with the same credentials, and renews them by itself.
    pub(crate) fn detached(&self) -> Self {
        Self { files: self.files.clone(), current: RwLock::new(self.current()) }
    }

    pub(crate) fn current(&self) -> Arc<Credentials> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn is_current(&self, credentials: &Arc<Credentials>) -> bool {
        Arc::ptr_eq(&self.current.read().unwrap_or_else(PoisonError::into_inner), credentials)
    }

    /// Reads the files again after an attempt with `failed`. Returns whether other credentials are now in use.
    pub(crate) fn renew(&self, failed: &Arc<Credentials>) -> bool {
        if Arc::ptr_eq(&self.current(), failed) {
            // The caller reports the attempt's own error.
            self.reload().ok();
        }
        !Arc::ptr_eq(&self.current(), failed)
    }

    /// See [`crate::Client::reload_credentials`].
    pub(crate) fn reload(&self) -> Result<bool, Error> {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        let token = self.files.token.as_deref().filter(|path| !is_stream(path));
        let bearer = token.map(token::bearer_from_file).transpose();
        let tls = self.files.can_reread_tls().then(|| self.files.tls()).transpose();
        let mut is_changed = false;
        if let Ok(Some(bearer)) = &bearer
            && Some(bearer) != current.bearer.as_ref()
        {
            *current =
                Arc::new(Credentials { tls: current.tls.clone(), bearer: Some(bearer.clone()) });
            is_changed = true;
        }
        // A new configuration replaces every connection, so equal certificates keep the old one.
        if let Ok(Some(tls)) = &tls
            && (tls.ca != current.tls.ca || tls.chain != current.tls.chain)
        {
            *current = Arc::new(Credentials { tls: tls.clone(), bearer: current.bearer.clone() });
            is_changed = true;
        }
        bearer.and(tls).map(|_| is_changed)
    }
}

impl CredentialFiles {
    fn tls(&self) -> Result<TlsSettings, Error> {
        let identity = self.identity.as_ref().map(|(cert, key)| ClientIdentity { cert, key });
        tls::client_config(&self.ca, identity)
    }

    fn can_reread_tls(&self) -> bool {
        let identity = self.identity.iter().flat_map(|(cert, key)| match key {
            ClientKey::File(key) => vec![cert, key],
            ClientKey::Der(_) => vec![cert],
        });
        !identity.chain([&self.ca]).any(|path| is_stream(path))
    }
}
