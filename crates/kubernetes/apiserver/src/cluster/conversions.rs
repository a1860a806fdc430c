//! Keeps what conversion webhooks have made of stored objects. Informers can then start while the operator that converts
//! their objects is away.

use std::{collections::BTreeMap, sync::Mutex};

use bytes::Bytes;
use kube_json::Value;
use kube_model::{json, object::STORED_DEPTH_MAX};
use kube_storage::{Entry, Revision, Store};
use os::IgnorePoison;

/// The memory of a conversion apart from its texts.
const OVERHEAD_BYTES: usize = 256;

/// When the budget is used up, further conversions are not kept. Evicting others would only make each list convert
/// everything.
#[derive(Debug)]
pub(crate) struct Conversions {
    bytes_max: usize,
    kept: Mutex<Kept>,
}

#[derive(Debug, Default)]
struct Kept {
    /// By the key in the store, and the version that was asked for.
    all: BTreeMap<(String, String), Conversion>,
    bytes: usize,
}

#[derive(Debug)]
struct Conversion {
    revision: Revision,
    /// A hash of the webhook and of what it was sent.
    question: String,
    /// JSON.
    answer: Bytes,
}

fn size_of(key: &str, conversion: &Conversion) -> usize {
    OVERHEAD_BYTES + key.len() + conversion.answer.len()
}

impl Conversions {
    pub(crate) fn new(bytes_max: usize) -> Conversions {
        Conversions { bytes_max, kept: Mutex::default() }
    }

    pub(super) fn get(&self, entry: &Entry, version: &str, question: &str) -> Option<Value> {
        let kept = self.kept.lock().ignore_poison();
        let known = kept.all.get(&(entry.key.to_string(), version.to_owned()));
        let answer = known.filter(|known| known.question == question)?.answer.clone();
        drop(kept);
        json::value(&answer, STORED_DEPTH_MAX).ok()
    }

    pub(super) fn keep(&self, entry: &Entry, version: &str, question: String, answer: &Value) {
        let answer = answer.to_vec().into_boxed_slice().into();
        let new = Conversion { revision: entry.mod_revision, question, answer };
        let key = (entry.key.to_string(), version.to_owned());
        let mut kept = self.kept.lock().ignore_poison();
        let old = kept.all.get(&key);
        let bytes = kept.bytes + size_of(&key.0, &new) - old.map_or(0, |old| size_of(&key.0, old));
        // A watch that catches up converts earlier states.
        if bytes <= self.bytes_max && old.is_none_or(|old| old.revision <= new.revision) {
            kept.all.insert(key, new);
            kept.bytes = bytes;
        }
    }

    /// Frees the conversions of objects that have changed, or are gone.
    pub(crate) fn forget_outdated(&self, store: &Store) {
        let mut kept = self.kept.lock().ignore_poison();
        kept.all.retain(|(key, _), own| {
            store.cached(key).get(key).is_some_and(|entry| entry.mod_revision == own.revision)
        });
        kept.bytes = kept.all.iter().map(|((key, _), own)| size_of(key, own)).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_state_is_kept_within_the_budget() {
        let entry = |key: &str, revision| Entry {
            key: key.into(),
            value: "".into(),
            create_revision: Revision(1),
            mod_revision: Revision(revision),
            version: 1,
            lease: None,
        };
        let conversions = Conversions::new(OVERHEAD_BYTES * 3 / 2);
        let all = [("a", 1, "first"), ("a", 3, "third"), ("a", 2, "second"), ("b", 4, "other")];
        for (key, revision, question) in all {
            conversions.keep(&entry(key, revision), "v1", question.to_owned(), &Value::Null);
        }
        let is_kept =
            |(key, revision, question)| conversions.get(&entry(key, revision), "v1", question).is_some();
        assert_eq!(all.map(is_kept), [false, true, false, false]);
    }
}
