//! Decodes and encodes objects, for clients and for the store.

mod compressed;
mod envelope;
mod media;
mod members;
mod metadata;
mod projection;
mod request;
mod stored;
mod upgrade;

use kube_json::Value;

use self::envelope::envelope;
pub use self::{
    compressed::{decompressed, is_compressed},
    envelope::{ENVELOPE_TAIL, envelope_head},
    media::{JSON, Media, PROTOBUF, YAML},
    metadata::metadata_message,
    projection::{Projection, glance},
    request::{Body, BodyKind, Validation, body_footprint, problems, read_body, shaped},
    stored::{
        Raw, has_invalid_text, has_same_content, is_sealed, load, message, put_json, put_whole_json, store,
        stored_footprint,
    },
    upgrade::{read_stored, rewrite_stored},
};
use crate::{
    catalog::split_api_version,
    object::text,
    protobuf::{self, put_bytes},
    status::{Result, Status},
    types::TYPES,
    yaml,
};

/// Encodes an object as JSON with a line break at the end.
fn json_line(object: &Value) -> Vec<u8> {
    let mut line = Vec::with_capacity(2048);
    object.write(&mut line);
    line.push(b'\n');
    line
}

/// Encodes an object for a client. Only built-in kinds can be encoded in protobuf.
pub fn write(media: Media, object: &Value, pretty: bool) -> Result<Vec<u8>> {
    match media {
        Media::Json if pretty => Ok(format!("{object:#}\n").into_bytes()),
        Media::Json => Ok(json_line(object)),
        Media::Yaml => Ok(yaml::write(object).into_bytes()),
        Media::Protobuf => {
            let kind = text(object, "kind");
            let version = text(object, "apiVersion");
            let (group, number) = split_api_version(version);
            let metadata = kind.starts_with("PartialObjectMetadata") || kind == "Status";
            let id = if metadata {
                TYPES.named(&format!("meta.v1.{kind}"))
            } else {
                TYPES.of_kind(group, number, kind)
            };
            let id = id.ok_or_else(|| Status::internal(format!("{kind} has no protobuf encoding")))?;
            Ok(envelope(kind, version, &protobuf::encode(id, object)))
        }
    }
}

/// Encodes an event of a watch.
pub fn write_event(media: Media, kind: &str, object: &Value) -> Result<Vec<u8>> {
    if media != Media::Protobuf {
        return Ok(format!("{{\"type\":{kind:?},\"object\":{object}}}\n").into_bytes());
    }
    event_of(kind, &write(media, object, false)?)
}

/// Like [`write_event`], for an object that is already encoded.
pub fn write_message_event(kind: &str, object_kind: &str, version: &str, message: &[u8]) -> Result<Vec<u8>> {
    event_of(kind, &envelope(object_kind, version, message))
}

/// Encodes a watch event in protobuf, with its length as prefix.
fn event_of(kind: &str, object: &[u8]) -> Result<Vec<u8>> {
    let mut inner = Vec::new();
    put_bytes(&mut inner, 1, object);
    let mut event = Vec::new();
    put_bytes(&mut event, 1, kind.as_bytes());
    put_bytes(&mut event, 2, &inner);
    let len = u32::try_from(event.len()).map_err(Status::internal)?;
    Ok([&len.to_be_bytes(), &event[..]].concat())
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::catalog::{Catalog, Resource, Schema};

    fn shape(resource: &Resource, body: Body, validation: Validation) -> Result<(Value, Vec<String>)> {
        BodyKind::of(resource, "").shape(body, validation)
    }

    fn pods() -> std::sync::Arc<Resource> {
        Catalog::built_in().resource("", "v1", "pods").unwrap().clone()
    }

    #[test]
    fn stored_objects_come_back() {
        let pods = pods();
        let body = read_body(
            Media::Json,
            br#"{"metadata": {"name": "a", "resourceVersion": "5"}, "spec": {"containers": []}}"#,
            "Pod",
            "v1",
        )
        .unwrap();
        let (pod, warnings) = shape(&pods, body, Validation::Warn).unwrap();
        assert!(warnings.is_empty());
        let bytes = store(&pods, "", &pod).unwrap();
        assert!(bytes.starts_with(b"k8s\0\x0a\x09\x0a\x02v1\x12\x03Pod"));
        let again = load(&pods, Raw::bare(&bytes, 7)).unwrap();
        assert_eq!(again["metadata"], json!({"name": "a", "resourceVersion": "7"}));
        assert_eq!((&again["kind"], &again["apiVersion"]), (&json!("Pod"), &json!("v1")));
        assert!(load(&pods, Raw::bare(b"k8s\0\xff", 7)).is_err() && load(&pods, Raw::bare(b"{", 7)).is_err());
        // For protobuf clients the resource version is appended.
        let Schema::BuiltIn(id) = pods.schema else { panic!("a pod is built in") };
        let encoded = message(&pods, id, Raw::bare(&bytes, 7)).unwrap();
        assert!(encoded.ends_with(b"\x0a\x03\x32\x017") && encoded.len() < bytes.len());
        // A client can send what it has read.
        let sent = write(Media::Protobuf, &again, false).unwrap();
        assert_eq!(read_body(Media::Protobuf, &sent, "Pod", "v1").unwrap().object, again);
    }

    #[test]
    fn copied_stateful_sets_name_the_kind_of_their_claims() {
        let catalog = Catalog::built_in();
        let sets = catalog.resource("apps", "v1", "statefulsets").unwrap();
        let Schema::BuiltIn(id) = sets.schema else { panic!("a stateful set is built in") };
        let set = br#"{"metadata": {"name": "a"}, "spec": {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}}"#;
        let body = read_body(Media::Json, set, "StatefulSet", "apps/v1").unwrap();
        let (set, _) = shape(sets, body, Validation::Warn).unwrap();
        let bytes = store(sets, "", &set).unwrap();
        let mut copied = Vec::new();
        put_json(sets, id, Raw::bare(&bytes, 7), true, &mut copied).unwrap();
        let copied: Value = serde_json::from_slice(&copied).unwrap();
        assert_eq!(copied, load(sets, Raw::bare(&bytes, 7)).unwrap());
        assert_eq!(copied["spec"]["volumeClaimTemplates"][0]["kind"], "PersistentVolumeClaim");
    }

    #[test]
    fn unknown_fields_are_reported() {
        let pods = pods();
        let body = || {
            read_body(Media::Json, br#"{"spec": {"x": 1, "nodeName": "a", "nodeName": "b"}}"#, "Pod", "v1")
                .unwrap()
        };
        let strict = shape(&pods, body(), Validation::Strict).unwrap_err();
        assert_eq!(
            strict.message,
            "Pod in version \"v1\" cannot be handled as a Pod: strict decoding error: unknown field \"spec.x\", duplicate field \"spec.nodeName\""
        );
        assert_eq!(shape(&pods, body(), Validation::Warn).unwrap().1.len(), 2);
        assert!(shape(&pods, body(), Validation::Ignore).unwrap().1.is_empty());
        let other = read_body(Media::Json, br#"{"kind": "Pod", "apiVersion": "v2"}"#, "Pod", "v1").unwrap();
        let error = shape(&pods, other, Validation::Warn).unwrap_err();
        assert_eq!(
            error.message,
            "Pod in version \"v2\" cannot be handled as a Pod: no kind \"Pod\" is registered for version \"v2\" in scheme \"pkg/runtime/scheme.go:111\""
        );
        assert_eq!(read_body(Media::Json, b"[", "Pod", "v1").unwrap_err().code, 400);
    }

    #[test]
    fn events_of_watches() {
        let object = json!({"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": "a"}});
        assert_eq!(
            write_event(Media::Json, "ADDED", &json!({})).unwrap(),
            b"{\"type\":\"ADDED\",\"object\":{}}\n"
        );
        let frame = write_event(Media::Protobuf, "ADDED", &object).unwrap();
        assert_eq!(frame.len(), 4 + u32::from_be_bytes(frame[..4].try_into().unwrap()) as usize);
        assert!(frame.windows(4).any(|part| part == envelope::MAGIC));
    }
}
