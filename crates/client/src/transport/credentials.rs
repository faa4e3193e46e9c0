//! The client's TLS configuration and token, which are read again from their files when a node refuses them.

use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};

use conclave_formats::text::is_stream;
use http::HeaderValue;
use rustls::ClientConfig;

use super::tls::{self, ClientIdentity};
use super::token;
use crate::error::Error;

/// The files that a client authenticates with.
pub(crate) struct CredentialFiles {
    pub(crate) ca: PathBuf,
    /// The client certificate and its key.
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
    pub(crate) token: Option<PathBuf>,
}

/// The content of [`CredentialFiles`] at one time.
pub(crate) struct Credentials {
    pub(crate) tls: Arc<ClientConfig>,
    pub(crate) bearer: Option<HeaderValue>,
    /// The client certificate chain, to tell whether it has changed.
    chain: Vec<Vec<u8>>,
}

/// The credentials in use, and the files that they came from.
pub(crate) struct CredentialStore {
    files: CredentialFiles,
    current: RwLock<Arc<Credentials>>,
}

impl CredentialStore {
    pub(crate) fn open(files: CredentialFiles) -> Result<Self, Error> {
        let (tls, chain) = files.tls()?;
        let bearer = files.token.as_deref().map(token::bearer_from_file).transpose()?;
        Ok(Self { files, current: RwLock::new(Arc::new(Credentials { tls, bearer, chain })) })
    }

    pub(crate) fn current(&self) -> Arc<Credentials> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Reads the files again after `refused` was rejected. Returns whether other credentials are now in use. A pipe is not
    /// read again, and a file that is missing or invalid leaves its credential unchanged.
    pub(crate) fn renew(&self, refused: &Arc<Credentials>) -> bool {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        if !Arc::ptr_eq(&current, refused) {
            return true;
        }
        let CredentialFiles { ca, identity, token } = &self.files;
        let token = token.as_deref().filter(|path| !is_stream(path));
        let bearer = token.and_then(|path| token::bearer_from_file(path).ok());
        let bearer = bearer.filter(|bearer| Some(bearer) != current.bearer.as_ref());
        let are_files =
            |(cert, key): &&(PathBuf, PathBuf)| ![ca, cert, key].iter().any(|it| is_stream(it));
        let tls = identity.as_ref().filter(are_files).and_then(|_| self.files.tls().ok());
        let tls = tls.filter(|(_, chain)| *chain != current.chain);
        if bearer.is_none() && tls.is_none() {
            return false;
        }
        let (tls, chain) = tls.unwrap_or_else(|| (current.tls.clone(), current.chain.clone()));
        let bearer = bearer.or_else(|| current.bearer.clone());
        *current = Arc::new(Credentials { tls, bearer, chain });
        true
    }
}

impl CredentialFiles {
    fn tls(&self) -> Result<(Arc<ClientConfig>, Vec<Vec<u8>>), Error> {
        let identity = self.identity.as_ref().map(|(cert, key)| ClientIdentity { cert, key });
        let tls = tls::client_config(&self.ca, identity)?;
        let schemes = tls.crypto_provider().signature_verification_algorithms.supported_schemes();
        let own = tls.client_auth_cert_resolver.resolve(&[], &schemes);
        let chain = own.iter().flat_map(|own| &own.cert).map(|der| der.to_vec()).collect();
        Ok((tls, chain))
    }
}
