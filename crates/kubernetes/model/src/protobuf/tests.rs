use kube_json::{Value, json};

use super::{Mask, decode, decode_up_to, encode, write_json};
use crate::{
    typed::{self, Unknown},
    types::TYPES,
};

fn round_trip(group: &str, version: &str, kind: &str, object: Value) {
    let id = TYPES.of_kind(group, version, kind).unwrap();
    let mut unknown = Unknown::new();
    let read = typed::read(id, object, &mut unknown).unwrap();
    assert!(unknown.is_empty(), "{unknown:?}");
    // `kind` and `apiVersion` are not part of the message.
    let mut bare = read.clone();
    for key in ["apiVersion", "kind"] {
        bare.as_object_mut().unwrap().remove(key);
    }
    let message = encode(id, &read);
    assert_eq!(decode(id, &message).unwrap(), bare);
    // `write_json` returns the same object, with a resource version.
    let mut text = Vec::new();
    write_json(id, &message, "\"kind\":\"K\"", 7, &mut text).unwrap();
    let mut decoded: Value = serde_json::from_slice(&text).unwrap();
    assert_eq!((&decoded["kind"], &decoded["metadata"]["resourceVersion"]), (&json!("K"), &json!("7")));
    decoded.as_object_mut().unwrap().remove("kind");
    decoded["metadata"].as_object_mut().unwrap().remove("resourceVersion");
    assert_eq!(decoded, bare);
    // `part` removes `managedFields`.
    bare["metadata"].as_object_mut().unwrap().remove("managedFields");
    assert_eq!(decode(id, &part(id, &message, &[]).unwrap()).unwrap(), bare);
    assert_eq!(
        decode(id, &part(id, &message, &["metadata"]).unwrap()).unwrap()["metadata"],
        bare["metadata"]
    );
}

#[test]
fn objects_come_back_as_they_were() {
    round_trip(
        "",
        "v1",
        "Pod",
        json!({
            "metadata": {"name": "a", "creationTimestamp": "2026-12-21T02:18:06Z", "labels": {"a": "b", "c": ""},
                "managedFields": [{"manager": "m", "fieldsV1": {"f:spec": {"f:x": {}}}}]},
            "spec": {
                "containers": [{"name": "c", "image": "i", "resources": {"limits": {"cpu": "500m"}}, "securityContext": {"runAsUser": -1},
                    "livenessProbe": {"httpGet": {"port": "web", "path": "/"}}, "ports": [{"containerPort": 80}]}],
                "volumes": [{"name": "v", "emptyDir": {"sizeLimit": "1Gi"}}, {"name": "s", "secret": {"secretName": "x"}}],
            },
            "status": {"conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}]},
        }),
    );
    round_trip(
        "",
        "v1",
        "Secret",
        json!({"metadata": {"name": "s"}, "data": {"k": "AAEC", "empty": ""}, "type": "Opaque"}),
    );
    round_trip(
        "",
        "v1",
        "Event",
        json!({
            "metadata": {"name": "e"}, "involvedObject": {"kind": "Pod"}, "eventTime": "2026-12-21T02:18:06.123456Z",
            "reason": "r", "message": "text with ünïcode", "count": 3,
        }),
    );
    round_trip(
        "coordination.k8s.io",
        "v1",
        "Lease",
        json!({"metadata": {"name": "l"}, "spec": {"leaseDurationSeconds": 15}}),
    );
    round_trip(
        "apiextensions.k8s.io",
        "v1",
        "CustomResourceDefinition",
        json!({
            "metadata": {"name": "cs.g"},
            "spec": {"group": "g", "names": {"plural": "cs", "kind": "C"}, "scope": "Namespaced", "versions": [{
                "name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "properties": {
                    "a": {"type": "array", "items": {"type": "number", "minimum": 0.5}, "default": [1]},
                    "b": {"type": "object", "additionalProperties": false},
                    "c": {"type": "object", "additionalProperties": {"type": "string"}},
                }}},
            }]},
        }),
    );
    round_trip(
        "certificates.k8s.io",
        "v1",
        "CertificateSigningRequest",
        json!({
            "metadata": {"name": "c"}, "spec": {"request": "AA==", "signerName": "s/n", "extra": {"k": ["a", "b"]}},
        }),
    );
}

/// The bytes were created by the encoder of Kubernetes, for a small object (`metadata.name` "a", `data.k`
/// "v").
#[test]
fn messages_are_encoded_as_in_kubernetes() {
    let id = TYPES.of_kind("", "v1", "ConfigMap").unwrap();
    let read =
        typed::read(id, json!({"metadata": {"name": "a"}, "data": {"k": "v"}}), &mut Unknown::new()).unwrap();
    let metadata = b"\x0a\x01a\x12\x00\x1a\x00\x22\x00\x2a\x00\x32\x00\x38\x00\x42\x00";
    let expected = [&[0x0a, metadata.len() as u8], &metadata[..], b"\x12\x06\x0a\x01k\x12\x01v"].concat();
    assert_eq!(encode(id, &read), expected);
}

#[test]
fn structures_are_counted() {
    let id = TYPES.of_kind("rbac.authorization.k8s.io", "v1", "ClusterRole").unwrap();
    // Three empty rules.
    let message = b"\x12\x00\x12\x00\x12\x00";
    assert_eq!(decode_up_to(4, id, message), decode(id, message));
    assert!(decode_up_to(3, id, message).unwrap_err().contains("too many parts"));
}

#[test]
fn invalid_messages_are_refused_without_a_panic() {
    let id = TYPES.of_kind("", "v1", "Pod").unwrap();
    assert!(decode(id, b"\x0a\xff\xff\xff\xff\x0f").is_err());
    assert!(decode(id, b"\x0a").is_err());
    assert!(decode(id, &[0xff; 20]).is_err());
    // A number instead of a message.
    assert!(decode(id, b"\x08\x01").is_err());
    // `write_json` refuses damaged messages, and forms that encoders do not write. It leaves both to `decode`.
    for unusual in [&b"\x08\x01"[..], b"\x0a\x00\x0a\x00", b"\x0a\x03\x32\x015", b"\x12\x00", &[0xff; 20]] {
        assert!(write_json(id, unusual, "", 7, &mut Vec::new()).is_err(), "{unusual:?}");
    }
    // Schemas that are nested many times.
    let schema = TYPES.named("apiextensions.v1.JSONSchemaProps").unwrap();
    let mut deep = Vec::new();
    for _ in 0..500 {
        let mut outer = Vec::new();
        super::put_bytes(&mut outer, 28, &deep);
        deep = outer;
    }
    assert!(decode(schema, &deep).unwrap_err().contains("too deeply"));
    let mut state = 7u32;
    for _ in 0..2000 {
        let noise: Vec<u8> = (0..40)
            .map(|_| {
                state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                (state >> 24) as u8
            })
            .collect();
        let _ = (decode(id, &noise), part(id, &noise, &[]), write_json(id, &noise, "", 7, &mut Vec::new()));
    }
}

#[test]
fn a_part_has_the_named_paths() {
    let id = TYPES.named("core.v1.Pod").unwrap();
    // A spec with the restartPolicy `a` and the nodeName `b`, and a status with the phase `c`.
    let message = b"\x12\x06\x1a\x01a\x52\x01b\x1a\x03\x0a\x01c";
    assert_eq!(part(id, message, &["spec.nodeName"]).unwrap(), b"\x12\x03\x52\x01b");
    assert_eq!(part(id, message, &["spec.nodeName", "spec", "status.phase"]).unwrap(), message);
    assert_eq!(part(id, message, &["specs.nodeName"]).unwrap(), b"");
}

fn part(id: crate::types::TypeId, message: &[u8], paths: &[&str]) -> Result<Vec<u8>, String> {
    Mask::new(id, paths).apply(message)
}

#[test]
fn a_mask_reaches_into_lists_inline_fields_and_metadata() {
    let id = TYPES.named("core.v1.Pod").unwrap();
    let containers = json!([{"name": "a", "image": "i"}, {"name": "b"}]);
    let metadata = json!({"name": "p", "uid": "u", "managedFields": [{"manager": "m"}]});
    let message = encode(id, &json!({"metadata": metadata, "spec": {"ephemeralContainers": containers}}));
    let kept = |paths: &[&str]| {
        let text = decode(id, &part(id, &message, paths).unwrap()).unwrap().to_string();
        "abipum".chars().filter(|value| text.contains(&format!("\"{value}\""))).collect::<String>()
    };
    assert_eq!(kept(&[]), "abipu");
    assert_eq!(kept(&["spec.ephemeralContainers.name"]), "abpu");
    assert_eq!(kept(&["spec.ephemeralContainers.image", "metadata.uid"]), "iu");
    assert_eq!(kept(&["metadata", "metadata.uid"]), "pu");
}
