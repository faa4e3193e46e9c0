//! Pages through all secrets stored under a wrapping key. A node reads a page to rewrap it, and the state machine reads
//! the same page again, so that records changed in between are not missed.

use crate::access::model::TokenRecord;
use crate::approvals::ApprovalRecord;
use crate::approvals::manifest::request::with_secrets;
use crate::events::model::SubscriptionRecord;
use crate::ids::{ImportId, InstanceId, KeyId, RecipientId, TokenId};
use crate::instances::model::ImportParams;
use crate::keys::model::VersionRecord;
use crate::keys::wrapped::WrappedMaterial;
pub use crate::keys::wrapped::{RewrapCursor, WrappedRecordKind};
use crate::machine::command::{ApplyManifest, Command};
use crate::machine::context::ApplyContext;
use crate::mutants::Mutant;
use crate::state::record_store::Table;
use crate::state::{State, decode_record, key_id_of};
use crate::{feature_levels, limits};
use conclave_formats::Algorithm;
use std::ops::Bound;

/// The object that a wrapped secret is cryptographically bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WrappedSecretOwner {
    /// A key version.
    Version(KeyId, u32, Algorithm),
    /// A set of import parameters of an instance.
    Import(InstanceId, ImportId),
    /// The webhook of a subscription.
    Webhook(RecipientId),
    /// An access key.
    AccessKey(TokenId),
}

/// A record that may hold a wrapped secret.
pub struct RewrapCandidate {
    /// The record's key in its table.
    pub key: Vec<u8>,
    record: SecretBearingRecord,
}

enum SecretBearingRecord {
    Approval(Box<ApprovalRecord>),
    Part(Box<Command>),
    Subscription(SubscriptionRecord),
    Token(Box<TokenRecord>),
    Import(ImportParams),
    Version(VersionRecord),
}

/// Returns the page of records after `cursor`, and the cursor for the next page; `None` after the last page.
pub fn page(
    state: &State<'_>,
    cursor: &RewrapCursor,
) -> (Vec<RewrapCandidate>, Option<RewrapCursor>) {
    let (table, then, read): (_, _, fn(&[u8]) -> SecretBearingRecord) = match cursor.among {
        WrappedRecordKind::Approvals => {
            let then = match state.machine().feature_level() >= feature_levels::SAFE_DEFAULTS {
                true => WrappedRecordKind::ManifestParts,
                false => WrappedRecordKind::Subscriptions,
            };
            (Table::Approvals, Some(then), |it| {
                SecretBearingRecord::Approval(Box::new(decode_record(it)))
            })
        }
        WrappedRecordKind::ManifestParts => {
            (Table::SecretParts, Some(WrappedRecordKind::Subscriptions), |it| {
                SecretBearingRecord::Part(Box::new(decode_record(it)))
            })
        }
        WrappedRecordKind::Subscriptions => {
            let then = match state.machine().feature_level() >= feature_levels::AWS_KMS {
                true => WrappedRecordKind::AccessKeys,
                false => WrappedRecordKind::ImportParams,
            };
            (Table::Subscriptions, Some(then), |it| {
                SecretBearingRecord::Subscription(decode_record(it))
            })
        }
        WrappedRecordKind::AccessKeys => {
            (Table::Tokens, Some(WrappedRecordKind::ImportParams), |it| {
                SecretBearingRecord::Token(Box::new(decode_record(it)))
            })
        }
        WrappedRecordKind::ImportParams => {
            (Table::ImportParams, Some(WrappedRecordKind::Versions), |it| {
                SecretBearingRecord::Import(decode_record(it))
            })
        }
        WrappedRecordKind::Versions => {
            (Table::Versions, None, |it| SecretBearingRecord::Version(decode_record(it)))
        }
    };
    let most = limits::REWRAPPED_PER_ENTRY;
    let found = state.0.range(table, Bound::Excluded(&cursor.after), Bound::Unbounded, most);
    let next = match found.get(most - 1).filter(|_| !Mutant::RewrapsOnePage.active()) {
        Some((last, _)) => Some(RewrapCursor { among: cursor.among, after: last.clone() }),
        None => then.map(|among| RewrapCursor { among, after: Vec::new() }),
    };
    (
        found
            .into_iter()
            .map(|(key, value)| RewrapCandidate { key, record: read(&value) })
            .collect(),
        next,
    )
}

impl RewrapCandidate {
    /// Returns the record's secret if it is still needed and wrapped under a key older than `generation`.
    pub fn stale(
        &self,
        state: &State<'_>,
        generation: u32,
    ) -> Option<(WrappedSecretOwner, WrappedMaterial)> {
        let secret = match &self.record {
            SecretBearingRecord::Approval(request) => in_request(state, request),
            SecretBearingRecord::Part(part) => secret_of(state, (**part).clone()),
            SecretBearingRecord::Subscription(it) => {
                Some((WrappedSecretOwner::Webhook(it.id), it.to.clone().wrapped_mut()?.clone()))
            }
            SecretBearingRecord::Token(it) => {
                Some((WrappedSecretOwner::AccessKey(it.id), it.access_key.as_ref()?.secret.clone()))
            }
            SecretBearingRecord::Import(params) => {
                let instance = InstanceId(key_id_of(&self.key)?.0);
                Some((WrappedSecretOwner::Import(instance, params.id), params.private.clone()))
            }
            SecretBearingRecord::Version(it) => {
                Some((version(state, key_id_of(&self.key)?, it.version)?, it.material.clone()?))
            }
        };
        secret.filter(|(_, wrapped)| wrapped.generation < generation)
    }

    /// Stores the record with its secret replaced by `wrapped`, the same secret under another wrapping key.
    pub(crate) fn put(self, step: &mut ApplyContext, wrapped: WrappedMaterial) {
        match self.record {
            SecretBearingRecord::Approval(request) => {
                step.state.put_approval(&ApprovalRecord { rewrapped: Some(wrapped), ..*request });
            }
            SecretBearingRecord::Part(mut part) => {
                if let Some(old) = ApplyManifest::secret_of(&mut part) {
                    *old = wrapped;
                }
                step.state.put(Table::SecretParts, &self.key, &*part);
            }
            SecretBearingRecord::Subscription(mut subscription) => {
                if let Some(old) = subscription.to.wrapped_mut() {
                    *old = wrapped;
                }
                step.state.put_subscription(&subscription);
            }
            SecretBearingRecord::Token(mut token) => {
                if let Some(access_key) = &mut token.access_key {
                    access_key.secret = wrapped;
                }
                step.state.put_token(&token);
            }
            SecretBearingRecord::Import(params) => {
                step.state.put(
                    Table::ImportParams,
                    &self.key,
                    &ImportParams { private: wrapped, ..params },
                );
            }
            SecretBearingRecord::Version(version) => {
                let (material, changed_at) = (Some(wrapped), step.index);
                step.state.put(
                    Table::Versions,
                    &self.key,
                    &VersionRecord { material, changed_at, ..version },
                );
            }
        }
    }
}

/// Returns the wrapped secret in the command of an unfinished approval request.
pub fn in_request(
    state: &State<'_>,
    request: &ApprovalRecord,
) -> Option<(WrappedSecretOwner, WrappedMaterial)> {
    if request.state.is_over() {
        return None;
    }
    request.manifest().is_none().then(|| secret_of(state, command_of(state, request)))?
}

/// Like [`in_request`], with the secrets that are stored beside the request of a manifest.
pub(crate) fn all_in_request(
    state: &State<'_>,
    request: &ApprovalRecord,
) -> Vec<(WrappedSecretOwner, WrappedMaterial)> {
    let parts = state.secret_parts(request.id).into_iter();
    parts.filter_map(|(_, part)| secret_of(state, part)).chain(in_request(state, request)).collect()
}

fn secret_of(
    state: &State<'_>,
    mut command: Command,
) -> Option<(WrappedSecretOwner, WrappedMaterial)> {
    in_command(state, &mut command).map(|(place, wrapped)| (place, wrapped.clone()))
}

/// Returns an approval request's command, with its secret replaced by the rewrapped copy if there is one.
pub(crate) fn command_of(state: &State<'_>, request: &ApprovalRecord) -> Command {
    let mut command = request.command();
    if let Command::ApplyManifest(manifest) = command {
        return Command::ApplyManifest(with_secrets(state, request.id, manifest));
    }
    if let Some(rewrapped) = &request.rewrapped
        && let Some((_, wrapped)) = in_command(state, &mut command)
    {
        wrapped.clone_from(rewrapped);
    }
    command
}

fn in_command<'a>(
    state: &State<'_>,
    command: &'a mut Command,
) -> Option<(WrappedSecretOwner, &'a mut WrappedMaterial)> {
    Some(match command {
        Command::CreateKey(it) => (
            WrappedSecretOwner::Version(it.key, it.first_version(), it.algorithm),
            &mut it.material,
        ),
        Command::RotateKey(it) => (version(state, it.key, it.version)?, &mut it.material),
        Command::CreateImportParams(it) => {
            (WrappedSecretOwner::Import(it.instance, it.id), &mut it.private)
        }
        Command::AddSubscription(it) => (WrappedSecretOwner::Webhook(it.id), it.to.wrapped_mut()?),
        Command::CreateToken(it) => {
            (WrappedSecretOwner::AccessKey(it.token), &mut it.access_key.as_mut()?.secret)
        }
        _ => return None,
    })
}

fn version(state: &State<'_>, key: KeyId, version: u32) -> Option<WrappedSecretOwner> {
    Some(WrappedSecretOwner::Version(key, version, state.key(key)?.algorithm))
}

impl ApplyManifest {
    /// Returns the wrapped secret of a part that has one.
    pub fn secret_of(part: &mut Command) -> Option<&mut WrappedMaterial> {
        match part {
            Command::CreateKey(create) => Some(&mut create.material),
            Command::AddSubscription(add) => add.to.wrapped_mut(),
            _ => None,
        }
    }
}
