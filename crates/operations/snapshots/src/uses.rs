//! What a store is used for, as far as that needs a step after a restore or a recovery.

use keyspace::Own;
use serde::{Deserialize, Serialize};

/// The prefixes of kube-apiserver and of OpenShift, and the key that an API server writes under any prefix.
const KUBERNETES: [&str; 3] = ["/registry/", "/kubernetes.io/", "compact_rev_key"];

/// See the module.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uses {
    /// Whether it has keys of Kubernetes.
    pub kubernetes: bool,
    /// Whether it has lists of revoked certificates.
    pub revocations: bool,
}

impl Uses {
    /// Asks whether the store has keys with certain prefixes.
    pub fn of(has_prefix: impl Fn(&str) -> bool) -> Uses {
        Uses {
            revocations: has_prefix(Own::Revocation.prefix()),
            kubernetes: KUBERNETES.into_iter().any(has_prefix),
        }
    }

    /// Takes one key of the store.
    pub fn add(&mut self, key: &[u8]) {
        let found = Uses::of(|prefix| key.starts_with(prefix.as_bytes()));
        self.kubernetes |= found.kubernetes;
        self.revocations |= found.revocations;
    }
}
