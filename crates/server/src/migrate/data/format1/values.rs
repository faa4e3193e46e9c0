//! Format 1 decoders for values that occur in both records and commands.

use std::collections::BTreeMap;

use conclave_core::command::{Grant, Scope, Subject, WrappedMaterial, WrappedWrappingKey};
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RingId};
use conclave_core::lifecycle::RestoreTo;
use conclave_core::roles::Role;
use conclave_formats::Algorithm;

use super::postcard::{Decoded, Malformed, Reader};

pub fn algorithm(from: &mut Reader<'_>) -> Decoded<Algorithm> {
    from.variant(&[Algorithm::Aes256GcmSiv])
}

pub fn restore_to(from: &mut Reader<'_>) -> Decoded<RestoreTo> {
    from.variant(&[RestoreTo::AskedFrom, RestoreTo::Enabled])
}

pub fn labels(from: &mut Reader<'_>) -> Decoded<BTreeMap<String, String>> {
    Ok(from.list(|from| Ok((from.string()?, from.string()?)))?.into_iter().collect())
}

pub fn material(from: &mut Reader<'_>) -> Decoded<WrappedMaterial> {
    Ok(WrappedMaterial { generation: from.u32()?, wrapped: from.bytes()? })
}

pub fn wrapping_key(from: &mut Reader<'_>) -> Decoded<WrappedWrappingKey> {
    Ok(WrappedWrappingKey { generation: from.u32()?, wrapped: from.bytes()? })
}

pub fn grant(from: &mut Reader<'_>) -> Decoded<Grant> {
    let role = from.variant(&[
        Role::Reader,
        Role::ReaderPlus,
        Role::Writer,
        Role::Manager,
        Role::KeyPurge,
        Role::Auditor,
        Role::Operator,
        Role::Administrator,
    ])?;
    let subject = match from.u32()? {
        0 => Subject::Principal(PrincipalId(from.uuid()?)),
        1 => Subject::Group(from.string()?),
        _ => return Err(Malformed),
    };
    let scope = match from.u32()? {
        0 => Scope::Cluster,
        1 => Scope::Instance(InstanceId(from.uuid()?)),
        2 => Scope::Ring(InstanceId(from.uuid()?), RingId(from.uuid()?)),
        3 => Scope::Key(KeyId(from.uuid()?)),
        _ => return Err(Malformed),
    };
    Ok(Grant { role, subject, scope })
}
