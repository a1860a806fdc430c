//! Keeps the documents that list all APIs until an API changes. Every run of kubectl asks for them.

use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;
use kube_model::{catalog::Catalog, status::Result};
use os::IgnorePoison;

use crate::{
    aggregated::{self, Aggregated},
    tag::tag_of,
};

/// A document in compact JSON.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Listing {
    CoreResources,
    Resources,
    Groups,
    Schemas,
}

#[derive(Clone, Debug)]
pub(crate) struct Document {
    pub(crate) text: Bytes,
    /// A hash of the text.
    pub(crate) tag: String,
}

/// What a document was built from. The weak references keep the addresses from being used again.
#[derive(Debug)]
struct Sources {
    catalog: Weak<Catalog>,
    remotes: Vec<(Weak<aggregated::Remote>, Option<Weak<aggregated::Documents>>)>,
}

impl Sources {
    fn of(catalog: &Arc<Catalog>, aggregated: &Aggregated) -> Sources {
        let of_remote = |remote: &Arc<aggregated::Remote>| {
            (Arc::downgrade(remote), remote.documents().as_ref().map(Arc::downgrade))
        };
        Sources {
            catalog: Arc::downgrade(catalog),
            remotes: aggregated.all().values().map(of_remote).collect(),
        }
    }

    fn is_same(&self, other: &Sources) -> bool {
        let addresses = |sources: &Sources| -> Vec<_> {
            sources
                .remotes
                .iter()
                .map(|(remote, documents)| (remote.as_ptr(), documents.as_ref().map(Weak::as_ptr)))
                .collect()
        };
        self.catalog.ptr_eq(&other.catalog) && addresses(self) == addresses(other)
    }
}

/// One for each [`Listing`].
#[derive(Debug, Default)]
pub(crate) struct Documents([Mutex<Option<(Sources, Document)>>; 4]);

impl Documents {
    /// Other requests for the same document wait while `build` runs.
    pub(crate) fn get(
        &self,
        listing: Listing,
        catalog: &Arc<Catalog>,
        aggregated: &Aggregated,
        build: impl FnOnce() -> Result<Vec<u8>>,
    ) -> Result<Document> {
        let sources = Sources::of(catalog, aggregated);
        let mut kept = self.0[listing as usize].lock().ignore_poison();
        if let Some((_, document)) = kept.as_ref().filter(|(known, _)| known.is_same(&sources)) {
            return Ok(document.clone());
        }
        let text = Bytes::from(build()?.into_boxed_slice());
        let document = Document { tag: tag_of(&text), text };
        *kept = Some((sources, document.clone()));
        Ok(document)
    }
}
