//! Who holds the shares of one epoch.

use super::repeated_holders::RepeatedHolders;
use crate::audit::fact_value::sha256;
use crate::machine::outcome::{CeremonyProblem, Refusal};
use conclave_formats::names;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};

/// The longest recipient that is recorded as it is. A post-quantum recipient has about 2,000 characters.
const MAX_RECIPIENT_BYTES: usize = 80;

/// The custodians of one set of shares, as far as the cluster has been told.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ShareHolders {
    /// The custodians' names, by share index.
    #[n(0)]
    pub names: BTreeMap<u8, String>,
    /// The shares whose name is only their holder's own claim. The other names were assigned when the shares were dealt.
    #[n(1)]
    pub self_declared: BTreeSet<u8>,
    /// The age recipient to which each share was encrypted, in share index order, or empty. A long one is a digest.
    #[n(2)]
    pub recipients: Vec<String>,
}

impl ShareHolders {
    /// Returns the holders of newly dealt shares. Each list is empty or in share index order.
    pub fn assigned(names: &[String], recipients: &[String]) -> Self {
        Self {
            names: (1..=u8::MAX).zip(names.iter().cloned()).collect(),
            self_declared: BTreeSet::new(),
            recipients: recipients.iter().map(|recipient| recipient_label(recipient)).collect(),
        }
    }

    /// Returns the name of the custodian of share `index`.
    pub fn name(&self, index: u8) -> Option<&str> {
        self.names.get(&index).map(String::as_str)
    }

    /// Describes share `index` and its custodian for people.
    pub fn label(&self, index: u8) -> String {
        let name = self.name(index).unwrap_or_default();
        names::custodian_label(index.into(), name, self.self_declared.contains(&index))
    }

    /// Lists the named custodians for people, or returns `None` if there are none.
    pub fn listed(&self) -> Option<String> {
        let labels: Vec<_> = self.names.keys().map(|index| self.label(*index)).collect();
        (!labels.is_empty()).then(|| labels.join("; "))
    }

    /// Returns the shares that have a recipient or a name in common.
    pub fn repeated(&self) -> RepeatedHolders {
        let names = self.names.iter().map(|(index, name)| (*index, name));
        RepeatedHolders::of_plan(&self.recipients, &[]).with(names)
    }

    /// Accepts the statement that `name` holds share `index`, and returns the name that it replaces.
    pub(crate) fn acknowledge(&mut self, index: u8, name: &str) -> Result<Option<String>, Refusal> {
        names::custodian_name(name).map_err(|_| CeremonyProblem::InvalidNames)?;

        match self.name(index) {
            Some(known) if known == name => Ok(None),
            Some(_) if !self.self_declared.contains(&index) => {
                Err(CeremonyProblem::NameAssigned.into())
            }
            _ => {
                self.self_declared.insert(index);
                Ok(self.names.insert(index, name.to_owned()))
            }
        }
    }

    /// Returns `None` if nothing is known, so that the seal record is encoded as earlier releases encode it.
    pub(crate) fn into_stored(self) -> Option<Box<Self>> {
        (self != Self::default()).then(|| Box::new(self))
    }
}

/// Checks that `names` has one valid name for each of the `shares`.
pub(crate) fn check_names(names: &[String], shares: usize) -> Result<(), Refusal> {
    let are_valid = names.iter().all(|name| names::custodian_name(name).is_ok());
    if are_valid && names.len() == shares {
        Ok(())
    } else {
        Err(CeremonyProblem::InvalidNames.into())
    }
}

/// Returns the form of a recipient in the state and in audit records.
pub(crate) fn recipient_label(recipient: &str) -> String {
    let is_plain = recipient.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if is_plain && recipient.len() <= MAX_RECIPIENT_BYTES {
        return recipient.to_owned();
    }

    format!("sha256:{}", sha256(recipient.to_ascii_lowercase().as_bytes()))
}
