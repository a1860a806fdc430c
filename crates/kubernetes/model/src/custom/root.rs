//! The schema of a custom resource as it is kept.

use std::{ops::Deref, sync::OnceLock};

use kube_json::Value;
use ring::digest::{Digest, SHA256, digest};

use crate::{json, object::STORED_DEPTH_MAX};

/// An `openAPIV3Schema`. Its tree takes several times the memory of its text, and many CRDs of a cluster have no object.
/// So it stays text until an object needs it.
#[derive(Debug)]
pub struct Root {
    text: Box<[u8]>,
    digest: Digest,
    tree: OnceLock<Value>,
}

impl Root {
    #[must_use]
    pub fn new(tree: &Value) -> Root {
        let text = tree.to_vec();
        Root { digest: digest(&SHA256, &text), text: text.as_slice().into(), tree: OnceLock::new() }
    }

    /// A hash of the schema.
    pub fn digest(&self) -> &[u8] {
        self.digest.as_ref()
    }

    /// A tree that is not kept.
    pub(crate) fn to_tree(&self) -> Value {
        json::value(&self.text, STORED_DEPTH_MAX).expect("it was written from the tree of a stored object")
    }
}

impl Deref for Root {
    type Target = Value;

    fn deref(&self) -> &Value {
        self.tree.get_or_init(|| self.to_tree())
    }
}
