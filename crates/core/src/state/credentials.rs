//! Access to the indexes of credentials and services, and to the last uses of credentials.

use super::record_store::Table;
use super::table_keys::prefix_end;
use super::{State, StateMut, decode_record};
use crate::access::last_use::CredentialUseRecord;
use crate::access::model::PrincipalRecord;
use crate::approvals::signing::SigningKey;
use crate::ids::PrincipalId;
use crate::instances::model::InstanceRecord;
use std::ops::Bound;

impl State<'_> {
    /// Returns up to `limit` credentials other than tokens whose id begins with `prefix`, with their owners.
    pub(crate) fn credentials_from(
        &self,
        prefix: &str,
        limit: usize,
    ) -> Vec<(String, PrincipalId)> {
        let end = prefix_end(prefix.as_bytes());
        let to = end.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let found =
            self.0.range(Table::CertificateNames, Bound::Included(prefix.as_bytes()), to, limit);
        let entry = |(id, owner): (Vec<u8>, Vec<u8>)| {
            (String::from_utf8_lossy(&id).into_owned(), decode_record(&owner))
        };
        found.into_iter().map(entry).collect()
    }

    /// Returns the services of an instance, in order of their names.
    pub fn services(&self, instance: &InstanceRecord) -> Vec<PrincipalRecord> {
        // The character `0` follows the slash.
        let [from, to] = ["/", "0"].map(|end| [&instance.name, end].concat().into_bytes());
        let (from, to) = (Bound::Included(&from[..]), Bound::Excluded(&to[..]));
        let names = self.0.range(Table::PrincipalNames, from, to, usize::MAX);
        names.into_iter().filter_map(|(_, id)| self.principal(decode_record(&id))).collect()
    }

    /// Returns the id of the credential that has the same key pair as `key`, as a security key or as an ordinary one.
    pub(crate) fn registered_form(&self, key: &SigningKey) -> Option<String> {
        key.id_prefixes().iter().find_map(|prefix| Some(self.credentials_from(prefix, 1).pop()?.0))
    }

    /// Returns when the token or other credential with this id last authenticated a call, if that is recorded.
    pub fn credential_used_at_ms(&self, id: &str) -> Option<u64> {
        self.credential_use(id).map(|it| it.at_ms)
    }

    /// Returns what is recorded about the use of the token or other credential with this id.
    pub fn credential_use(&self, id: &str) -> Option<CredentialUseRecord> {
        self.read(Table::CredentialUses, id.as_bytes())
    }
}

impl StateMut<'_> {
    /// Writes the last use of a credential.
    pub(crate) fn put_credential_use(&mut self, id: &str, record: &CredentialUseRecord) {
        self.put(Table::CredentialUses, id.as_bytes(), record);
    }
}
