//! Lists objects at one revision of the store, in pages if requested.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use mainstay_cache::Snapshot;
use mainstay_client::Entry;
use serde_json::{Value, json};

use super::Call;
use crate::{
    codec, converters,
    copies::Copies,
    media::Media,
    query::Query,
    selector::Selector,
    status::{Cause, Named, Result, Status},
    store::At,
    types::TypeId,
};

const TOKEN_VERSION: &str = "meta.k8s.io/v1";
/// Number of objects that are converted at once, before the selector is applied.
const CONVERTED: usize = 500;

/// One page of a list, with its metadata.
#[derive(Debug)]
pub(crate) struct Listed<T = Value> {
    pub(crate) items: Vec<T>,
    pub(crate) revision: i64,
    pub(crate) next: Option<String>,
    pub(crate) remaining: Option<usize>,
}

impl<T> Listed<T> {
    fn new(revision: i64) -> Listed<T> {
        Listed { items: Vec::new(), revision, next: None, remaining: None }
    }

    /// The `metadata` of the list.
    pub(crate) fn metadata(&self) -> Value {
        let mut metadata = json!({"resourceVersion": self.revision.to_string()});
        if let Some(next) = &self.next {
            metadata["continue"] = next.as_str().into();
        }
        if let Some(remaining) = self.remaining {
            metadata["remainingItemCount"] = remaining.into();
        }
        metadata
    }
}

/// The content of a `continue` token.
#[derive(Debug, PartialEq)]
struct Token {
    revision: i64,
    /// The first key of the next page, without the prefix of the list. A token can therefore not point
    /// outside its list.
    start: String,
}

impl Token {
    fn write(&self) -> String {
        URL_SAFE_NO_PAD
            .encode(json!({"v": TOKEN_VERSION, "rv": self.revision, "start": self.start}).to_string())
    }

    fn read(text: &str) -> Result<Token> {
        let parts = URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok();
        let parts: Option<Value> = parts.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let token = parts.and_then(|parts| {
            let start = parts["start"].as_str().filter(|start| !start.is_empty())?.to_owned();
            Some(Token { revision: parts["rv"].as_i64()?, start }).filter(|_| parts["v"] == TOKEN_VERSION)
        });
        token.ok_or_else(|| Status::bad_request("continue key is not valid: this server did not create it"))
    }
}

/// The state of the store that the query parameters request.
pub(super) fn state_of(query: &Query) -> Result<At> {
    let version = query.get("resourceVersion").unwrap_or_default();
    let number = match version {
        "" => None,
        text => Some(text.parse::<i64>().ok().filter(|number| *number >= 0).ok_or_else(|| {
            Status::bad_request(format!("resourceVersion: Invalid value: {text:?}: it is not a number"))
        })?),
    };
    let wrong = |why: &str| {
        let cause = Cause::forbidden("resourceVersionMatch", why);
        Status::invalid(Named { group: "meta.k8s.io", kind: "ListOptions" }, "", vec![cause])
    };
    match (query.get("resourceVersionMatch"), number) {
        (None, None) => Ok(At::Latest),
        (None | Some("NotOlderThan"), Some(0)) => Ok(At::Any),
        // For compatibility, a limit without `resourceVersionMatch` requests exactly this revision.
        (None, Some(revision)) if query.get("limit").is_some_and(|limit| limit != "0") => {
            Ok(At::Exactly(revision))
        }
        (None | Some("NotOlderThan"), Some(revision)) => Ok(At::NotOlder(revision)),
        (Some("Exact"), Some(0)) => {
            Err(wrong("resourceVersionMatch \"Exact\" is forbidden for resourceVersion \"0\""))
        }
        (Some("Exact"), Some(revision)) => Ok(At::Exactly(revision)),
        (Some(_), None) => Err(wrong("resourceVersionMatch is forbidden unless resourceVersion is provided")),
        (Some(other), _) => Err(Status::bad_request(format!("invalid resourceVersionMatch {other:?}"))),
    }
}

pub(super) fn selector(call: &Call<'_>) -> Result<Selector> {
    let mut selector =
        Selector::read(call.resource, call.query.get("labelSelector"), call.query.get("fieldSelector"))?;
    if !call.target.name.is_empty() {
        // A path below `/watch` can name a single object.
        let one = format!("metadata.name={}", call.target.name);
        selector = Selector::read(call.resource, call.query.get("labelSelector"), Some(&one))?;
    }
    Ok(selector)
}

/// The maximum number of objects, from the parameter `limit`.
pub(super) fn limit_of(query: &Query) -> Result<usize> {
    match query.get("limit").map(str::parse::<usize>) {
        None | Some(Ok(0)) => Ok(usize::MAX),
        Some(Ok(limit)) => Ok(limit),
        Some(Err(_)) => Err(Status::bad_request("limit must be a number")),
    }
}

/// The objects that the request selects.
pub(crate) async fn list(call: &Call<'_>) -> Result<Listed> {
    let mut listed = collect(call, true, |entry, object| object.map_or_else(|| call.load(entry), Ok)).await?;
    converters::bring(call.shared, call.resource, &mut listed.items).await?;
    Ok(listed)
}

/// Like [`list`], for a built-in kind. Returns the list encoded in JSON or protobuf.
pub(crate) async fn list_copied(call: &Call<'_>, id: TypeId, media: Media) -> Result<Bytes> {
    let mut copies = Copies::new(call.resource, id, media);
    let listed = collect(call, false, |entry, _| copies.add(entry)).await?;
    Ok(copies.finish(&listed.metadata()))
}

/// `take` converts an entry to an item. With `objects`, it also gets the decoded object, if the selector needed it.
async fn collect<T>(
    call: &Call<'_>,
    objects: bool,
    take: impl FnMut(&Entry, Option<Value>) -> Result<T>,
) -> Result<Listed<T>> {
    if !call.is_stored() {
        return Ok(Listed::new(call.shared.store.cache.any().revision().0));
    }
    let selector = selector(call)?;
    let limit = limit_of(call.query)?;
    let token = call.query.get("continue").map(Token::read).transpose()?;
    let at = match &token {
        Some(token) => At::Exactly(token.revision),
        None => state_of(call.query)?,
    };
    let state = call.shared.store.state(at).await.map_err(|status| match (&token, status.code) {
        (Some(_), 410) => Status::expired(
            "The provided continue parameter is too old to display a consistent list result. You must start a new list without the continue parameter.",
        ),
        _ => status,
    })?;
    let page = Page::new(call, state.revision().0, selector, limit, objects);
    page.read(&state, token.as_ref(), take).await
}

/// All objects that the request selects, in their current state.
pub(super) async fn select(call: &Call<'_>) -> Result<(Vec<Value>, i64)> {
    let state = call.shared.store.state(At::Latest).await?;
    let take = |entry: &Entry, object: Option<Value>| object.map_or_else(|| call.load(entry), Ok);
    let page = Page::new(call, state.revision().0, selector(call)?, usize::MAX, true);
    let listed = page.read(&state, None, take).await?;
    Ok((listed.items, listed.revision))
}

/// A page that is being filled.
struct Page<'c, T> {
    call: &'c Call<'c>,
    selector: Selector,
    /// The maximum number of objects.
    limit: usize,
    /// Whether `take` needs decoded objects. They must then have all fields.
    objects: bool,
    /// The prefix of all keys.
    prefix: String,
    /// The key of the last item on a full page, without the prefix.
    last: Option<String>,
    listed: Listed<T>,
}

impl<'c, T> Page<'c, T> {
    fn new(
        call: &'c Call<'c>,
        revision: i64,
        selector: Selector,
        limit: usize,
        objects: bool,
    ) -> Page<'c, T> {
        let prefix = call.shared.store.prefix_of(&call.resource.storage, call.namespace());
        Page { call, selector, limit, objects, prefix, last: None, listed: Listed::new(revision) }
    }

    /// Reads the page that begins at a token.
    async fn read(
        mut self,
        state: &Snapshot,
        from: Option<&Token>,
        mut take: impl FnMut(&Entry, Option<Value>) -> Result<T>,
    ) -> Result<Listed<T>> {
        let (call, prefix) = (self.call, self.prefix.clone());
        let start = format!("{prefix}{}", from.map_or("", |token| token.start.as_str()));
        let mut entries = state.prefix(&prefix).skip_while(|entry| *entry.key < *start.as_bytes());
        if call.resource.converter.is_none() || self.selector.is_empty() {
            self.fill(entries, &mut take)?;
            return Ok(self.listed);
        }
        // The selector refers to fields in the requested version, so objects are converted first.
        loop {
            let mut part: Vec<Entry> = entries.by_ref().take(CONVERTED).cloned().collect();
            converters::entries(call.shared, call.resource, part.iter_mut()).await?;
            if part.is_empty() || self.fill(part.iter(), &mut take)? {
                return Ok(self.listed);
            }
        }
    }

    /// Adds the selected entries. Returns whether the page is full and more objects follow.
    fn fill<'e>(
        &mut self,
        mut entries: impl Iterator<Item = &'e Entry>,
        take: &mut impl FnMut(&Entry, Option<Value>) -> Result<T>,
    ) -> Result<bool> {
        while let Some(entry) = entries.next() {
            let object = self.judged(entry)?;
            if object.as_ref().is_some_and(|object| !self.selector.fits(object)) {
                continue;
            }
            let listed = &mut self.listed;
            if listed.items.len() == self.limit {
                let revision = listed.revision;
                listed.next = self.last.take().map(|last| Token { revision, start: last + "\0" }.write());
                listed.remaining = self.selector.is_empty().then(|| entries.count() + 1);
                return Ok(true);
            }
            if listed.items.len() + 1 == self.limit {
                self.last = Some(String::from_utf8_lossy(&entry.key[self.prefix.len()..]).into_owned());
            }
            listed.items.push(take(entry, object.filter(|_| self.objects))?);
        }
        Ok(false)
    }

    /// Decodes the object if the selector needs it.
    fn judged(&self, entry: &Entry) -> Result<Option<Value>> {
        if self.selector.is_empty() {
            return Ok(None);
        }
        if self.objects {
            return self.call.load(entry).map(Some);
        }
        let parts = self.selector.parts();
        codec::glance(self.call.resource, &entry.value, entry.mod_revision.0, &parts).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens() {
        let token = Token { revision: 5, start: "ns/a\0".into() };
        assert_eq!(Token::read(&token.write()).unwrap(), token);
        assert!(["", "x", "e30"].into_iter().all(|text| Token::read(text).unwrap_err().code == 400));
    }

    #[test]
    fn limits() {
        let limit = |query: &str| limit_of(&Query::parse(query));
        assert_eq!((limit("limit=5"), limit("limit=0"), limit("")), (Ok(5), Ok(usize::MAX), Ok(usize::MAX)));
        assert!(limit("limit=some").is_err());
    }

    #[test]
    fn states() {
        let state = |query: &str| state_of(&Query::parse(query));
        for (query, expected) in [
            ("", At::Latest),
            ("resourceVersion=0", At::Any),
            ("resourceVersion=5", At::NotOlder(5)),
            ("resourceVersion=5&limit=1", At::Exactly(5)),
            ("resourceVersion=5&resourceVersionMatch=Exact", At::Exactly(5)),
            ("resourceVersion=5&limit=1&resourceVersionMatch=NotOlderThan", At::NotOlder(5)),
        ] {
            assert_eq!(state(query).unwrap(), expected, "{query}");
        }
        for query in [
            "resourceVersion=x",
            "resourceVersionMatch=Exact",
            "resourceVersion=0&resourceVersionMatch=Exact",
            "resourceVersion=1&resourceVersionMatch=x",
        ] {
            assert!(state(query).is_err(), "{query}");
        }
    }
}
