//! Keeps the OpenAPI documents that clients have asked for. Building one takes many times as long as sending it, but
//! they have megabytes and are needed in bursts, so they are dropped after a quiet time.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use os::IgnorePoison;
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until},
};

use crate::memory::compact;

/// How long a document is kept after the last request for it.
const UNUSED_TIME_MAX: Duration = Duration::from_secs(60);

/// Names a document.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    V2Json,
    V2Protobuf,
    V3 { group: String, version: String },
    Gzipped(Box<Name>),
}

#[derive(Debug)]
struct Kept {
    tag: String,
    /// Empty while the document is built.
    bytes: Arc<OnceLock<Bytes>>,
    used: Instant,
}

impl Kept {
    fn size(&self) -> usize {
        self.bytes.get().map_or(0, Bytes::len)
    }
}

#[derive(Debug)]
pub(crate) struct OpenApiCache {
    bytes_max: usize,
    kept: Mutex<BTreeMap<Name, Kept>>,
    added: Notify,
}

impl OpenApiCache {
    pub(crate) fn new(bytes_max: usize) -> OpenApiCache {
        OpenApiCache { bytes_max, kept: Mutex::default(), added: Notify::new() }
    }

    /// A document that changes only with `tag`. Other requests for the same document wait while `build` runs.
    pub(crate) fn get(&self, name: &Name, tag: &str, build: impl FnOnce() -> Vec<u8>) -> Bytes {
        let bytes = {
            let mut kept = self.kept.lock().ignore_poison();
            let bytes = kept
                .remove(name)
                .filter(|known| known.tag == tag)
                .map(|known| known.bytes)
                .unwrap_or_default();
            kept.insert(
                name.clone(),
                Kept { tag: tag.to_owned(), bytes: Arc::clone(&bytes), used: Instant::now() },
            );
            bytes
        };
        if let Some(bytes) = bytes.get() {
            return bytes.clone();
        }
        self.added.notify_one();
        let bytes = bytes.get_or_init(|| compact(build().into())).clone();
        self.trim();
        bytes
    }

    /// Drops the documents that have not been used for the longest time, until the rest fit.
    fn trim(&self) {
        let mut kept = self.kept.lock().ignore_poison();
        // A document that can never fit must not displace the others.
        kept.retain(|_, own| own.size() <= self.bytes_max);
        while kept.values().map(Kept::size).sum::<usize>() > self.bytes_max {
            let oldest = kept.iter().min_by_key(|(_, own)| own.used).map(|(name, _)| name.clone());
            kept.retain(|name, _| Some(name) != oldest.as_ref());
        }
    }

    /// Drops unused documents. Never returns, and has no timer while there are none.
    pub(crate) async fn expire(&self) {
        loop {
            match self.drop_unused(Instant::now()) {
                Some(next) => sleep_until(next).await,
                None => self.added.notified().await,
            }
        }
    }

    /// Returns when the next document is due.
    fn drop_unused(&self, now: Instant) -> Option<Instant> {
        let mut kept = self.kept.lock().ignore_poison();
        kept.retain(|_, own| now < own.used + UNUSED_TIME_MAX);
        kept.values().map(|own| own.used + UNUSED_TIME_MAX).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_built(cache: &OpenApiCache, group: &str, tag: &str, len: usize) -> bool {
        let mut is_built = false;
        let text = format!("{:len$}", [group, tag].concat());
        let bytes = cache.get(&Name::V3 { group: group.to_owned(), version: "v1".to_owned() }, tag, || {
            is_built = true;
            text.clone().into()
        });
        assert_eq!(bytes, text);
        is_built
    }

    #[test]
    fn a_document_is_built_again_only_for_another_tag() {
        let cache = OpenApiCache::new(100);
        let built = [("a", "1"), ("b", "1"), ("a", "1"), ("a", "2"), ("a", "2"), ("b", "1"), ("a", "1")]
            .map(|(group, tag)| is_built(&cache, group, tag, 10));
        assert_eq!(built, [true, true, false, true, false, false, true]);
    }

    #[test]
    fn the_documents_that_were_used_last_stay_within_the_bound() {
        let cache = OpenApiCache::new(100);
        for (group, len, expected) in [
            ("b", 50, true),
            ("a", 50, true),
            ("huge", 101, true),
            ("huge", 101, true),
            ("a", 50, false),
            ("b", 50, false),
            ("c", 50, true),
            ("b", 50, false),
            ("a", 50, true),
        ] {
            assert_eq!(is_built(&cache, group, "", len), expected, "{group}");
        }
    }

    #[test]
    fn a_document_is_dropped_after_a_quiet_time() {
        let cache = OpenApiCache::new(100);
        assert!(is_built(&cache, "a", "", 10));
        let due = cache.drop_unused(Instant::now()).unwrap();
        assert_eq!(cache.drop_unused(due - Duration::from_secs(1)), Some(due));
        assert_eq!(cache.drop_unused(due), None);
        assert!(is_built(&cache, "a", "", 10));
    }
}
