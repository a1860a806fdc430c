//! Reads from the cluster what shows which providers the API server has.

use std::collections::BTreeSet;

use bytes::Bytes;
use client::{Client, Reason, prefix_end};
use kube_model::object::{list, text};
use proto::{etcdserverpb as pb, mvccpb::KeyValue};

use super::{
    judge::{Evidence, Signs},
    provider::Provider,
};
use crate::{
    fail::Done,
    kubernetes::{self, Decoded, split},
};

/// The number of objects in a page, at most. The first page has one, which usually decides.
const PAGE_KEYS_MAX: i64 = 256;
/// An API server announces each of its processes in a Lease with such a name.
const SERVER_LEASES: &str = "leases/kube-system/apiserver-";

/// The cluster.
#[derive(Clone, Copy)]
pub(crate) struct Store<'a> {
    pub(crate) client: &'a Client,
    /// The prefixes that are undone, which the user may read.
    pub(crate) prefixes: &'a [Vec<u8>],
}

fn below(prefix: &[u8]) -> pb::RangeRequest {
    let range_end = prefix_end(prefix).into();
    pb::RangeRequest { key: Bytes::copy_from_slice(prefix), range_end, ..Default::default() }
}

fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

impl Store<'_> {
    /// `None` if the user may not read the range.
    async fn range(&self, request: pb::RangeRequest) -> Done<Option<pb::RangeResponse>> {
        match self.client.range(request).await {
            Err(error) if error.reason() == Some(Reason::PermissionDenied) => Ok(None),
            read => Ok(Some(read?)),
        }
    }

    /// Reads the objects below the prefix of a resource, until all wanted providers were seen.
    pub(super) async fn evidence(&self, resource: &[u8], wanted: &BTreeSet<&Provider>) -> Done<Evidence> {
        let mut evidence = Evidence::default();
        if !self.scan(resource, wanted, &mut evidence.seen).await? {
            evidence.is_partial = true;
            for prefix in self.prefixes.iter().filter(|prefix| prefix.starts_with(resource)) {
                self.scan(prefix, wanted, &mut evidence.seen).await?;
            }
        }
        Ok(evidence)
    }

    /// Returns whether the user may read the prefix.
    async fn scan(
        &self,
        prefix: &[u8],
        wanted: &BTreeSet<&Provider>,
        seen: &mut BTreeSet<Provider>,
    ) -> Done<bool> {
        let mut request = pb::RangeRequest { limit: 1, ..below(prefix) };
        while !wanted.iter().all(|provider| seen.contains(*provider)) {
            let Some(page) = self.range(request.clone()).await? else { return Ok(false) };
            seen.extend(page.kvs.iter().map(|pair| Provider::of(&pair.value)));
            let Some(last) = page.kvs.last().filter(|_| page.more) else { break };
            request.key = after(&last.key);
            request.limit = PAGE_KEYS_MAX.min(4 * request.limit);
        }
        Ok(true)
    }

    /// Looks at the first object of each resource, and at the API servers' Leases.
    pub(super) async fn signs(&self, root: &str) -> Done<Signs> {
        let mut signs = Signs::default();
        let mut request = pb::RangeRequest { limit: 1, ..below(root.as_bytes()) };
        while let Some(first) = self.range(request.clone()).await?.and_then(|mut page| page.kvs.pop()) {
            let id = String::from_utf8_lossy(first.key.get(root.len()..).unwrap_or_default());
            let (path, _) = split(&id);
            if Provider::of(&first.value) != Provider::Identity {
                signs.encrypted.insert(path.to_owned());
            }
            let resource = format!("{root}{path}/");
            request.key = if first.key.starts_with(resource.as_bytes()) {
                prefix_end(resource.as_bytes()).into()
            } else {
                after(&first.key)
            };
        }
        let leases =
            pb::RangeRequest { count_only: true, ..below(format!("{root}{SERVER_LEASES}").as_bytes()) };
        signs.has_announced_server = self.range(leases).await?.is_some_and(|page| page.count > 0);
        Ok(signs)
    }

    /// Whether a CRD exists, and lacks a version.
    pub(super) async fn lacks_version(&self, definition: &str, version: &str) -> Done<bool> {
        let page =
            self.range(pb::RangeRequest { key: definition.to_owned().into(), ..Default::default() }).await?;
        let definition = page.and_then(|page| object(page.kvs.first()?));
        Ok(definition
            .is_some_and(|own| list(&own, "spec.versions").iter().all(|own| text(own, "name") != version)))
    }
}

fn object(pair: &KeyValue) -> Option<kube_json::Value> {
    if let Decoded::Object(tree) = kubernetes::decode(&pair.value) { Some(tree) } else { None }
}
