//! Reads stored JSON objects without building their trees, which can be 200 times as large as the text.

use std::fmt;

use kube_json::Value;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use crate::{api::apiextensions_v1::JSONSchemaProps, view::View};

/// Fields that every object has, whatever its schema says.
const OF_OBJECTS: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// A top-level field: its name with the quotes, and the text of its value.
pub(super) type Member<'a> = (&'a [u8], &'a [u8]);

/// `None` unless the text is a valid JSON object.
pub(super) fn members(text: &[u8]) -> Option<Vec<Member<'_>>> {
    let value = |text| -> Option<(&[u8], &[u8])> {
        let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (value, rest) = text.split_at(values.byte_offset());
        Some((value.trim_ascii_start(), rest.trim_ascii_start()))
    };
    let mut rest = text.trim_ascii().strip_prefix(b"{")?;
    let mut members = Vec::new();
    loop {
        let (name, behind) = value(rest).filter(|(name, _)| name.starts_with(b"\""))?;
        let (content, behind) = value(behind.strip_prefix(b":")?)?;
        members.push((name, content));
        match behind {
            b"}" => return Some(members),
            behind => rest = behind.strip_prefix(b",")?,
        }
    }
}

/// Whether a member has this name.
pub(super) fn is_named((quoted, _): &Member<'_>, name: &str) -> bool {
    quoted.get(1..quoted.len() - 1) == Some(name.as_bytes())
}

pub(super) fn write<'a>(members: impl Iterator<Item = Member<'a>>, out: &mut Vec<u8>) {
    out.push(b'{');
    for (index, (name, value)) in members.enumerate() {
        [&b","[..index.min(1)], name, b":", value].iter().for_each(|part| out.extend_from_slice(part));
    }
    out.push(b'}');
}

/// Whether pruning and defaulting are certain to leave a custom object unchanged.
pub(super) fn is_settled(schema: &Value, text: &[u8]) -> bool {
    Settled { schema, is_root: true }.deserialize(&mut serde_json::Deserializer::from_slice(text)).is_ok()
}

/// A deserializer seed that fails at the first value that pruning or defaulting might change.
#[derive(Clone, Copy)]
struct Settled<'s> {
    schema: &'s Value,
    is_root: bool,
}

impl<'s> Settled<'s> {
    fn of(schema: &'s Value) -> Settled<'s> {
        Settled { schema, is_root: false }
    }
}

fn require<E: Error>(condition: bool) -> Result<(), E> {
    if condition { Ok(()) } else { Err(E::custom("it has to be decoded")) }
}

impl<'de> DeserializeSeed<'de> for Settled<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<(), D::Error> {
        input.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Settled<'_> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("any value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        require(!JSONSchemaProps::of(self.schema).x_kubernetes_embedded_resource().get())?;
        let is_common = |name: &str| self.is_root && OF_OBJECTS.contains(&name);
        let properties = self.schema.get("properties").and_then(Value::as_object);
        let others = self.schema.get("additionalProperties").filter(|others| others.is_object());
        let has_default = |name: &str, own: &Value| own.get("default").is_some() && !is_common(name);
        let mut missing =
            properties.into_iter().flatten().filter(|(name, own)| has_default(name, own)).count();
        while let Some(name) = map.next_key_seed(kube_json::AnyKey)? {
            let property = properties.and_then(|properties| properties.get(&name));
            missing =
                missing.saturating_sub(usize::from(property.is_some_and(|own| has_default(&name, own))));
            match property.or(others).filter(|_| !is_common(&name)) {
                Some(schema) => map.next_value_seed(Settled::of(schema))?,
                None => {
                    require(
                        is_common(&name)
                            || JSONSchemaProps::of(self.schema).x_kubernetes_preserve_unknown_fields().get(),
                    )?;
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        require(missing == 0)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        match self.schema.get("items") {
            Some(items) => while list.next_element_seed(Settled::of(items))?.is_some() {},
            None => {
                require(JSONSchemaProps::of(self.schema).x_kubernetes_preserve_unknown_fields().get())?;
                while list.next_element::<IgnoredAny>()?.is_some() {}
            }
        }
        Ok(())
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        require(JSONSchemaProps::of(self.schema).nullable().get())
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<(), E> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::custom::{fill_in, prune};

    #[test]
    fn members_are_found_and_written() {
        let text = br#" {"a" : 1, "b":{"c":"},"},"d":true} "#;
        let found = members(text).unwrap();
        let mut out = Vec::new();
        assert!(is_named(&found[1], "b") && !is_named(&found[1], "a"));
        write(found.into_iter(), &mut out);
        assert_eq!(out, br#"{"a":1,"b":{"c":"},"},"d":true}"#);
        for wrong in ["", "[]", r#"{"a":1"#, r#"{"a":1}}"#, r#"{"a":[}"#, "{1:1}", r#"{"a":1,}"#] {
            assert_eq!(members(wrong.as_bytes()), None, "{wrong}");
        }
    }

    #[test]
    fn only_objects_that_need_no_change_are_settled() {
        let item = json!({"type": "object", "properties": {"n": {"type": "integer", "default": 1}, "s": {"type": "string"}}});
        let schema = json!({"type": "object", "properties": {
            "metadata": {"type": "object"}, "list": {"type": "array", "items": item}, "map": {"type": "object", "additionalProperties": item},
            "free": {"x-kubernetes-preserve-unknown-fields": true}, "maybe": {"type": "string", "nullable": true},
            "status": {"type": "object", "default": {}},
        }});
        for (more, expected) in [
            (
                json!({"list": [{"n": 2, "s": "x"}], "map": {"a": {"n": 1.5}}, "maybe": null, "free": {"a": [null]}}),
                true,
            ),
            (json!({"list": [{"n": 2}, {"s": "x"}]}), false),
            (json!({"list": [{"n": 2, "s": null}]}), false),
            (json!({"map": {"a": {"n": 2, "lost": 1}}}), false),
            (json!({"lost": 1}), false),
            (json!({"status": null}), false),
        ] {
            let mut object =
                json!({"kind": "K", "apiVersion": "g/v1", "metadata": {"name": "a"}, "status": {}});
            object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            let mut changed = object.clone();
            prune(&schema, &mut changed);
            fill_in(&schema, &mut changed, true);
            assert_eq!(
                [is_settled(&schema, object.to_string().as_bytes()), changed == object],
                [expected; 2],
                "{more}"
            );
        }
        assert!(!is_settled(&schema, br#"{"metadata": {}}"#));
    }
}
