//! A cache of encoded watch events. Several watches of one resource then encode each event only once.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
};

use bytes::Bytes;
use mainstay_client::{Key, Revision};

use crate::{media::Form, status::Result};

/// Limits of the cache, in events and in bytes.
const EVENTS_MAX: usize = 64;
const BYTES_MAX: usize = 8 << 20;

/// The key of a cached event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) revision: Revision,
    pub(super) key: Key,
    /// Part of the key because some resources are served in several versions.
    pub(super) api_version: Arc<str>,
    pub(super) form: Form,
}

/// The most recent events.
#[derive(Debug, Default)]
pub(crate) struct Told(Mutex<VecDeque<(Place, Bytes)>>);

impl Told {
    /// Returns the cached event. If there is none, calls `write` and caches the result.
    pub(super) fn get(&self, place: &Place, write: impl FnOnce() -> Result<Vec<u8>>) -> Result<Bytes> {
        let known = |told: &VecDeque<(Place, Bytes)>| {
            told.iter().rev().find(|(known, _)| known == place).map(|(_, bytes)| bytes.clone())
        };
        if let Some(bytes) = known(&self.0.lock().unwrap_or_else(PoisonError::into_inner)) {
            return Ok(bytes);
        }
        // The lock is not held while the event is encoded. Two watches may encode the same event, which is
        // harmless.
        let bytes = Bytes::from(write()?);
        let mut told = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        told.push_back((place.clone(), bytes.clone()));
        while told.len() > EVENTS_MAX || told.iter().map(|(_, bytes)| bytes.len()).sum::<usize>() > BYTES_MAX
        {
            told.pop_front();
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_written_once() {
        let told = Told::default();
        let place = |revision| Place {
            revision: Revision(revision),
            key: "a".into(),
            api_version: "v1".into(),
            form: Form::default(),
        };
        assert_eq!(told.get(&place(1), || Ok(b"one".to_vec())).unwrap(), "one");
        assert_eq!(told.get(&place(1), || panic!("it is known")).unwrap(), "one");
        for revision in 2..=65 {
            told.get(&place(revision), || Ok(vec![0; 10])).unwrap();
        }
        assert_eq!(told.get(&place(1), || Ok(b"again".to_vec())).unwrap(), "again");
        told.get(&place(99), || Ok(vec![0; BYTES_MAX + 1])).unwrap();
        assert!(told.0.lock().unwrap().is_empty());
    }
}
