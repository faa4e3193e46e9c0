//! The rules of an instance: which keys can be created in it, and from which addresses it can be used.

use crate::limits;
use ipnet::IpNet;
use minicbor::{Decode, Encode};
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// The rules of an instance. `None` means no restriction or, in a command, no change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct InstanceRules {
    /// The rotation period of generated cipher keys that are created without one; 0 for none.
    #[n(0)]
    pub rotate_every_ms: Option<u64>,
    /// The kinds of new keys that are refused.
    #[n(1)]
    pub admission: Option<KeyAdmission>,
    /// Whether the nodes export a metric of the instance's requests.
    #[n(2)]
    pub metrics: Option<bool>,
    /// The networks from which the instance's keys can be used and managed; empty for all.
    #[n(3)]
    pub networks: Option<Vec<Network>>,
    /// Whether that is possible only from private, link-local and loopback addresses.
    #[n(4)]
    pub private_only: Option<bool>,
}

/// The ways of getting a key that an instance forbids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct KeyAdmission {
    /// Generating a cipher key.
    #[n(0)]
    pub no_generated_keys: bool,
    /// Generating a secret.
    #[n(1)]
    pub no_generated_secrets: bool,
    /// Importing a cipher key.
    #[n(2)]
    pub no_imported_keys: bool,
    /// Importing a secret.
    #[n(3)]
    pub no_imported_secrets: bool,
    /// Importing a key or a version that is not wrapped under import parameters. The receiving node checks this.
    #[n(4)]
    pub no_plain_imports: bool,
}

impl KeyAdmission {
    /// Describes what is forbidden. Audit records contain these words, so they must not change.
    pub fn forbidden(self) -> Vec<&'static str> {
        let Self {
            no_generated_keys,
            no_generated_secrets,
            no_imported_keys,
            no_imported_secrets,
            no_plain_imports,
        } = self;
        let all = [
            (no_generated_keys, "generated keys"),
            (no_generated_secrets, "generated secrets"),
            (no_imported_keys, "imported keys"),
            (no_imported_secrets, "imported secrets"),
            (no_plain_imports, "unwrapped imports"),
        ];
        all.into_iter().filter_map(|(is_forbidden, name)| is_forbidden.then_some(name)).collect()
    }
}

/// An IP network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Network(#[n(0)] IpAddr, #[n(1)] u8);

impl Network {
    fn contains(self, inner: Self) -> bool {
        let [outer, inner] = [self, inner].map(|it| IpNet::new(it.0, it.1).ok());
        outer.zip(inner).is_some_and(|(outer, inner)| outer.contains(&inner))
    }
}

impl FromStr for Network {
    type Err = ipnet::AddrParseError;

    /// Parses CIDR notation, or a single address.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let network = text.parse::<IpAddr>().map(IpNet::from).or_else(|_| text.parse())?;
        Ok(Self(network.addr(), network.prefix_len()))
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.0, self.1)
    }
}

impl InstanceRules {
    /// Returns the name of the rule that keeps a client at `address` out, if one does.
    pub fn refusing(&self, address: Option<IpAddr>) -> Option<&'static str> {
        let address = address.map(|address| address.to_canonical());
        let is_private = address.is_some_and(|address| match address {
            IpAddr::V4(it) => it.is_private() || it.is_loopback() || it.is_link_local(),
            IpAddr::V6(it) => {
                it.is_unique_local() || it.is_loopback() || it.is_unicast_link_local()
            }
        });
        let contains = |network: &Network| {
            IpNet::new(network.0, network.1)
                .is_ok_and(|net| address.is_some_and(|it| net.contains(&it)))
        };
        let networks = self.networks.as_deref().unwrap_or_default();
        if self.private_only == Some(true) && !is_private {
            Some("private_only")
        } else {
            (!networks.is_empty() && !networks.iter().any(contains)).then_some("networks")
        }
    }

    /// Whether this change admits an address or a kind of key that `present` refuses.
    pub(crate) fn loosens(&self, present: &Self) -> bool {
        let allowed = present.networks.as_deref().unwrap_or_default();
        let is_allowed = |new: &Network| allowed.iter().any(|outer| outer.contains(*new));
        let adds_addresses = self.networks.as_ref().is_some_and(|new| {
            !allowed.is_empty() && (new.is_empty() || !new.iter().all(is_allowed))
        });

        let forbidden = present.admission.unwrap_or_default().forbidden();
        let adds_kinds = self
            .admission
            .is_some_and(|new| forbidden.iter().any(|kind| !new.forbidden().contains(kind)));

        let goes_public = present.private_only == Some(true) && self.private_only == Some(false);
        adds_addresses || adds_kinds || goes_public
    }

    /// Adds the restrictions of `later` to these rules, for a restore.
    pub(crate) fn tightened(self, later: Self) -> Self {
        let (a, b) = (self.admission.unwrap_or_default(), later.admission.unwrap_or_default());
        let admission = KeyAdmission {
            no_generated_keys: a.no_generated_keys || b.no_generated_keys,
            no_generated_secrets: a.no_generated_secrets || b.no_generated_secrets,
            no_imported_keys: a.no_imported_keys || b.no_imported_keys,
            no_imported_secrets: a.no_imported_secrets || b.no_imported_secrets,
            no_plain_imports: a.no_plain_imports || b.no_plain_imports,
        };
        let (networks, private_only) = self.narrowed(&later);
        Self {
            rotate_every_ms: later.rotate_every_ms.filter(|ms| *ms > 0).or(self.rotate_every_ms),
            admission: self.admission.or(later.admission).map(|_| admission),
            metrics: self.metrics,
            networks,
            private_only,
        }
    }

    /// Returns the network rules that admit what both admit. If no address would be left, these rules stay as they are.
    fn narrowed(&self, later: &Self) -> (Option<Vec<Network>>, Option<bool>) {
        let [ours, theirs] = [self, later].map(|it| it.networks.as_deref().unwrap_or_default());
        let private_only = self.private_only.max(later.private_only);
        if ours.is_empty() && theirs.is_empty() {
            return (self.networks.clone(), private_only);
        }
        let is_in = |it: &Network, all: &[Network]| {
            all.is_empty() || all.iter().any(|outer| outer.contains(*it))
        };
        let mut common: Vec<Network> =
            theirs.iter().filter(|it| is_in(it, ours)).copied().collect();
        let rest = ours.iter().filter(|it| is_in(it, theirs) && !common.contains(it));
        common.extend(rest.copied().collect::<Vec<_>>());
        common.truncate(limits::NETWORKS_PER_INSTANCE);
        let both = Self { networks: Some(common.clone()), private_only, ..Self::default() };
        let is_unchanged_privacy = self.private_only == later.private_only;
        match common.iter().any(|it| is_unchanged_privacy || both.refusing(Some(it.0)).is_none()) {
            true => (both.networks, private_only),
            false => (self.networks.clone(), self.private_only),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_neither_widens_the_networks_nor_leaves_none() {
        let rules = |(networks, private): (&str, bool)| InstanceRules {
            networks: Some(networks.split_whitespace().map(|it| it.parse().unwrap()).collect()),
            private_only: Some(private),
            ..Default::default()
        };
        for (backup, later, restored) in [
            (("10.1.0.0/16", false), ("0.0.0.0/0", false), ("10.1.0.0/16", false)),
            (("10.1.0.0/16", false), ("10.1.2.0/24 10.2.0.0/16", false), ("10.1.2.0/24", false)),
            (("10.1.0.0/16", false), ("10.2.0.0/16", false), ("10.1.0.0/16", false)),
            (("10.1.0.0/16", false), ("", true), ("10.1.0.0/16", true)),
            (("", false), ("10.2.0.0/16", false), ("10.2.0.0/16", false)),
            (("", true), ("203.0.113.0/24", false), ("", true)),
        ] {
            assert_eq!(rules(backup).tightened(rules(later)), rules(restored), "{later:?}");
        }
    }

    #[test]
    fn an_address_must_satisfy_both_rules() {
        let networks =
            Some(["10.1.0.0/16", "192.0.2.7", "fd00::/8"].map(|it| it.parse().unwrap()).into());
        let rules = InstanceRules { networks, private_only: Some(true), ..Default::default() };
        for (address, rule) in [
            ("10.1.2.3", None),
            ("::ffff:10.1.2.3", None),
            ("fd00::1", None),
            ("10.2.0.1", Some("networks")),
            ("192.0.2.7", Some("private_only")),
        ] {
            assert_eq!(rules.refusing(address.parse().ok()), rule, "{address}");
        }
        assert!(
            rules.refusing(None).is_some() && InstanceRules::default().refusing(None).is_none()
        );
    }
}
