//! The issuers of JWTs as this node knows them: their keys, and what their tokens say.
//!
//! Which issuers are believed, for whom their tokens must be made and by which algorithms they may be signed stands in
//! the replicated state. Nothing of that is taken from a token.

use crate::credential::unauthenticated;
use crate::error::ApiError;
use crate::limits::{
    ISSUER_ANSWERS, ISSUER_KEYS_FRESH, ISSUER_KEYS_LIFE, ISSUER_KEYS_PAUSE, JWTS_PROVEN, KEYS_TRIED,
};
use conclave_core::access::AccessFacts;
use conclave_core::command::Subject;
use conclave_core::entry::{Caller, CredentialRef};
use conclave_core::issuers::{IssuerRecord, JwtAlgorithm};
use conclave_core::seams::Clock;
use conclave_core::view::View;
use jsonwebtoken::jwk::{Jwk, JwkSet, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use parking_lot::Mutex;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use zeroize::Zeroizing;

/// Fetches the public keys of an issuer, a JSON Web Key Set, from its URL; or says why that failed.
pub type FetchKeys = fn(String) -> Pin<Box<dyn Future<Output = Result<String, String>> + Send>>;

/// A JWT as it was shown. Nothing of it is proven.
pub(crate) struct Jwt {
    text: Zeroizing<String>,
    algorithm: Algorithm,
    /// Which key has signed it, if it says.
    key: Option<String>,
    /// Whose it claims to be.
    url: String,
}

impl Jwt {
    /// Reads one, if this looks like one.
    pub(crate) fn parse(text: &str) -> Result<Jwt, ApiError> {
        #[derive(Deserialize)]
        struct From {
            iss: String,
        }
        let unread = |_| {
            unauthenticated("the authorization is neither a token of Conclave nor a signed JWT")
        };
        let header = jsonwebtoken::decode_header(text).map_err(unread)?;
        let From { iss } = jsonwebtoken::dangerous::insecure_decode_claims(text).map_err(unread)?;
        let text = Zeroizing::new(text.to_owned());
        Ok(Jwt { text, algorithm: header.alg, key: header.kid, url: iss })
    }
}

/// What a JWT says, once its signature is proven.
#[derive(Clone, Deserialize)]
struct Claims {
    sub: String,
    aud: OneOrMore,
    /// Seconds since the Unix epoch, perhaps with a fraction.
    exp: f64,
    nbf: Option<f64>,
    #[serde(default)]
    groups: OneOrMore,
}

#[derive(Clone, Deserialize)]
#[serde(untagged)]
enum OneOrMore {
    One(String),
    More(Vec<String>),
}

impl Default for OneOrMore {
    fn default() -> OneOrMore {
        OneOrMore::More(Vec::new())
    }
}

impl OneOrMore {
    fn all(&self) -> &[String] {
        match self {
            OneOrMore::One(one) => std::slice::from_ref(one),
            OneOrMore::More(more) => more,
        }
    }
}

/// The keys of one issuer.
#[derive(Clone)]
struct Known {
    /// As it stood when they were found.
    issuer: Arc<IssuerRecord>,
    keys: Arc<JwkSet>,
    /// When they were fetched, by the elapsed clock.
    at_ms: u64,
}

/// A question to an issuer.
struct Asked {
    /// As it stood then.
    issuer: Arc<IssuerRecord>,
    /// When, by the elapsed clock.
    at_ms: u64,
    /// Whether it gave no keys. The log says why: it is nobody's business who only has a made-up token.
    has_failed: bool,
}

/// A JWT whose signature was proven by one of these keys.
struct Proven {
    keys: Arc<JwkSet>,
    claims: Claims,
}

/// See the module.
pub(crate) struct Issuers {
    fetch: FetchKeys,
    clock: Arc<dyn Clock>,
    /// By the name of the issuer.
    known: Mutex<BTreeMap<String, Known>>,
    /// When keys were last asked for, and what came of it.
    asked: Mutex<BTreeMap<String, Asked>>,
    /// By the digest of the JWT: a signature takes longer to check than most calls to answer.
    proven: Mutex<BTreeMap<[u8; 32], Proven>>,
    /// Held, for each issuer, by whoever fetches its keys.
    turns: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
}

impl Issuers {
    pub(crate) fn new(fetch: FetchKeys, clock: Arc<dyn Clock>) -> Issuers {
        Issuers {
            fetch,
            clock,
            known: Mutex::default(),
            asked: Mutex::default(),
            proven: Mutex::default(),
            turns: Mutex::default(),
        }
    }

    /// Has the keys by which a JWT is checked, as far as they can be had. However many tokens are shown, an issuer is
    /// asked once in a while; and however little time their callers have, it has its own to answer.
    pub(crate) async fn prepare(self: &Arc<Self>, view: &View, jwt: &Jwt, timeout: Duration) {
        let Some(issuer) = issuer_of(view, jwt) else { return };
        if issuer.keys.is_some() || !self.is_due(issuer, jwt) {
            return;
        }
        let turn = self.turns.lock().entry(issuer.name.clone()).or_default().clone();
        if self.keys_for(issuer, jwt).is_some() {
            // They are a little old, and work until there are new ones.
            if let Ok(turn) = turn.try_lock_owned() {
                tokio::spawn(self.clone().renew(issuer.clone(), turn));
            }
            return;
        }
        let renewed = async {
            let turn = turn.lock_owned().await;
            if self.is_due(issuer, jwt) {
                // A task that has panicked has found nothing.
                let _ = tokio::spawn(self.clone().renew(issuer.clone(), turn)).await;
            }
        };
        // Whoever cannot wait is told that there are no keys.
        let _ = tokio::time::timeout(timeout, renewed).await;
    }

    async fn renew(self: Arc<Self>, issuer: Arc<IssuerRecord>, _turn: OwnedMutexGuard<()>) {
        let found = tokio::time::timeout(ISSUER_ANSWERS, (self.fetch)(issuer.url.clone())).await;
        let found = found.unwrap_or_else(|_| Err("it does not answer in time".to_owned()));
        let parsed = found.and_then(|text| {
            serde_json::from_str(&text)
                .map_err(|error| format!("its answer is no key set: {error}"))
        });
        let at_ms = self.clock.elapsed_ms();
        let has_failed = parsed.is_err();
        match parsed {
            Ok(keys) => {
                let known = Known { issuer: issuer.clone(), keys: Arc::new(keys), at_ms };
                self.known.lock().insert(issuer.name.clone(), known);
            }
            Err(error) => tracing::warn!(
                issuer = issuer.name,
                url = issuer.url,
                error,
                "the keys of an issuer cannot be fetched"
            ),
        }
        let name = issuer.name.clone();
        self.asked.lock().insert(name, Asked { issuer, at_ms, has_failed });
    }

    /// Whether an issuer is to be asked for its keys: they are missing or old, and it was not asked just now.
    fn is_due(&self, issuer: &Arc<IssuerRecord>, jwt: &Jwt) -> bool {
        let now_ms = self.clock.elapsed_ms();
        let is_over =
            |at_ms: u64, time: Duration| u128::from(now_ms - at_ms.min(now_ms)) >= time.as_millis();
        let is_fresh = match self.known_of(issuer) {
            Some(known) => {
                !is_over(known.at_ms, ISSUER_KEYS_FRESH) && self.keys_for(issuer, jwt).is_some()
            }
            None => false,
        };
        let asked = self
            .asked
            .lock()
            .get(&issuer.name)
            .filter(|asked| asked.issuer == *issuer)
            .map(|asked| asked.at_ms);
        !is_fresh && asked.is_none_or(|at_ms| is_over(at_ms, ISSUER_KEYS_PAUSE))
    }

    /// What is known of an issuer as it stands now.
    fn known_of(&self, issuer: &Arc<IssuerRecord>) -> Option<Known> {
        let mut all = self.known.lock();
        let now_ms = self.clock.elapsed_ms();
        let is_of = |known: &&Known| Arc::ptr_eq(&known.issuer, issuer) || known.issuer == *issuer;
        if let Some(known) = all.get(&issuer.name).filter(is_of) {
            let age_ms = now_ms.saturating_sub(known.at_ms);
            let is_kept =
                issuer.keys.is_some() || u128::from(age_ms) < ISSUER_KEYS_LIFE.as_millis();
            return is_kept.then(|| known.clone());
        }
        let keys = serde_json::from_str(issuer.keys.as_ref()?).ok()?;
        let known = Known { issuer: issuer.clone(), keys: Arc::new(keys), at_ms: now_ms };
        all.insert(issuer.name.clone(), known.clone());
        Some(known)
    }

    /// The key set of an issuer, if it has a key that may have signed a JWT.
    fn keys_for(&self, issuer: &Arc<IssuerRecord>, jwt: &Jwt) -> Option<Arc<JwkSet>> {
        let keys = self.known_of(issuer)?.keys;
        let has_one = candidates(&keys, jwt).next().is_some();
        has_one.then_some(keys)
    }

    /// The principal for which a JWT stands.
    pub(crate) fn caller(&self, view: &View, jwt: &Jwt, now_ms: u64) -> Result<Caller, ApiError> {
        let issuer = issuer_of(view, jwt).ok_or_else(|| {
            unauthenticated(format!("no issuer has the URL {:?} of this JWT", shortened(&jwt.url)))
        })?;
        let name = &issuer.name;
        let keys = self.keys_for(issuer, jwt).ok_or_else(|| self.without_keys(issuer))?;
        let claims = self.proven(issuer, &keys, jwt)?;
        if !claims.aud.all().contains(&issuer.audience) {
            let audience = &issuer.audience;
            return Err(unauthenticated(format!(
                "the JWT is not made for the audience {audience}"
            )));
        }
        if claims
            .nbf
            .is_some_and(|nbf| millis(nbf) > now_ms.saturating_add(crate::limits::JWT_EARLY_MS))
        {
            return Err(unauthenticated("the JWT is not valid yet"));
        }
        let id = format!("jwt:{name}:{}", claims.sub);
        let principal = view.owner_of(&id).ok_or_else(|| {
            unauthenticated(format!("no principal has the credential {}", shortened(&id)))
                .with_next("an Administrator adds it to a principal: `AddCredential`")
        })?;
        let credential = CredentialRef::Subject {
            issuer: name.clone(),
            subject: claims.sub,
            expires_at_ms: millis(claims.exp),
            groups: asserted(view, name, claims.groups.all()),
        };
        Ok(Caller::Principal { principal, credential })
    }

    /// What a JWT says, if one of these keys has signed it.
    fn proven(
        &self,
        issuer: &IssuerRecord,
        keys: &Arc<JwkSet>,
        jwt: &Jwt,
    ) -> Result<Claims, ApiError> {
        if !issuer.algorithms.iter().any(|allowed| algorithm(*allowed) == jwt.algorithm) {
            let (name, given) = (&issuer.name, jwt.algorithm);
            let text = format!("JWTs of the issuer {name} may not be signed by {given:?}");
            return Err(unauthenticated(text));
        }
        let id = *blake3::hash(jwt.text.as_bytes()).as_bytes();
        if let Some(found) = self.proven.lock().get(&id)
            && Arc::ptr_eq(&found.keys, keys)
        {
            return Ok(found.claims.clone());
        }
        let mut rules = Validation::new(jwt.algorithm);
        // Times are judged by the time of the cluster, and the audience by its record.
        (rules.validate_exp, rules.validate_nbf, rules.validate_aud) = (false, false, false);
        rules.required_spec_claims.clear();
        let signed = candidates(keys, jwt).take(KEYS_TRIED).find_map(|key| {
            let key = DecodingKey::from_jwk(key).ok()?;
            jsonwebtoken::decode::<Claims>(jwt.text.as_bytes(), &key, &rules).ok()
        });
        let Some(signed) = signed else {
            let name = &issuer.name;
            return Err(unauthenticated(format!(
                "the JWT is not signed by a key of the issuer {name}, or lacks one of the claims sub, aud and exp"
            )));
        };
        let mut proven = self.proven.lock();
        if proven.len() >= JWTS_PROVEN {
            proven.clear();
        }
        proven.insert(id, Proven { keys: keys.clone(), claims: signed.claims.clone() });
        Ok(signed.claims)
    }

    fn without_keys(&self, issuer: &IssuerRecord) -> ApiError {
        let name = &issuer.name;
        if self.asked.lock().get(name).is_some_and(|asked| asked.has_failed) {
            return unauthenticated(format!("the node cannot fetch the keys of the issuer {name}"))
                .with_next("try again; if it stays so, the log of the node says why")
                .with_retry_after(ISSUER_KEYS_PAUSE);
        }
        unauthenticated(format!("the issuer {name} has no such key"))
    }
}

fn issuer_of<'a>(view: &'a View, jwt: &Jwt) -> Option<&'a Arc<IssuerRecord>> {
    view.issuers().find(|issuer| issuer.url == jwt.url)
}

/// The keys that may have signed a JWT.
fn candidates<'a>(keys: &'a JwkSet, jwt: &Jwt) -> impl Iterator<Item = &'a Jwk> {
    let wanted = jwt.key.clone();
    keys.keys.iter().filter(move |key| {
        let signs = matches!(key.common.public_key_use, None | Some(PublicKeyUse::Signature));
        signs && (wanted.is_none() || key.common.key_id == wanted)
    })
}

/// The groups that a JWT asserts, as far as they have roles here. The size of a header bounds their number; a lower bound
/// would let a tenant crowd out a caller's groups by giving roles to its other ones.
fn asserted(view: &View, issuer: &str, groups: &[String]) -> BTreeSet<String> {
    let has_roles = |group: &String| {
        let mut any = false;
        view.each_binding(&Subject::Group(group.clone()), &mut |_| any = true);
        any
    };
    let named = groups.iter().map(|group| format!("{issuer}:{group}"));
    named.filter(has_roles).collect()
}

/// Milliseconds of a time in seconds.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "out of range saturates"
)]
fn millis(seconds: f64) -> u64 {
    (seconds * 1_000.0) as u64
}

/// Of what a caller has made up, a message shows the beginning.
fn shortened(text: &str) -> String {
    text.chars().take(200).collect()
}

fn algorithm(allowed: JwtAlgorithm) -> Algorithm {
    match allowed {
        JwtAlgorithm::EdDSA => Algorithm::EdDSA,
        JwtAlgorithm::ES256 => Algorithm::ES256,
        JwtAlgorithm::ES384 => Algorithm::ES384,
        JwtAlgorithm::RS256 => Algorithm::RS256,
        JwtAlgorithm::RS384 => Algorithm::RS384,
        JwtAlgorithm::RS512 => Algorithm::RS512,
        JwtAlgorithm::PS256 => Algorithm::PS256,
        JwtAlgorithm::PS384 => Algorithm::PS384,
        JwtAlgorithm::PS512 => Algorithm::PS512,
    }
}

#[cfg(test)]
mod tests;
