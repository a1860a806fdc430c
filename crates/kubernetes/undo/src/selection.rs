//! The objects that a namespace, some resources, or both name. Resources are written as for kubectl: `deployments/web`,
//! `crd/tabs.example.com` or `secrets`. `helm/NAME` is a release of Helm.

use bytes::Bytes;
use kube_model::{
    catalog::Catalog,
    names::{self, Format},
    object::texts,
};

use crate::{
    error::Error,
    objects::{NAMESPACES, Object, SECRETS, release_of, split},
};

/// The resource of Helm's releases.
pub(crate) const HELM: &str = "helm";

/// A namespace, or some objects.
#[derive(Debug)]
pub struct Selection {
    /// The API server's prefix, with a slash at its end.
    pub root: String,
    /// The name of the namespace; `None` for the whole cluster.
    pub namespace: Option<String>,
    /// None means all objects.
    pub(crate) items: Vec<Item>,
}

/// A resource, or one object of it.
#[derive(Debug)]
pub(crate) struct Item {
    /// As the user wrote it.
    pub(crate) text: String,
    /// The name of the resource in lower case, and its group if one is given.
    pub(crate) word: String,
    group: Option<String>,
    /// The path of the built-in resource with that name, or of a custom one that has it as a singular or a short name.
    pub(crate) path: Option<String>,
    /// Known only for a built-in resource.
    pub(crate) is_namespaced: Option<bool>,
    /// `None` for all objects of the resource.
    name: Option<String>,
}

impl Selection {
    /// Checks the names, and resolves those of built-in resources.
    ///
    /// # Errors
    /// `Invalid`.
    pub fn parse(root: &str, namespace: Option<&str>, resources: &[String]) -> Result<Selection, Error> {
        if let Some(namespace) = namespace.filter(|name| names::problem(Format::DnsLabel, name).is_some()) {
            return Err(Error::Invalid {
                what: format!("{namespace:?} is not the name of a namespace"),
                next: "one name of lower-case letters, digits and dashes".to_owned(),
            });
        }
        let catalog = Catalog::built_in();
        let items: Vec<Item> =
            resources.iter().map(|text| Item::parse(text.trim(), &catalog)).collect::<Result<_, _>>()?;
        if let Some(item) = items.iter().find(|item| namespace.is_some() && item.is_namespaced == Some(false))
        {
            return Err(Error::Invalid {
                what: format!("{:?} is in no namespace", item.text),
                next: "the same command without --namespace; or RESOURCE.GROUP for a custom resource"
                    .to_owned(),
            });
        }
        Ok(Selection { root: root.to_owned(), namespace: namespace.map(str::to_owned), items })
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
    pub fn namespace_key(&self) -> Option<Bytes> {
        Some(format!("{}{NAMESPACES}/{}", self.root, self.namespace.as_ref()?).into())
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
            self.locate(key).is_some() || self.namespace_key().is_some_and(|own| own == key)
        } else {
            self.items.iter().any(|item| self.is_named_by(item, key))
        }
    }

    pub(crate) fn is_named_by(&self, item: &Item, key: &[u8]) -> bool {
        self.locate(key).is_some_and(|(path, name)| {
            let is_plural = |(group, plural): (&str, &str)| item.is_in(group) && plural == item.word;
            let name = if item.word == HELM { release_of(name) } else { Some(name) };
            item.path.as_ref().map_or_else(|| path.split_once('/').is_some_and(is_plural), |own| own == path)
                && name.is_some_and(|name| item.name.as_ref().is_none_or(|own| own == name))
        })
    }

    /// The path and the name of an object in the namespace. Events tell of a time that is over, and must be named.
    fn locate<'a>(&self, key: &'a [u8]) -> Option<(&'a str, &'a str)> {
        let (path, rest) = split(str::from_utf8(key).ok()?.strip_prefix(&self.root)?);
        let (namespace, name) = rest.split_once('/').unwrap_or(("", rest));
        let is_inside = self.namespace.as_ref().is_none_or(|own| own == namespace);
        (is_inside && (path != "events" || !self.items.is_empty())).then_some((path, name))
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
        let kept_as = if word == HELM { SECRETS } else { word };
        let built_in = catalog.preferred().find(|own| {
            let mut names = [&own.plural, &own.singular].into_iter().chain(&own.short_names);
            group.is_none_or(|group| group == own.group) && names.any(|name| name == kept_as)
        });
        Ok(Item {
            text: text.to_owned(),
            word: word.to_owned(),
            group: group.map(str::to_owned),
            path: built_in.map(|resource| resource.storage.path.clone()),
            is_namespaced: built_in.map(|resource| resource.namespaced),
            name: name.map(str::to_owned),
        })
    }

    fn is_in(&self, group: &str) -> bool {
        self.group.as_ref().is_none_or(|own| own == group)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resources_of_every_scope_are_named_as_for_kubectl() {
        let names = |namespace, resource: &str, id: &str| {
            let selection = Selection::parse("/r/", namespace, &[resource.to_owned()]);
            selection.ok().map(|own| own.names(format!("/r/{id}").as_bytes()))
        };
        for (namespace, resource, id, expected) in [
            (None, "crd/tabs.x.io", "apiextensions.k8s.io/customresourcedefinitions/tabs.x.io", Some(true)),
            (None, "ClusterRole/system:a", "clusterroles/system:a", Some(true)),
            (None, "ns/a", "namespaces/ab", Some(false)),
            (None, "tabs.x.io/t", "x.io/tabs/t", Some(true)),
            (Some("a"), "clusterrole/r", "clusterroles/r", None),
            (Some("a"), "cm/m", "configmaps/b/m", Some(false)),
            (Some("a"), "helm/web", "secrets/a/sh.helm.release.v1.web.v12", Some(true)),
            (Some("a"), "helm/web", "secrets/a/sh.helm.release.v1.web.v2.v1", Some(false)),
            (Some("a"), "helm", "secrets/a/web", Some(false)),
        ] {
            assert_eq!(names(namespace, resource, id), expected, "{resource} {id}");
        }
    }
}
