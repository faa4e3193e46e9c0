//! Sends the items of a batch again that were refused for a rate limit, a replaced credential or a restore.

use std::time::Duration;

use conclave_proto::rpc::{self, Rpc};
use conclave_proto::v1;
use tokio::time::{Instant, sleep};

use super::retry::is_ahead_of_cluster;
use crate::client::Client;
use crate::error::Error;
use crate::error_reason::Reason;

/// The refusal of an item names no delay. A limit saves up a second's worth of calls, so a shorter pause wastes none.
const PAUSE: Duration = Duration::from_millis(250);

/// A call with one result for each item, in the order of the items.
pub(crate) trait Batch: Rpc {
    type ItemResult;

    /// Returns a request with the items at `positions`.
    fn select(request: &Self::Request, positions: &[usize]) -> Self::Request;
    fn results(answer: &mut Self::Answer) -> &mut Vec<Self::ItemResult>;
    fn refusal(result: &Self::ItemResult) -> Option<&v1::ItemRefusal>;

    fn is_limited(result: &Self::ItemResult) -> bool {
        Self::refusal(result).is_some_and(|refusal| refusal.reason == Reason::RateLimited.as_str())
    }
}

macro_rules! batches {
    ($($rpc:ident($request:ident) -> $result:ident in $module:ident;)*) => {$(
        impl Batch for rpc::$rpc {
            type ItemResult = v1::$result;

            fn select(request: &Self::Request, positions: &[usize]) -> Self::Request {
                let items = positions.iter().filter_map(|position| request.items.get(*position));
                v1::$request { items: items.cloned().collect() }
            }

            fn results(answer: &mut Self::Answer) -> &mut Vec<v1::$result> {
                &mut answer.results
            }

            fn refusal(result: &v1::$result) -> Option<&v1::ItemRefusal> {
                match &result.result {
                    Some(v1::$module::Result::Refused(refusal)) => Some(refusal),
                    _ => None,
                }
            }
        }
    )*};
}

batches! {
    BatchEncrypt(BatchEncryptRequest) -> EncryptResult in encrypt_result;
    BatchDecrypt(BatchDecryptRequest) -> DecryptResult in decrypt_result;
    BatchRewrap(BatchRewrapRequest) -> RewrapResult in rewrap_result;
    BatchSign(BatchSignRequest) -> SignResult in sign_result;
    BatchVerify(BatchVerifyRequest) -> VerifyResult in verify_result;
    BatchMac(BatchMacRequest) -> MacResult in mac_result;
    GetBranchKeys(GetBranchKeysRequest) -> BranchKeyResult in branch_key_result;
}

impl Client {
    /// Runs a batch. An item keeps the refusal `RATE_LIMITED` only if it could not be served within the timeout.
    pub(crate) async fn call_batch<R: Batch>(
        &self,
        request: R::Request,
    ) -> Result<R::Answer, Error> {
        let end = Instant::now() + self.timeout;
        let mut answer = self.call_with_current_headers::<R>(&request, end).await?;
        let results = R::results(&mut answer);

        let mut limited: Vec<usize> =
            (0..results.len()).filter(|position| R::is_limited(&results[*position])).collect();
        let mut accepted = results.len() - limited.len();
        while !limited.is_empty() && self.waits_for_rate_limits && Instant::now() + 2 * PAUSE < end
        {
            sleep(PAUSE).await;

            // Refused items only cost work, so send little more than the node has just accepted.
            let positions = &limited[..limited.len().min(2 * accepted + 1)];
            let client = self.with_timeout(end.saturating_duration_since(Instant::now()));
            // The items that have succeeded must not be lost to a later error.
            let Ok(mut retried) = client.call::<R>(R::select(&request, positions)).await else {
                break;
            };
            for (position, result) in positions.iter().zip(R::results(&mut retried).drain(..)) {
                results[*position] = result;
            }

            let before = limited.len();
            limited.retain(|position| R::is_limited(&results[*position]));
            accepted = before - limited.len();
        }
        Ok(answer)
    }

    /// A node checks the credential and the log index for each item, so the batch itself succeeds even if they are stale.
    async fn call_with_current_headers<R: Batch>(
        &self,
        request: &R::Request,
        end: Instant,
    ) -> Result<R::Answer, Error> {
        let caller = &self.inner.caller;
        let credentials = caller.credentials.current();
        let mut answer = self.call::<R>(request.clone()).await?;

        let refusals: Option<Vec<_>> = R::results(&mut answer).iter().map(R::refusal).collect();
        let Some(first) = refusals.and_then(|all| all.first().copied()) else { return Ok(answer) };
        let error = Error::of_item(first.clone());
        match error.reason {
            Reason::Unauthenticated | Reason::TokenExpired
                if caller.credentials.renew(&credentials) => {}
            _ if is_ahead_of_cluster(&error) => caller.forget_index(),
            _ => return Ok(answer),
        }

        let client = self.with_timeout(end.saturating_duration_since(Instant::now()));
        client.call::<R>(request.clone()).await
    }
}
