//! What an approval policy requires of signatures.

use super::key::SigningKey;
use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

/// How approvals must be signed. A stricter rule sorts later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SigningRule {
    /// Unsigned approvals count.
    Optional,
    /// Only signed approvals count, including those of passkeys.
    KeyOrPasskey,
    /// Only approvals count that were signed with a key other than a passkey.
    AnyKey,
    /// Only approvals that were signed with a security key count.
    SecurityKey,
}

impl SigningRule {
    /// The number that records and hashes have.
    pub fn number(self) -> u8 {
        match self {
            Self::Optional => 0,
            Self::AnyKey => 1,
            Self::SecurityKey => 2,
            Self::KeyOrPasskey => 3,
        }
    }

    /// Returns the rule for the two settings that users see. Security keys imply signatures.
    pub fn from_flags(signed: bool, security_keys: bool) -> Self {
        match (signed, security_keys) {
            (_, true) => Self::SecurityKey,
            (true, false) => Self::AnyKey,
            (false, false) => Self::Optional,
        }
    }

    /// Returns this rule with or without passkeys. Unsigned approvals and security keys leave no such choice.
    #[must_use]
    pub fn with_passkeys(self, are_allowed: bool) -> Self {
        match self {
            Self::KeyOrPasskey | Self::AnyKey if are_allowed => Self::KeyOrPasskey,
            Self::KeyOrPasskey => Self::AnyKey,
            other => other,
        }
    }

    /// Whether a passkey can sign approvals.
    pub fn allows_passkeys(self) -> bool {
        self == Self::KeyOrPasskey
    }

    /// Whether approvals must be signed.
    pub fn is_required(self) -> bool {
        self != Self::Optional
    }

    /// Whether approvals must be signed with security keys.
    pub fn needs_security_key(self) -> bool {
        self == Self::SecurityKey
    }

    /// Whether an approval counts that was signed with `key`, or is unsigned.
    pub fn accepts(self, key: Option<&SigningKey>) -> bool {
        let strictest =
            Self::from_flags(key.is_some(), key.is_some_and(SigningKey::is_security_key));
        self <= strictest.with_passkeys(key.is_some_and(SigningKey::is_passkey))
    }
}

// Release 0.2.0 stores a boolean here. It fails to decode the number, and so cannot mistake it for a weaker rule.
impl<C> Encode<C> for SigningRule {
    fn encode<W: encode::Write>(
        &self,
        to: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        match self {
            Self::Optional | Self::AnyKey => to.bool(self.is_required())?.ok(),
            Self::KeyOrPasskey | Self::SecurityKey => to.u8(self.number())?.ok(),
        }
    }
}

impl<'b, C> Decode<'b, C> for SigningRule {
    fn decode(from: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        if from.datatype()? == Type::Bool {
            return Ok(Self::from_flags(from.bool()?, false));
        }

        let number = from.u8()?;
        let found =
            [Self::KeyOrPasskey, Self::SecurityKey].into_iter().find(|it| it.number() == number);
        found.ok_or_else(|| decode::Error::message("unknown signing rule"))
    }
}
