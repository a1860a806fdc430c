//! The objects that a namespace and some resources name. Resources are written as for kubectl: `deployments/web`,
//! `deploy/web` or `secrets`.

use bytes::Bytes;
use kube_model::{
    catalog::Catalog,
    names::{self, Format},
    object::texts,
};

use crate::{
    error::Error,
    objects::{NAMESPACES, Object, split},
};

/// A namespace, or some objects in it.
#[derive(Debug)]
pub struct Selection {
    /// The API server's prefix, with a slash at its end.
    pub root: String,
    /// The name of the namespace.
    pub namespace: String,
    /// None means all objects.
    pub(crate) items: Vec<Item>,
}

/// A resource, or one object of it.
#[derive(Debug)]
pub(crate) struct Item {
    /// As the user wrote it.
    pub(crate) text: String,
    /// The name of the resource in lower case, and its group if one is given.
    word: String,
    group: Option<String>,
    /// The path of the built-in resource with that name, or of a custom one that has it as a singular or a short name.
    path: Option<String>,
    /// `None` for all objects of the resource.
    name: Option<String>,
}

impl Selection {
    /// Checks the names, and resolves those of built-in resources.
    ///
    /// # Errors
    /// `Invalid`.
    pub fn parse(root: &str, namespace: &str, resources: &[String]) -> Result<Selection, Error> {
        if names::problem(Format::DnsLabel, namespace).is_some() {
            return Err(Error::Invalid {
                what: format!("{namespace:?} is not the name of a namespace"),
                next: "one name of lower-case letters, digits and dashes".to_owned(),
            });
        }
        let catalog = Catalog::built_in();
        let items =
            resources.iter().map(|text| Item::parse(text.trim(), &catalog)).collect::<Result<_, _>>()?;
        Ok(Selection { root: root.to_owned(), namespace: namespace.to_owned(), items })
    }

    /// Resolves the singular and the short names of a CRD.
    pub(crate) fn learn(&mut self, definition: &Object) {
        let Some((plural, group)) = definition.name().split_once('.') else { return };
        let mut words = texts(&definition.tree, "spec.names.shortNames");
        words.push(definition.text("spec.names.singular").to_owned());
        for item in self.items.iter_mut().filter(|item| item.is_in(group) && words.contains(&item.word)) {
            item.path.get_or_insert_with(|| format!("{group}/{plural}"));
        }
    }

    /// The key of the Namespace.
    #[must_use]
    pub fn namespace_key(&self) -> Bytes {
        format!("{}{NAMESPACES}/{}", self.root, self.namespace).into()
    }

    /// The user's word for the object, if exactly one is named.
    #[must_use]
    pub fn only_object(&self) -> Option<&str> {
        match &self.items[..] {
            [Item { text, name: Some(_), .. }] => Some(text),
            _ => None,
        }
    }

    /// Whether a key is that of a named object.
    #[must_use]
    pub fn names(&self, key: &[u8]) -> bool {
        if self.items.is_empty() {
            self.locate(key).is_some() || self.namespace_key() == key
        } else {
            self.items.iter().any(|item| self.is_named_by(item, key))
        }
    }

    pub(crate) fn is_named_by(&self, item: &Item, key: &[u8]) -> bool {
        self.locate(key).is_some_and(|(path, name)| {
            let is_plural = |(group, plural): (&str, &str)| item.is_in(group) && plural == item.word;
            item.path.as_ref().map_or_else(|| path.split_once('/').is_some_and(is_plural), |own| own == path)
                && item.name.as_ref().is_none_or(|own| own == name)
        })
    }

    /// The path and the name of an object in the namespace. Events tell of a time that is over, and do not count.
    fn locate<'a>(&self, key: &'a [u8]) -> Option<(&'a str, &'a str)> {
        let (path, rest) = split(str::from_utf8(key).ok()?.strip_prefix(&self.root)?);
        let (namespace, name) = rest.split_once('/')?;
        (namespace == self.namespace && path != "events").then_some((path, name))
    }
}

impl Item {
    fn parse(text: &str, catalog: &Catalog) -> Result<Item, Error> {
        let (resource, name) =
            text.split_once('/').map_or((text, None), |(resource, name)| (resource, Some(name)));
        if resource.is_empty() || name.is_some_and(|name| name.is_empty() || name.contains('/')) {
            return Err(Error::Invalid {
                what: format!("--resource does not accept {text:?}"),
                next: "RESOURCE or RESOURCE/NAME, such as deployments/web".to_owned(),
            });
        }
        let resource = resource.to_lowercase();
        let (word, group) =
            resource.split_once('.').map_or((&*resource, None), |(word, group)| (word, Some(group)));
        let built_in = catalog.preferred().find(|own| {
            let mut names = [&own.plural, &own.singular].into_iter().chain(&own.short_names);
            own.namespaced && group.is_none_or(|group| group == own.group) && names.any(|name| name == word)
        });
        Ok(Item {
            text: text.to_owned(),
            word: word.to_owned(),
            group: group.map(str::to_owned),
            path: built_in.map(|resource| resource.storage.path.clone()),
            name: name.map(str::to_owned),
        })
    }

    fn is_in(&self, group: &str) -> bool {
        self.group.as_ref().is_none_or(|own| own == group)
    }
}
