//! Which objects each node needs: its pods, what they use, and what is otherwise assigned to it.

use std::collections::{HashMap, hash_map::Entry};

use kube_json::Value;
use kube_model::{
    api::core_v1::{PersistentVolume, Pod},
    object::{meta, text},
    view::View,
};

use crate::{
    cluster::BuiltIn,
    references::{self, MIRROR},
};

/// The resources whose objects define the relations.
pub(super) const SOURCES: [BuiltIn; 5] =
    [BuiltIn::PODS, BuiltIn::VOLUMES, BuiltIn::ATTACHMENTS, BuiltIn::SLICES, BuiltIn::POD_CERTIFICATES];

/// Resource, namespace and name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Object(BuiltIn, Box<str>, Box<str>);

impl Object {
    pub(super) fn new(resource: BuiltIn, namespace: &str, name: &str) -> Object {
        Object(resource, namespace.into(), name.into())
    }
}

/// An object, and the node or the volume claim that needs it.
pub(super) type Relation = (Object, Object);

/// For each object, the nodes or claims that need it, with a reference count. No inner map is empty.
type Needs = HashMap<Object, HashMap<Object, u32>>;

#[derive(Debug, Default)]
pub(super) struct Relations {
    by_nodes: Needs,
    /// A node that needs a claim also needs its volume and the volume's secrets.
    by_claims: Needs,
}

impl Relations {
    pub(super) fn add(&mut self, (object, user): Relation) {
        *self.needs(&user).entry(object).or_default().entry(user).or_default() += 1;
    }

    pub(super) fn remove(&mut self, (object, user): Relation) {
        let Entry::Occupied(mut users) = self.needs(&user).entry(object) else { return };
        match users.get_mut().get_mut(&user) {
            Some(reasons) if *reasons > 1 => *reasons -= 1,
            _ => drop(users.get_mut().remove(&user)),
        }
        if users.get().is_empty() {
            users.remove();
        }
    }

    fn needs(&mut self, user: &Object) -> &mut Needs {
        if user.0 == BuiltIn::NODES { &mut self.by_nodes } else { &mut self.by_claims }
    }

    /// `may_go_on` is called before each claim is examined.
    pub(super) fn is_needed(&self, object: &Object, node: &str, may_go_on: impl Fn() -> bool) -> bool {
        let node = Object::new(BuiltIn::NODES, "", node);
        let directly =
            |object: &Object| self.by_nodes.get(object).is_some_and(|nodes| nodes.contains_key(&node));
        let claims = self.by_claims.get(object).into_iter().flat_map(HashMap::keys);
        directly(object) || claims.take_while(|_| may_go_on()).any(directly)
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.by_nodes.is_empty() && self.by_claims.is_empty()
    }
}

/// The relations that an object of one of the [`SOURCES`] makes.
pub(super) fn made_by(resource: BuiltIn, object: &Value) -> Vec<Relation> {
    let namespace = meta(object).namespace().get();
    let mut needed = vec![Object::new(resource, namespace, meta(object).name().get())];
    let user = if resource == BuiltIn::VOLUMES {
        let volume = PersistentVolume::of(object);
        let secrets = references::of_volume(volume).into_iter();
        needed.extend(secrets.map(|(namespace, name)| Object::new(BuiltIn::SECRETS, namespace, name)));
        let claim = volume.spec().claim_ref();
        Object::new(BuiltIn::VOLUME_CLAIMS, claim.namespace().get(), claim.name().get())
    } else {
        // A node can create mirror pods, so they must not give it any rights.
        if resource == BuiltIn::PODS && !meta(object).annotations().contains(MIRROR) {
            let used = references::of_pod(Pod::of(object));
            needed.extend(used.iter().map(|(resource, name)| Object::new(*resource, namespace, name)));
        }
        Object::new(BuiltIn::NODES, "", text(object, "spec.nodeName"))
    };
    needed.into_iter().filter(|_| !user.2.is_empty()).map(|object| (object, user.clone())).collect()
}
