//! Lets the steps of one short task share connections, although each step opens its own client.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use mainstay_client::raw::Client;

/// Further clients are not kept. A survey needs up to three for each member.
const KEPT_MAX: usize = 64;

type Kept<Key> = Mutex<Vec<(Key, Client)>>;

/// Keeps clients until it is dropped. Their settings are the keys.
#[derive(Debug, Default)]
pub struct Reuse<Key>(Arc<Kept<Key>>);

/// Refers to a [`Reuse`], or by default to none.
#[derive(Clone, Debug, Default)]
pub struct Reused<Key>(Weak<Kept<Key>>);

impl<Key> Reuse<Key> {
    /// Equal settings with this handle get the same connections.
    pub fn handle(&self) -> Reused<Key> {
        Reused(Arc::downgrade(&self.0))
    }
}

impl<Key> PartialEq for Reused<Key> {
    fn eq(&self, other: &Reused<Key>) -> bool {
        self.0.ptr_eq(&other.0)
    }
}

impl<Key: Clone + PartialEq> Reused<Key> {
    /// A client whose last attempt has failed is not returned, so that the next error is that of a new connection.
    pub(crate) fn find(&self, key: &Key) -> Option<Client> {
        let kept = self.0.upgrade()?;
        let kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.iter()
            .find(|(own, client)| own == key && client.trouble().is_none())
            .map(|(_, client)| client.clone())
    }

    pub(crate) fn keep(&self, key: &Key, client: &Client) {
        let Some(kept) = self.0.upgrade() else { return };
        let mut kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.len() < KEPT_MAX {
            kept.push((key.clone(), client.clone()));
        }
    }
}
