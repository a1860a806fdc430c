//! The users of simple tokens, readable without asking the core.

use std::{
    collections::HashMap,
    sync::{Arc, RwLock},
};

use os::IgnorePoison;

/// Users by token. Only the core writes them, because it decides whether a token is valid. Other threads only
/// look up names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Holders(Arc<RwLock<HashMap<Arc<str>, Arc<str>>>>);

impl Holders {
    pub(crate) fn user_of(&self, token: &str) -> Option<Arc<str>> {
        self.0.read().ignore_poison().get(token).cloned()
    }

    /// Changes the map.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut HashMap<Arc<str>, Arc<str>>) -> T) -> T {
        change(&mut self.0.write().ignore_poison())
    }
}
