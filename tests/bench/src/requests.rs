//! The requests of a load, as one client makes them.

mod page;

use anyhow::{Context, Result, ensure};
use bytes::{Bytes, BytesMut};
use prost::Message;
use proto::etcdserverpb::{
    Compare, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
    compare::{CompareResult, CompareTarget, TargetUnion},
    request_op::Request,
    response_op::Response,
};

use self::page::Page;
use crate::{
    client::{Client, PREFIX},
    load::{Kind, Load, Progress},
};

const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";
const STREAM: &str = "/etcdserverpb.KV/RangeStream";
pub(crate) const TXN: &str = "/etcdserverpb.KV/Txn";
const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
const PAGE: i64 = 500;
const HOUR: i64 = 3600;

/// The common prefix of all keys, and the end of its range.
pub(crate) const PREFIX_KEY: &str = "/registry/bench/";
pub(crate) const PREFIX_END: &str = "/registry/bench0";

pub(crate) fn key(number: u64) -> String {
    format!("{PREFIX_KEY}namespace/object-{number:0DIGITS$}")
}

const DIGITS: usize = 10;

/// Replaces the number in the key of an encoded request. The key is its first field, after a tag and a length.
fn renumber(request: &mut [u8], mut number: u64) {
    let end = 2 + usize::from(request[1]);
    for digit in request[end - DIGITS..end].iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

/// A client that makes one request after the other.
pub(crate) struct Worker {
    client: Client,
    load: Load,
    /// Number of the worker, and of the key that it updates.
    number: u64,
    /// The last known revision of that key.
    revision: i64,
    /// The last put or get, encoded. The next request differs only in the number in its key.
    request: Vec<u8>,
}

impl Worker {
    pub(crate) fn new(client: Client, load: Load, number: u64) -> Worker {
        Worker { client, load, number, revision: 0, request: Vec::new() }
    }

    /// Makes one request and reads the whole reply.
    pub(crate) async fn ask(&mut self, number: u64, progress: &Progress) -> Result<()> {
        let drawn = if self.load.keys == 0 { number } else { progress.random() % self.load.keys };
        match self.load.kind {
            Kind::Put => {
                if self.request.is_empty() {
                    let put = PutRequest { key: key(0).into(), value: self.value(), ..PutRequest::default() };
                    self.request = put.encode_to_vec();
                }
                self.repeat(PUT, drawn).await?;
            }
            Kind::Get => self.get(drawn, false).await?,
            Kind::SerializableGet => self.get(drawn, true).await?,
            Kind::Update => self.update().await?,
            Kind::List => {
                let len = self.client.count(RANGE, &all().encode_to_vec()).await?;
                ensure!(len > 1_000_000, "the list has only {len} bytes");
            }
            Kind::StreamedList => {
                let len = self.client.count(STREAM, &all().encode_to_vec()).await?;
                ensure!(len > 1_000_000, "the list has only {len} bytes");
            }
            Kind::PagedList => self.pages().await?,
            Kind::Grant => self.grant().await?,
            Kind::Kubernetes => match progress.random() % 1000 {
                0..560 => self.get(drawn, false).await?,
                560..960 => self.update().await?,
                960..985 => self.grant().await?,
                _ => {
                    let page = RangeRequest { limit: PAGE, ..all() };
                    self.client.count(RANGE, &page.encode_to_vec()).await?;
                }
            },
        }
        Ok(())
    }

    fn value(&self) -> Bytes {
        vec![b'v'; self.load.value_bytes].into()
    }

    async fn get(&mut self, drawn: u64, serializable: bool) -> Result<()> {
        if self.request.is_empty() {
            let range = RangeRequest { key: key(0).into(), serializable, ..RangeRequest::default() };
            self.request = range.encode_to_vec();
        }
        self.repeat(RANGE, drawn).await
    }

    async fn repeat(&mut self, path: &'static str, drawn: u64) -> Result<()> {
        renumber(&mut self.request, drawn);
        self.client.count(path, &self.request).await?;
        Ok(())
    }

    async fn grant(&self) -> Result<()> {
        let grant = LeaseGrantRequest { ttl: HOUR, ..LeaseGrantRequest::default() };
        self.client.call(GRANT, &grant.encode_to_vec()).await?;
        Ok(())
    }

    async fn update(&mut self) -> Result<()> {
        let txn = update(key(self.number).into(), self.revision, self.value());
        let reply = self.client.call(TXN, &txn.encode_to_vec()).await?;
        let reply = TxnResponse::decode(message(reply)?)?;
        self.revision = if reply.succeeded {
            reply.header.context("a reply without a header")?.revision
        } else {
            let read = reply.responses.into_iter().next().and_then(|response| response.response);
            let Some(Response::ResponseRange(range)) = read else {
                anyhow::bail!("the reply contains no range")
            };
            range.kvs.first().map_or(0, |pair| pair.mod_revision)
        };
        Ok(())
    }

    /// Reads all pages of a list at one revision.
    async fn pages(&self) -> Result<()> {
        let mut from = Bytes::from_static(PREFIX_KEY.as_bytes());
        let mut revision = 0;
        let mut read = 0;
        loop {
            let range = RangeRequest { key: from, limit: PAGE, revision, ..all() };
            let mut body = self.client.begin(RANGE, &range.encode_to_vec(), true).await?;
            let mut page = Page::default();
            while let Some(chunk) = body.chunk().await? {
                page.feed(&chunk)?;
            }
            read += page.rows;
            let reply = page.with_last_row()?;
            revision = reply.header.context("a reply without a header")?.revision;
            let Some(last) = reply.kvs.last().filter(|_| reply.more) else { break };
            from = [&last.key[..], &[0]].concat().into();
        }
        ensure!(read >= 1_000, "the list has only {read} keys");
        Ok(())
    }
}

/// The transaction of kube-apiserver: a put if the key still has this revision, and otherwise a get.
pub(crate) fn update(key: Bytes, revision: i64, value: Bytes) -> TxnRequest {
    let compare = Compare {
        result: CompareResult::Equal as i32,
        target: CompareTarget::Mod as i32,
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Compare::default()
    };
    let put = PutRequest { key: key.clone(), value, ..PutRequest::default() };
    let range = RangeRequest { key, ..RangeRequest::default() };
    TxnRequest {
        compare: vec![compare],
        success: vec![RequestOp { request: Some(Request::RequestPut(put)) }],
        failure: vec![RequestOp { request: Some(Request::RequestRange(range)) }],
    }
}

fn all() -> RangeRequest {
    RangeRequest { key: PREFIX_KEY.into(), range_end: PREFIX_END.into(), ..RangeRequest::default() }
}

/// The message in a unary reply.
pub(crate) fn message(reply: BytesMut) -> Result<Bytes> {
    ensure!(reply.len() >= PREFIX, "the reply has only {} bytes", reply.len());
    Ok(reply.freeze().slice(PREFIX..))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_gets_another_key() {
        let put = |number| PutRequest { key: key(number).into(), value: "v".into(), ..PutRequest::default() };
        let mut request = put(0).encode_to_vec();
        for number in [9_876_543_210, 7] {
            renumber(&mut request, number);
            assert_eq!(request, put(number).encode_to_vec());
        }
    }
}
