//! Lets the steps of one short task share connections, although each step opens its own client.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use crate::{Client, Settings};

/// Further clients are not kept. A survey needs up to three for each member.
const KEPT_MAX: usize = 64;

/// Keeps the clients that are opened with its [settings](Reuse::settings), until it is dropped.
#[derive(Debug, Default)]
pub struct Reuse(Arc<Mutex<Vec<Client>>>);

/// Refers to a [`Reuse`], or by default to none.
#[derive(Clone, Debug, Default)]
pub struct Reused(Weak<Mutex<Vec<Client>>>);

impl Reuse {
    /// With these settings, and those derived from them, [`Client::open`] returns the same client for equal settings.
    #[must_use]
    pub fn settings(&self, settings: &Settings) -> Settings {
        Settings { reused: Reused(Arc::downgrade(&self.0)), ..settings.clone() }
    }
}

impl PartialEq for Reused {
    fn eq(&self, other: &Reused) -> bool {
        self.0.ptr_eq(&other.0)
    }
}

impl Reused {
    /// A client whose last attempt has failed is not returned, so that the next error is that of a new connection.
    pub(crate) fn find(&self, settings: &Settings) -> Option<Client> {
        let kept = self.0.upgrade()?;
        let kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.iter().find(|client| client.settings() == settings && client.trouble().is_none()).cloned()
    }

    pub(crate) fn keep(&self, client: &Client) {
        let Some(kept) = self.0.upgrade() else { return };
        let mut kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.len() < KEPT_MAX {
            kept.push(client.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without a login, opening a client connects to nothing.
    #[tokio::test]
    async fn only_equal_settings_share_a_client_and_only_for_a_while() {
        let are_shared = async |one: &Settings, other: &Settings| {
            let (one, other) = (Client::open(one).await.unwrap(), Client::open(other).await.unwrap());
            std::ptr::eq(one.settings(), other.settings())
        };
        let (reuse, plain) = (Reuse::default(), Settings::default());
        let settings = reuse.settings(&plain);
        assert!(are_shared(&settings, &settings).await && !are_shared(&plain, &plain).await);
        assert!(!are_shared(&settings, &settings.only("127.0.0.1:1")).await);
        assert!(!are_shared(&settings, &Settings { token: Some("other".into()), ..settings.clone() }).await);
        drop(reuse);
        assert!(!are_shared(&settings, &settings).await);
    }
}
