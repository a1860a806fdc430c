//! The budget for stored objects, all of which are in the cache.
//!
//! As with accounts, a namespace may hold only a multiple of what remains free. So the namespace that fills the server is
//! refused first, and the others go on.

use kube_storage::Store;

use super::MIB;

/// How many times the free memory a namespace may hold.
const SHARE: usize = 3;

/// The memory of the objects in all stores.
pub(crate) fn used(store: &Store) -> usize {
    store.all().map(|store| store.cache.bytes()).sum()
}

/// Whether a namespace can be beyond its share.
pub(crate) fn is_tight(store: &Store, budget: usize) -> bool {
    used(store) > budget / (SHARE + 1) * SHARE
}

/// Checks that a key may get a value of this length.
///
/// # Errors
/// Says what is full, and what to do.
pub(crate) fn check(store: &Store, budget: usize, key: &str, len: usize) -> Result<(), String> {
    if !is_tight(store, budget) || store.cached(key).get(key).is_some_and(|old| old.value.len() >= len) {
        return Ok(());
    }
    let own: usize = store.all().map(|store| store.cache.bytes_beside(key)).sum();
    let free = budget.saturating_sub(used(store));
    if own + len <= free.saturating_mul(SHARE) {
        return Ok(());
    }
    Err(format!(
        "the server is short of memory for stored objects: this namespace or cluster-wide resource has {} MiB, and {} of \
         {} MiB are free. Delete objects, or raise the server's memory limit",
        own / MIB,
        free / MIB,
        budget / MIB
    ))
}
