//! Reads from the cluster what shows which providers the API server has.

use std::collections::BTreeSet;

use bytes::Bytes;
use client::{Client, Reason, prefix_end};
use proto::etcdserverpb as pb;

use super::{
    judge::{Evidence, InFile, Signs},
    provider::Provider,
};
use crate::{error::Error, objects::split, server::ApiServer};

/// The number of objects in a page, at most. The first page has one, which usually decides.
const PAGE_KEYS_MAX: i64 = 256;
/// An API server announces each of its processes in a Lease with such a name.
const SERVER_LEASES: &str = "leases/kube-system/apiserver-";

/// The cluster.
#[derive(Clone, Copy)]
pub struct Store<'a> {
    /// Its client.
    pub client: &'a Client,
    /// The prefixes that are undone, which the user may read.
    pub prefixes: &'a [Vec<u8>],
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
    async fn range(&self, request: pb::RangeRequest) -> Result<Option<pb::RangeResponse>, Error> {
        match self.client.range(request).await {
            Err(error) if error.reason() == Some(Reason::PermissionDenied) => Ok(None),
            read => Ok(Some(read?)),
        }
    }

    /// Reads the objects below the prefix of a resource, until all wanted providers were seen.
    pub(super) async fn evidence(
        &self,
        server: &ApiServer,
        root: &str,
        resource: &[u8],
        wanted: &BTreeSet<&Provider>,
    ) -> Result<Evidence, Error> {
        let (mut evidence, mut prefixes) = (Evidence::default(), vec![resource]);
        while let Some(prefix) = prefixes.pop() {
            let mut request = pb::RangeRequest { limit: 1, ..below(prefix) };
            while !wanted.iter().all(|provider| evidence.seen.contains(*provider)) {
                let Some(page) = self.range(request.clone()).await? else {
                    if !std::mem::replace(&mut evidence.is_partial, true) {
                        prefixes.extend(
                            self.prefixes.iter().map(Vec::as_slice).filter(|own| own.starts_with(resource)),
                        );
                    }
                    break;
                };
                for pair in &page.kvs {
                    let provider = Provider::of(&pair.value);
                    if evidence.seen.insert(provider.clone())
                        && let Some(InFile::Absent | InFile::OtherSecret) =
                            server.in_file(&server.object(root, pair.clone()))
                    {
                        evidence.not_in_file = Some(provider);
                    }
                }
                let Some(last) = page.kvs.last().filter(|_| page.more) else { break };
                request.key = after(&last.key);
                request.limit = PAGE_KEYS_MAX.min(4 * request.limit);
            }
        }
        Ok(evidence)
    }

    /// Looks at the first object of each resource, and at the API servers' Leases.
    pub(super) async fn signs(&self, root: &str) -> Result<Signs, Error> {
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
    pub(super) async fn lacks_version(
        &self,
        server: &ApiServer,
        root: &str,
        definition: &str,
        version: &str,
    ) -> Result<bool, Error> {
        let page =
            self.range(pb::RangeRequest { key: definition.to_owned().into(), ..Default::default() }).await?;
        let pair = page.and_then(|mut page| page.kvs.pop());
        Ok(pair.is_some_and(|pair| server.object(root, pair).lacks_version(version)))
    }
}
