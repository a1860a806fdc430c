//! The field manager of a request, with the versions of its resource.

use std::sync::Arc;

use kube_json::Value;
use kube_model::{
    catalog::{Catalog, Resource, Schema, split_api_version},
    clock::Moment,
    codec::BodyKind,
    fields::{Conversion, FieldManager, Node, Version, Versions},
    status::{Result, Status},
};

use super::Call;
use crate::cluster::converters;

/// Holds the data that a [`FieldManager`] borrows.
pub(super) struct Owners<'a> {
    call: &'a Call<'a>,
    catalog: Arc<Catalog>,
    sent: BodyKind<'a>,
    unowned: &'static [&'static str],
}

impl<'a> Owners<'a> {
    /// Tracks owners for the kind in the request body. For the `scale` subresource, that kind is `Scale`.
    pub(super) fn of(call: &'a Call<'a>) -> Result<Owners<'a>> {
        let sent = BodyKind::of(call.resource, &call.target.subresource);
        Ok(Owners {
            call,
            catalog: call.engine.registry.catalog(),
            sent,
            unowned: call.strategy()?.unowned(),
        })
    }

    pub(super) fn manager(&self) -> FieldManager<'_> {
        FieldManager {
            name: &self.call.manager,
            api_version: &self.sent.api_version,
            kind: self.sent.kind,
            node: Node::of_schema(&self.sent.schema),
            versions: self,
            subresource: &self.call.target.subresource,
            unowned: self.unowned,
            now: Moment::now(),
        }
    }

    /// The resource in another version. As in Kubernetes, events in the other API group do not count as another
    /// version.
    fn resource(&self, api_version: &str) -> Option<&Resource> {
        let (own, (group, version)) = (self.call.resource, split_api_version(api_version));
        let other = self.catalog.resource(group, version, &own.plural)?;
        (group == own.group && self.sent.kind == own.kind).then_some(other)
    }
}

impl Versions for Owners<'_> {
    fn find(&self, api_version: &str) -> Version<'_> {
        let own = self.call.resource;
        let is_custom =
            matches!(self.sent.schema, Schema::Custom(_)) && split_api_version(api_version).0 == own.group;
        match self.resource(api_version) {
            Some(other) if !is_custom || own.converter.is_some() => {
                Version::Other(Node::of_schema(&other.schema))
            }
            // A definition can have versions that are not served. Their managers keep their fields.
            _ if is_custom => Version::Same,
            _ => Version::Unknown,
        }
    }

    fn own_schema(&self, api_version: &str) -> Option<Node<'_>> {
        let Schema::Custom(schema) = &self.sent.schema else { return None };
        schema.versions.get(api_version).map(|root| Node::schema(root))
    }

    fn convert<'a>(&'a self, mut object: Value, api_version: &'a str) -> Conversion<'a> {
        Box::pin(async move {
            let resource = self.resource(api_version).ok_or_else(Status::unknown_path)?;
            converters::convert_all(&self.call.engine.cluster, resource, std::slice::from_mut(&mut object))
                .await?;
            Ok(object)
        })
    }
}
