//! Reads and writes the objects of a backup, in the same way for all providers.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read, Write},
};

use bytes::Bytes;
use http::{Method, StatusCode};
use object_store::{
    GetOptions, GetRange, GetResult, MultipartId, ObjectStore, PutMode,
    list::{PaginatedListOptions, PaginatedListStore},
    multipart::MultipartStore,
    path::Path,
};
use reqwest::Url;
use serde::Deserialize;
use snapshots::Stream;

use super::{
    Provider,
    address::encode,
    refusal::{Action, Failure},
    transport::Transport,
};
use crate::{Time, decide::names::Name, location::Listed};

/// Size of the pieces in which objects are uploaded and downloaded.
const PIECE: u64 = 8 << 20;
/// Maximum number of parts of an object.
const PARTS_MAX: u64 = 10_000;
/// Milliseconds after which unfinished uploads of backups are removed. No upload takes this long.
const UNFINISHED: u64 = 24 * 3600 * 1000;

/// A client of `object_store`.
pub(super) trait Client: ObjectStore + MultipartStore + PaginatedListStore {}

impl<T: ObjectStore + MultipartStore + PaginatedListStore> Client for T {}

/// One bucket of a provider.
pub(super) struct Service {
    pub(super) client: Box<dyn Client>,
    /// The transport of `client`.
    pub(super) transport: Transport,
    /// The URL of the bucket.
    pub(super) url: Url,
    /// The server. Only set if other servers may have a bucket of the same name.
    pub(super) server: Option<String>,
}

/// See the module.
pub(super) struct Objects {
    provider: Provider,
    service: Service,
    /// The prefix of all names. Ends with a slash unless it is empty.
    prefix: String,
}

/// The list of unfinished uploads.
#[derive(Deserialize)]
struct Uploads {
    #[serde(default, rename = "Upload")]
    uploads: Vec<Upload>,
}

#[derive(Deserialize)]
struct Upload {
    #[serde(rename = "Key")]
    key: String,
    #[serde(rename = "UploadId")]
    id: String,
    #[serde(rename = "Initiated")]
    begun: String,
}

impl Objects {
    pub(super) fn new(provider: Provider, service: Service, prefix: String) -> Objects {
        Objects { provider, service, prefix }
    }

    fn path(&self, name: &str) -> io::Result<Path> {
        Path::parse(format!("{}{name}", self.prefix)).map_err(io::Error::other)
    }

    fn failed<E: Into<Failure>>(&self, action: Action) -> impl Fn(E) -> io::Error + use<E> {
        let provider = self.provider;
        move |error| error.into().explain(provider, action)
    }

    /// The name of an object within the backup; `None` for objects of other programs.
    fn name<'a>(&self, key: &'a str) -> Option<&'a str> {
        key.strip_prefix(&self.prefix).filter(|name| Name::parse(name).is_some())
    }

    /// Names and sizes of all objects that belong to backups. There may be millions of others in the same bucket.
    pub(super) async fn list(&self) -> io::Result<Vec<Listed>> {
        let mut found = BTreeMap::new();
        let mut tokens = BTreeSet::new();
        let mut page_token = None;
        loop {
            let options = PaginatedListOptions { page_token, ..PaginatedListOptions::default() };
            let page = self.service.client.list_paginated(Some(&self.prefix), options).await;
            let page = page.map_err(self.failed(Action::List))?;
            for object in page.result.objects {
                let Some(name) = self.name(object.location.as_ref()).map(str::to_owned) else { continue };
                // The version combines the timestamp and the ETag: timestamps may only have a resolution of seconds,
                // and some servers list no ETags.
                let tag = crc32c::crc32c(object.e_tag.unwrap_or_default().as_bytes());
                let version =
                    object.last_modified.timestamp_millis().cast_unsigned() ^ (u64::from(tag) << 32);
                found.insert(name.clone(), Listed { name, bytes: object.size, version });
            }
            page_token = page.page_token.filter(|token| !token.is_empty());
            match &page_token {
                None => return Ok(found.into_values().collect()),
                Some(token) if tokens.insert(token.clone()) => {}
                Some(_) => return Err(io::Error::other("the server repeats the same page of its list")),
            }
        }
    }

    /// The piece of an object that begins at `at`.
    async fn piece(&self, path: &Path, at: u64) -> Result<GetResult, Failure> {
        let range = Some(GetRange::Bounded(at..at + PIECE));
        let client = &self.service.client;
        let failure = match client.get_opts(path, GetOptions { range, ..GetOptions::default() }).await {
            Ok(piece) => return Ok(piece),
            Err(error) => Failure::from(error),
        };
        // Retries without a range, because an empty object has no first byte, and some servers ignore the range for a
        // small object.
        let is_empty =
            failure.refusal().is_some_and(|refusal| refusal.status == StatusCode::RANGE_NOT_SATISFIABLE);
        if at == 0 && (is_empty || matches!(failure, Failure::Unexpected(_))) {
            return Ok(client.get_opts(path, GetOptions::default()).await?);
        }
        Err(failure)
    }

    /// Whether a read was denied only because the object does not exist. Ceph does that if the permission to list is
    /// limited to a prefix.
    async fn is_hidden_absence(&self, path: &Path, failure: &Failure) -> bool {
        if self.provider != Provider::S3
            || failure.refusal().is_none_or(|refusal| refusal.code != "AccessDenied")
        {
            return false;
        }
        let page =
            self.service.client.list_paginated(Some(path.as_ref()), PaginatedListOptions::default()).await;
        page.is_ok_and(|page| page.result.objects.iter().all(|object| object.location != *path))
    }

    /// Writes an object to `out`, piece by piece.
    pub(super) async fn get(&self, name: &str, out: &mut (dyn Write + Send)) -> io::Result<()> {
        let path = self.path(name)?;
        let mut at = 0;
        let mut first = None;
        loop {
            let piece = match self.piece(&path, at).await {
                Err(failure) if self.is_hidden_absence(&path, &failure).await => {
                    return Err(io::Error::new(io::ErrorKind::NotFound, "it does not exist"));
                }
                piece => piece.map_err(self.failed(Action::Read))?,
            };
            let size = piece.meta.size;
            let end = piece.range.end;
            let version = (size, piece.meta.e_tag.clone());
            if *first.get_or_insert_with(|| version.clone()) != version {
                return Err(io::Error::other("it was replaced while it was read"));
            }
            let bytes = piece.bytes().await.map_err(self.failed(Action::Read))?;
            at += bytes.len() as u64;
            if at != end {
                return Err(io::Error::other("the server sends a different byte range than it announces"));
            }
            out.write_all(&bytes)?;
            if at >= size {
                return Ok(());
            }
        }
    }

    pub(super) async fn put(&self, name: &str, body: Bytes) -> io::Result<()> {
        let put =
            self.service.client.put_opts(&self.path(name)?, body.into(), PutMode::Overwrite.into()).await;
        put.map(drop).map_err(self.failed(Action::Write))
    }

    /// Like [`Objects::put`], but never replaces an existing object.
    pub(super) async fn create(&self, name: &str, body: Bytes) -> io::Result<()> {
        // Some servers ignore the condition below.
        match self.compare(name, &body).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            compared => return compared,
        }
        let created = self
            .service
            .client
            .put_opts(&self.path(name)?, body.clone().into(), PutMode::Create.into())
            .await;
        let Err(failure) = created.map_err(Failure::from) else { return Ok(()) };
        match failure.refusal().map(|refusal| (refusal.status, refusal.code.as_str())) {
            // An earlier attempt whose response was lost may have created the object.
            Some(
                (StatusCode::PRECONDITION_FAILED | StatusCode::NOT_MODIFIED, _) | (_, "BlobAlreadyExists"),
            ) => self.compare(name, &body).await,
            // Old servers do not support conditional requests. Alibaba's OSS says so with the status 400.
            Some((StatusCode::NOT_IMPLEMENTED, _) | (_, "NotImplemented")) => self.put(name, body).await,
            _ => Err(failure.explain(self.provider, Action::Write)),
        }
    }

    /// Fails with `AlreadyExists` if the object has different contents.
    async fn compare(&self, name: &str, body: &[u8]) -> io::Result<()> {
        let mut there = Vec::new();
        self.get(name, &mut there).await?;
        if there == body { Ok(()) } else { Err(io::ErrorKind::AlreadyExists.into()) }
    }

    /// Uploads a file. Large files are uploaded in parts, and the object appears once all of them are complete.
    pub(super) async fn upload(&self, name: &str, mut file: Stream) -> io::Result<()> {
        let length = file.size()?;
        let piece = PIECE.max(length / PARTS_MAX + 1);
        if length <= piece {
            return self.put(name, read_piece(&mut file, piece)?).await;
        }
        let client = &self.service.client;
        let path = self.path(name)?;
        let id = client.create_multipart(&path).await.map_err(self.failed(Action::Write))?;
        let sent = self.send_parts(&path, &id, file, piece).await;
        if sent.is_err() {
            // Frees the space of the uploaded parts. If this fails, `abort_unfinished` tries again later. The caller
            // gets the upload's error.
            let _ = client.abort_multipart(&path, &id).await;
        }
        sent
    }

    async fn send_parts(
        &self,
        path: &Path,
        id: &MultipartId,
        mut file: Stream,
        piece: u64,
    ) -> io::Result<()> {
        let client = &self.service.client;
        let mut parts = Vec::new();
        let mut length = 0;
        loop {
            let body = read_piece(&mut file, piece)?;
            if body.is_empty() {
                break;
            }
            length += body.len() as u64;
            let part = client.put_part(path, id, parts.len(), body.into()).await;
            parts.push(part.map_err(self.failed(Action::Write))?);
        }
        let Err(failure) = client.complete_multipart(path, id, parts).await.map_err(Failure::from) else {
            return Ok(());
        };
        // An earlier attempt whose response was lost may have completed the upload.
        let is_over = failure
            .refusal()
            .is_some_and(|refusal| ["NoSuchUpload", "InvalidBlockList"].contains(&&*refusal.code));
        if is_over && self.piece(path, length - 1).await.is_ok_and(|last| last.meta.size == length) {
            return Ok(());
        }
        Err(failure.explain(self.provider, Action::Write))
    }

    /// Succeeds if the object does not exist.
    pub(super) async fn remove(&self, name: &str) -> io::Result<()> {
        // `object_store` uses batch deletes, which not every server supports, and whose errors lack the server's
        // reason.
        let key = self.path(name)?;
        let removed = self.service.transport.request(Method::DELETE, &self.url(key.as_ref())).await;
        match removed.map_err(self.failed(Action::Delete)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn url(&self, key: &str) -> Url {
        let mut url = self.service.url.clone();
        let segments: Vec<String> = key.split('/').map(encode).collect();
        url.set_path(&format!("{}/{}", self.service.url.path().trim_end_matches('/'), segments.join("/")));
        url
    }

    /// Removes the uploaded parts of killed writers.
    pub(super) async fn abort_unfinished(&self) -> io::Result<()> {
        // Azure removes unfinished uploads by itself.
        if self.provider == Provider::Azure {
            return Ok(());
        }
        let mut url = self.service.url.clone();
        url.set_query(Some(&format!("prefix={}&uploads=", encode(&self.prefix))));
        let list = self.service.transport.request(Method::GET, &url).await.map_err(io::Error::other)?;
        let list: Uploads = quick_xml::de::from_reader(&*list).map_err(io::Error::other)?;
        let now = crate::clock();
        for Upload { key, id, begun } in list.uploads {
            let is_old = Time::parse(&begun).is_some_and(|begun| now.since(begun) > UNFINISHED);
            // Skips uploads of other programs, which may take longer.
            if let Some(name) = self.name(&key).filter(|_| is_old) {
                self.service
                    .client
                    .abort_multipart(&self.path(name)?, &id)
                    .await
                    .map_err(io::Error::other)?;
            }
        }
        Ok(())
    }
}

/// Reads up to `max` bytes of a file; fewer only at end of file.
fn read_piece(file: &mut Stream, max: u64) -> io::Result<Bytes> {
    let mut piece = Vec::new();
    file.take(max).read_to_end(&mut piece)?;
    Ok(piece.into())
}
