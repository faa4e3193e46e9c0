//! Numbered Ed25519 keys, with which tests that write their own log sign as members and custodians do.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use conclave_core::machine::command::Command;
use conclave_core::machine::command_signature::{self, CommandSignature};
use conclave_core::machine::entry::Proposal;
use conclave_core::seal::command_signing_key::CommandKey;
use conclave_core::seal::model::SealRecord;
use conclave_core::state::State;
use std::sync::OnceLock;

/// The number of the key that [`command_key`] returns.
pub const COMMAND_KEY: u8 = 0;

/// The command-signing key of a new test cluster.
pub fn command_key() -> CommandKey {
    CommandKey { public: public(COMMAND_KEY), wrapped: Vec::new() }
}

/// Returns commitments to `shares` shares, each of which signs with the key that has its index.
pub fn commitments(shares: u8) -> Vec<[u8; 32]> {
    (1..=shares).map(public).collect()
}

/// Returns the public key with this number.
pub fn public(number: u8) -> [u8; 32] {
    pair(number).public_key().as_ref().try_into().unwrap()
}

/// Signs `message` with the key that has this number.
pub fn sign(number: u8, message: &[u8]) -> [u8; 64] {
    pair(number).sign(message).as_ref().try_into().unwrap()
}

/// Adds the signatures that a cluster in `state` requires: those of the shares in an unseal, unless the command has
/// them, and that of the proposing member. `at_ms` is the unscaled time of the proposal.
pub fn signed(state: &State<'_>, at_ms: u64, mut proposal: Proposal) -> Proposal {
    let machine = state.machine();
    let Some(command_key) = machine.command_key else { return proposal };

    sign_with_shares(state, &mut proposal.command);
    if proposal.needs_proof() {
        let at_ms = at_ms.max(machine.unscaled_ms);
        let batch = std::slice::from_mut(&mut proposal);
        sign_batch(number_of(&command_key), machine.lineage.as_ref(), at_ms, batch);
    }
    proposal
}

/// Gives the proposals one signature with the key `number`, as a member does when it submits them together.
pub fn sign_batch(number: u8, lineage: Option<&[u8; 16]>, at_ms: u64, proposals: &mut [Proposal]) {
    let digests: Vec<_> = proposals.iter().map(command_signature::digest).collect();
    let (root, paths) = command_signature::tree(&digests);
    let signature = sign(number, &command_signature::message(lineage, at_ms, &root));

    let of = proposals.len() as u32;
    for ((place, path), proposal) in (0..).zip(paths).zip(proposals) {
        proposal.proof = Some(CommandSignature { at_ms, place, of, path, signature });
    }
}

fn sign_with_shares(state: &State<'_>, command: &mut Command) {
    let seal = || state.seal().expect("a cluster with a command key is initialized");
    match command {
        Command::RecordShare(share) if share.signature.is_none() => {
            let seal = seal();
            share.signature = sign_as_share(&seal, share.index, &share.message(&seal));
        }
        Command::CompleteUnseal(unseal) if unseal.signatures.is_none() => {
            let seal = seal();
            let message = unseal.message(&seal);
            let signature = |index: &u8| sign_as_share(&seal, *index, &message).map(Into::into);
            unseal.signatures = unseal.indexes.iter().map(signature).collect();
        }
        _ => {}
    }
}

/// Returns `None` if no share has this index.
fn sign_as_share(seal: &SealRecord, index: u8, message: &[u8]) -> Option<[u8; 64]> {
    let commitment = seal.commitments.get(usize::from(index).checked_sub(1)?)?;
    Some(sign(number_of(commitment), message))
}

fn number_of(key: &[u8; 32]) -> u8 {
    (0..=u8::MAX).find(|number| public(*number) == *key).expect("the cluster uses test keys")
}

fn pair(number: u8) -> &'static Ed25519KeyPair {
    // Deriving a key costs as much as signing with it.
    static PAIRS: [OnceLock<Ed25519KeyPair>; 256] = [const { OnceLock::new() }; 256];
    let derive = || Ed25519KeyPair::from_seed_unchecked(&[number; 32]).unwrap();
    PAIRS[usize::from(number)].get_or_init(derive)
}
