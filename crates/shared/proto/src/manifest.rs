//! The canonical form of a manifest, which nodes and approvers hash.

use crate::v1::Manifest;
use prost::Message;

impl Manifest {
    /// Removes the addresses and secrets of webhooks.
    #[must_use]
    pub fn without_secrets(mut self) -> Self {
        for webhook in self.subscriptions.iter_mut().filter_map(|it| it.webhook.as_mut()) {
            (webhook.url, webhook.secret) = Default::default();
        }
        self
    }

    /// Returns bytes that depend neither on secrets nor on the order of the entries.
    pub fn canonical_bytes(&self) -> Vec<u8> {
        let mut sorted = self.clone().without_secrets();
        sorted.owns.sort();
        sorted.instances.sort_by_cached_key(Message::encode_to_vec);
        sorted.key_rings.sort_by_cached_key(Message::encode_to_vec);
        sorted.keys.sort_by_cached_key(Message::encode_to_vec);
        sorted.principals.sort_by_cached_key(Message::encode_to_vec);
        sorted.groups.sort_by_cached_key(Message::encode_to_vec);
        sorted.bindings.sort_by_cached_key(Message::encode_to_vec);
        sorted.issuers.sort_by_cached_key(Message::encode_to_vec);
        sorted.policies.sort_by_cached_key(Message::encode_to_vec);
        sorted.subscriptions.sort_by_cached_key(Message::encode_to_vec);
        sorted.encode_to_vec()
    }
}
