//! The objects that `--resource` names, written as for kubectl: `deployments/web`, `deploy/web` or `secrets`.

use kube_model::{catalog::Catalog, object::texts};

use super::objects::Object;
use crate::fail::{Done, Failed};

/// No items means all objects.
#[derive(Debug, Default)]
pub(super) struct Selection(pub(super) Vec<Item>);

/// A value of `--resource`.
#[derive(Debug)]
pub(super) struct Item {
    /// As the user wrote it.
    pub(super) text: String,
    /// The name of the resource in lower case, and its group if one is given.
    word: String,
    group: Option<String>,
    /// The path of the built-in resource with that name.
    pub(super) built_in: Option<String>,
    /// `None` for all objects of the resource.
    pub(super) name: Option<String>,
}

impl Selection {
    pub(super) fn parse(texts: &[String], catalog: &Catalog) -> Done<Selection> {
        Ok(Selection(texts.iter().map(|text| Item::parse(text.trim(), catalog)).collect::<Done<_>>()?))
    }
}

impl Item {
    fn parse(text: &str, catalog: &Catalog) -> Done<Item> {
        let (resource, name) =
            text.split_once('/').map_or((text, None), |(resource, name)| (resource, Some(name)));
        if resource.is_empty() || name.is_some_and(|name| name.is_empty() || name.contains('/')) {
            return Err(Failed::misused(format!("--resource does not accept {text:?}"))
                .next("RESOURCE or RESOURCE/NAME, such as deployments/web"));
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
            built_in: built_in.map(|resource| resource.storage.path.clone()),
            name: name.map(str::to_owned),
        })
    }

    /// Whether this names the custom resource at a path. `definition` is its CRD, if that exists.
    pub(super) fn is_custom(&self, path: &str, definition: Option<&Object>) -> bool {
        let Some((group, plural)) = path.split_once('/') else { return false };
        let is_other_name = |own: &Object| {
            own.text("spec.names.singular") == self.word
                || texts(&own.tree, "spec.names.shortNames").contains(&self.word)
        };
        self.built_in.is_none()
            && self.group.as_ref().is_none_or(|own| own == group)
            && (plural == self.word || definition.is_some_and(is_other_name))
    }

    pub(super) fn matches(&self, object: &Object, definition: Option<&Object>) -> bool {
        let is_resource =
            self.built_in.as_deref() == Some(object.path()) || self.is_custom(object.path(), definition);
        is_resource && self.name.as_ref().is_none_or(|name| name == object.name())
    }
}
