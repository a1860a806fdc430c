//! The schema of a custom resource as it is kept.

use std::{io::Read, ops::Deref, sync::OnceLock};

use crypto::digest::{Digest, SHA256, digest};
use flate2::{
    Compression,
    bufread::{DeflateDecoder, DeflateEncoder},
};
use kube_json::Value;

use crate::{json, object::STORED_DEPTH_MAX};

/// Schemas repeat themselves, so a quick level of compression is enough.
const LEVEL: u32 = 2;

/// An `openAPIV3Schema`. Its tree takes several times the memory of its text, and many CRDs of a cluster have no object.
/// So it stays compressed text until an object needs it.
#[derive(Debug)]
pub struct Root {
    deflated: Box<[u8]>,
    digest: Digest,
    tree: OnceLock<Value>,
}

impl Root {
    #[must_use]
    pub fn new(tree: &Value) -> Root {
        let text = tree.to_vec();
        let deflated = read_all(DeflateEncoder::new(&text[..], Compression::new(LEVEL))).as_slice().into();
        Root { digest: digest(&SHA256, &text), deflated, tree: OnceLock::new() }
    }

    /// A hash of the schema.
    pub fn digest(&self) -> &[u8] {
        self.digest.as_ref()
    }

    /// A tree that is not kept.
    pub(crate) fn to_tree(&self) -> Value {
        let text = read_all(DeflateDecoder::new(&self.deflated[..]));
        json::value(&text, STORED_DEPTH_MAX).expect("it was written from the tree of a stored object")
    }
}

impl Deref for Root {
    type Target = Value;

    fn deref(&self) -> &Value {
        self.tree.get_or_init(|| self.to_tree())
    }
}

fn read_all(mut reader: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes).expect("it reads memory that this module has written");
    bytes
}
