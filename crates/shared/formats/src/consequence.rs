//! The list of side effects that a node reports before a change, or refuses unless the caller accepts them by name.

use crate::values::name::{UnknownName, choose};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

macro_rules! consequences {
    ($($variant:ident = $bit:literal, $name:literal: $meaning:literal;)*) => {
        /// A side effect of a change. Its number is stored in the log and in approval requests.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Consequence {
            $(#[doc = $meaning] $variant = $bit,)*
        }

        impl Consequence {
            /// All consequences.
            pub const ALL: [Self; [$($bit),*].len()] = [$(Self::$variant),*];

            /// The name by which a caller accepts it, and its key in the metadata of an error.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Describes it in whole sentences.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Self::$variant => $meaning,)*
                }
            }
        }
    };
}

// The first two are the effects that commands are named for. A node only reports them, and only on request.
consequences! {
    Irreversible = 0, "irreversible": "The change cannot be undone.";
    Lockout = 1, "lockout": "Somebody would lose access.";
    LastAdministrator = 2, "last-administrator":
        "No Administrator could log in afterwards. Only the custodians could appoint another.";
    WiderAccess = 3, "wider-access":
        "An existing role binding or issuer would lose a restriction.";
    WeakerProtection = 4, "weaker-protection":
        "An existing approval policy or registration would protect less than it does now.";
    UncoveredKeys = 5, "uncovered-keys":
        "The instance's existing keys would not get its stricter policy.";
    FewerBackups = 6, "fewer-backups":
        "Backups would stop, or the nodes would keep fewer of them or keep them for less time.";
    ActiveObject = 7, "active-object":
        "A KMIP client would no longer find an object that it has not revoked. It could fail at its next start, or create another key in its place.";
    RegisteredKeys = 8, "registered-keys":
        "Keys that protect registered resources would be purged.";
    MissedRows = 9, "missed-rows":
        "The key is deterministic or encrypts locally, so programs could miss its stored rows afterwards, until those are encrypted again.";
    RepeatedHolder = 10, "repeated-holder":
        "One recipient or custodian would hold several shares.";
    EarlyPurge = 11, "early-purge": "Keys that can still be restored would be purged.";
    ExistingBackups = 12, "existing-backups":
        "The bucket holds the backups of another cluster, and a new cluster would have none of its keys.";
    UndoneStop = 13, "undone-stop": "A manifest would give back access that somebody has revoked.";
}

impl Consequence {
    /// Parses names that are separated by commas.
    ///
    /// # Errors
    /// A name is unknown.
    pub fn parse_list(names: &str) -> Result<BTreeSet<Self>, UnknownName> {
        names.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::parse).collect()
    }

    /// Joins names with commas.
    pub fn list(consequences: impl IntoIterator<Item = Self>) -> String {
        consequences.into_iter().map(Self::name).collect::<Vec<_>>().join(",")
    }
}

impl fmt::Display for Consequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Consequence {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        choose("consequence", name, Self::ALL)
    }
}
