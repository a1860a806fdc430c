//! A stored object, with its labels and selectable fields beside its bytes.
//!
//! The labels and fields are extracted when a selector first needs them, and are then reused by every list and watch.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    ops::Deref,
    sync::{Arc, Mutex},
};

use kube_json::Value;
use kube_model::{
    catalog::Resource,
    codec,
    object::at,
    selector::{self, Selector},
    status::Result,
};
use mainstay_client::Entry;
use os::IgnorePoison;

/// Maximum number of extracts that an object caches: labels and fields, for two versions of its resource.
const EXTRACTS_MAX: usize = 4;

/// An entry of the store in the cache.
#[derive(Debug)]
pub struct Object {
    entry: Entry,
    /// The extracts, oldest first, each with the ID of its [`Selection`] and part.
    extracts: Mutex<Vec<(u64, Texts)>>,
}

/// Strings in one allocation, each with a four-byte length prefix.
#[derive(Clone, Debug, Default)]
struct Texts(Arc<[u8]>);

impl Texts {
    fn new(texts: impl Iterator<Item = impl AsRef<str>>) -> Texts {
        let mut bytes = Vec::new();
        for text in texts {
            bytes.extend(u32::try_from(text.as_ref().len()).unwrap_or(u32::MAX).to_le_bytes());
            bytes.extend(text.as_ref().as_bytes());
        }
        Texts(bytes.into())
    }

    fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let (length, behind) = rest.split_first_chunk()?;
            let text;
            (text, rest) = behind.split_at_checked(u32::from_le_bytes(*length) as usize)?;
            Some(text)
        })
    }

    fn get(&self, index: usize) -> &[u8] {
        self.iter().nth(index).unwrap_or_default()
    }

    /// The strings alternate between keys and values.
    fn pairs(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut texts = self.iter();
        std::iter::from_fn(move || texts.next().zip(texts.next()))
    }
}

impl Object {
    pub(crate) fn new(entry: Entry) -> Arc<Object> {
        Arc::new(Object { entry, extracts: Mutex::default() })
    }

    fn extract(&self, id: u64) -> Option<Texts> {
        let extracts = self.extracts.lock().ignore_poison();
        extracts.iter().find(|(known, _)| *known == id).map(|(_, texts)| texts.clone())
    }

    fn keep(&self, id: u64, texts: Texts) {
        let mut extracts = self.extracts.lock().ignore_poison();
        extracts.retain(|(known, _)| *known != id);
        if extracts.len() == EXTRACTS_MAX {
            extracts.remove(0);
        }
        extracts.reserve_exact(1);
        extracts.push((id, texts));
    }
}

impl Deref for Object {
    type Target = Entry;

    fn deref(&self) -> &Entry {
        &self.entry
    }
}

#[derive(Clone, Copy, Debug)]
enum Part {
    Labels,
    Fields,
}

/// Where an object has the value of a field.
#[derive(Clone, Copy, Debug)]
enum Source {
    /// In its key: the part with this number, counted from the end.
    Key(usize),
    /// In [`Part::Fields`], at this index.
    Field(usize),
    /// The value is empty.
    Nowhere,
}

/// A selector for the objects of a resource in one of its versions.
#[derive(Clone, Debug)]
pub struct Selection {
    selector: Selector,
    /// One for each path of the selector.
    sources: Vec<Source>,
    /// Identifies the version and the state of the definition, which together determine the fields.
    id: u64,
}

impl Selection {
    /// All methods must be called with this resource.
    pub fn new(resource: &Resource, selector: Selector) -> Selection {
        let mut hasher = DefaultHasher::new();
        (&resource.group, &resource.version, &resource.definition).hash(&mut hasher);
        let source = |path| match path {
            "metadata.name" => Source::Key(0),
            "metadata.namespace" if resource.namespaced => Source::Key(1),
            "metadata.namespace" => Source::Nowhere,
            path => index_of(resource, path).map_or(Source::Nowhere, Source::Field),
        };
        Selection { sources: selector.paths().map(source).collect(), selector, id: hasher.finish() << 1 }
    }

    /// The selector.
    pub fn selector(&self) -> &Selector {
        &self.selector
    }

    /// An ID that is shared by all selections that see objects in the same form.
    pub fn version_id(&self) -> u64 {
        self.id
    }

    /// Whether the selector selects an object. The object is decoded unless it [is known](Selection::knows).
    ///
    /// # Errors
    /// `InternalError` when it cannot be decoded.
    pub fn matches(&self, resource: &Resource, object: &Object) -> Result<bool> {
        if self.selector.is_empty() {
            return Ok(true);
        }
        let part = |part: Part| self.needs(part).then(|| self.part(resource, object, part)).transpose();
        let fields = part(Part::Fields)?;
        let value = |source: &Source| match (*source, &fields) {
            (Source::Key(number), _) => {
                object.key.rsplit(|byte| *byte == b'/').nth(number).unwrap_or_default()
            }
            (Source::Field(index), Some(fields)) => fields.get(index),
            _ => &[],
        };
        if !self.selector.matches_fields(self.sources.iter().map(value)) {
            return Ok(false);
        }
        let Some(labels) = part(Part::Labels)? else { return Ok(true) };
        // Uses a binary search over the sorted keys, since a selector and an object can both have thousands of keys.
        let labels: Vec<(&[u8], &[u8])> = labels.pairs().collect();
        Ok(self.selector.matches_labels(&|key| {
            let at = labels.binary_search_by_key(&key.as_bytes(), |(key, _)| key).ok()?;
            str::from_utf8(labels[at].1).ok()
        }))
    }

    /// Whether [`Selection::matches`] does not have to decode the object.
    pub fn knows(&self, object: &Object) -> bool {
        let knows = |part: Part| !self.needs(part) || object.extract(self.id | part as u64).is_some();
        knows(Part::Labels) && knows(Part::Fields)
    }

    /// Takes the labels and fields of an object from its decoded form. This is for objects that a webhook converts.
    pub fn learn(&self, resource: &Resource, object: &Object, decoded: &Value) {
        for part in [Part::Labels, Part::Fields] {
            object.keep(self.id | part as u64, extract(resource, decoded, part));
        }
    }

    /// The value of a selectable field.
    pub(crate) fn field(&self, resource: &Resource, object: &Object, path: &str) -> Option<String> {
        let fields = self.part(resource, object, Part::Fields).ok()?;
        Some(String::from_utf8_lossy(fields.get(index_of(resource, path)?)).into_owned())
    }

    fn needs(&self, part: Part) -> bool {
        match part {
            Part::Labels => self.selector.has_labels(),
            Part::Fields => self.sources.iter().any(|source| matches!(source, Source::Field(_))),
        }
    }

    fn part(&self, resource: &Resource, object: &Object, part: Part) -> Result<Texts> {
        let id = self.id | part as u64;
        if let Some(texts) = object.extract(id) {
            return Ok(texts);
        }
        #[cfg(test)]
        DECODED.set(DECODED.get() + 1);
        let names = match part {
            Part::Labels => vec!["metadata.labels"],
            Part::Fields => resource.selectable.iter().flat_map(|field| selector::paths_of(field)).collect(),
        };
        let decoded = codec::glance(resource, crate::raw(object), &names)?;
        let texts = extract(resource, &decoded, part);
        object.keep(id, texts.clone());
        Ok(texts)
    }
}

fn index_of(resource: &Resource, path: &str) -> Option<usize> {
    resource.selectable.iter().position(|known| known == path)
}

fn extract(resource: &Resource, decoded: &Value, part: Part) -> Texts {
    match part {
        Part::Labels => {
            let labels = at(decoded, "metadata.labels").and_then(Value::as_object).into_iter().flatten();
            let mut labels: Vec<[&str; 2]> =
                labels.filter_map(|(key, value)| Some([key.as_str(), value.as_str()?])).collect();
            labels.sort_unstable();
            Texts::new(labels.into_iter().flatten())
        }
        Part::Fields => Texts::new(resource.selectable.iter().map(|path| selector::field(decoded, path))),
    }
}

#[cfg(test)]
thread_local! {
    /// How often this thread has decoded an object.
    pub(crate) static DECODED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}
