//! Estimates the memory of a tree from its encoded form, before the tree is built. Seven bytes of JSON or two bytes of
//! protobuf can become a map of 600 bytes.
//!
//! An estimate also covers the indentation of the tree as YAML or as pretty JSON. Invalid input is counted at least as far
//! as its decoder gets.

use kube_json::Value;
use serde_saphyr::granit_parser::Event;

use crate::{
    json::{LIBRARY_DEPTH_MAX, Shape, Token, Tokens},
    object::{DEPTH_MAX, MAP_BYTES, STORED_DEPTH_MAX},
    protobuf::{self, Fields, Wire},
    typed::STRUCTURES_MAX,
    types::{Kind, TYPES, TypeId},
    yaml::{COPIED_MAX, events},
};

/// A value with the name of its field, besides their texts.
const VALUE_BYTES: usize = size_of::<(String, Value)>();
/// A list allocates space for several elements at once.
const LIST_BYTES: usize = 2 * size_of::<Value>();

/// The memory of a value that is this many levels deep, besides its text and its parts.
fn node(depth: usize) -> usize {
    VALUE_BYTES + 2 * depth
}

/// The estimate for a tree that exists.
pub fn of_tree(value: &Value) -> usize {
    tree(value, 0)
}

fn tree(value: &Value, depth: usize) -> usize {
    let mut bytes = node(depth);
    match value {
        Value::String(text) => bytes += text.len(),
        Value::Array(list) => {
            bytes += LIST_BYTES;
            for element in list {
                bytes += tree(element, depth + 1);
            }
        }
        // Any step may unpack it.
        Value::Object(map) if let Some(packed) = map.packed() => {
            bytes += packed.text().len()
                + packed.count() * node(depth + packed.depth())
                + packed.parents() * MAP_BYTES;
        }
        Value::Object(map) if !map.is_empty() => {
            bytes += MAP_BYTES;
            for (name, value) in map {
                bytes += name.len() + tree(value, depth + 1);
            }
        }
        _ => {}
    }
    bytes
}

/// The estimate for JSON. Unknown fields of `root` take no memory.
pub fn of_json(text: &[u8], root: Shape) -> usize {
    let mut open: Vec<(Token<'_>, Shape)> = Vec::new();
    let mut bytes = 0;
    let mut field = root;
    let mut previous = Token::End;
    for token in Tokens(text) {
        let shape = match open.last() {
            Some((Token::BeginList, list)) => list.element(),
            _ => field,
        };
        match token {
            Token::End => drop(open.pop()),
            Token::Name(quoted) => {
                let object = open.last().map_or(Shape::Any, |(_, shape)| *shape);
                let name = quoted.get(1..quoted.len() - 1).and_then(|name| str::from_utf8(name).ok());
                field = match name.filter(|name| !name.contains('\\')) {
                    Some(name) => object.field(name),
                    None if object == Shape::Unknown => object,
                    // The decoder may find a known field behind the escapes.
                    None => Shape::Any,
                };
                if field != Shape::Unknown {
                    let is_first = previous == Token::BeginObject && !matches!(object, Shape::Struct(_));
                    bytes += quoted.len() + if is_first { MAP_BYTES } else { 0 };
                }
            }
            _ if shape == Shape::Unknown => {}
            // A structure gets its zero values, even if it is written as `{}` or `null`.
            _ if matches!(shape, Shape::Struct(_)) && token != Token::BeginList => {
                bytes += node(open.len())
                    + MAP_BYTES
                    + if let Token::Scalar(text) = token { text.len() } else { 0 };
            }
            Token::Scalar(text) => bytes += node(open.len()) + text.len(),
            Token::BeginList => bytes += node(open.len()) + LIST_BYTES,
            Token::BeginObject => bytes += node(open.len()),
        }
        if matches!(token, Token::BeginObject | Token::BeginList) {
            open.push((token, shape));
            // The parser for deep texts skips nothing.
            if open.len() > LIBRARY_DEPTH_MAX && shape != Shape::Unknown && root != Shape::Any {
                return bytes.max(of_json(text, Shape::Any));
            }
            if open.len() > STORED_DEPTH_MAX {
                // No decoder accepts this text.
                return bytes;
            }
        }
        previous = token;
    }
    bytes
}

/// The memory that a text of unknown shape can add when it becomes part of a built-in object: each `{}` and `null` may
/// stand for a structure with its zero values.
pub fn of_empty_structures(text: &[u8]) -> usize {
    let mut previous = Token::End;
    let mut count = 0;
    for token in Tokens(text) {
        count += usize::from(match (previous, token) {
            (Token::BeginObject, Token::End) => true,
            (previous, Token::Scalar(b"null")) => !matches!(previous, Token::Name(_)),
            _ => false,
        });
        previous = token;
    }
    count.min(STRUCTURES_MAX) * MAP_BYTES
}

/// The estimate for the first document in YAML, with its aliases expanded.
pub fn of_yaml(text: &[u8]) -> usize {
    let Ok(text) = str::from_utf8(text) else { return 0 };
    let mut anchors = std::collections::BTreeMap::new();
    // The anchor of each open collection, and the estimate before it.
    let mut open = Vec::new();
    let mut bytes = 0_usize;
    let mut copied = 0_usize;
    for (event, _) in events(text.trim_start_matches('\u{feff}')).map_while(Result::ok) {
        let before = bytes + copied;
        let mut ended = None;
        match &event {
            Event::Scalar { value: scalar, .. } => {
                bytes += node(open.len()) + scalar.len();
                ended = Some((event.anchor_id(), before));
            }
            Event::SequenceStart { .. } | Event::MappingStart { .. } if open.len() < DEPTH_MAX => {
                let is_map = matches!(event, Event::MappingStart { .. });
                bytes += node(open.len()) + if is_map { MAP_BYTES } else { LIST_BYTES };
                open.push((event.anchor_id(), before));
            }
            Event::SequenceStart { .. } | Event::MappingStart { .. } | Event::DocumentEnd { .. } => break,
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => ended = open.pop(),
            Event::Alias { anchor_id: id, .. } => copied += anchors.get(id).copied().unwrap_or(0),
            _ => {}
        }
        if let Some((Some(anchor), before)) = ended {
            let size = bytes + copied - before;
            anchors.insert(anchor, size);
            // The decoder keeps a copy.
            copied += size;
        }
        // The decoder refuses to copy more values than this, of which half can be maps.
        copied = copied.min(COPIED_MAX * (VALUE_BYTES + MAP_BYTES / 2));
    }
    bytes + copied
}

/// The estimate for a protobuf message.
pub fn of_message(id: TypeId, bytes: &[u8]) -> usize {
    message(id, bytes, 0)
}

fn message(id: TypeId, bytes: &[u8], depth: usize) -> usize {
    if depth > protobuf::DEPTH_MAX {
        return 0;
    }
    let known = Fields(bytes).map_while(Result::ok).filter_map(|(number, value)| {
        protobuf::field_of(TYPES.get(id), number).map(|field| part(&field.kind, value, depth + 1))
    });
    let zero: usize = TYPES.get(id).zero.values().map(|value| tree(value, depth + 1)).sum();
    MAP_BYTES + zero + known.sum::<usize>()
}

/// One occurrence of a field.
fn part(kind: &Kind, value: Wire<'_>, depth: usize) -> usize {
    let Wire::Bytes(bytes) = value else { return node(depth) };
    let inner = || Fields(bytes).map_while(Result::ok);
    let of_bytes = |value: Wire<'_>, estimate: &dyn Fn(&[u8]) -> usize| match value {
        Wire::Bytes(bytes) => estimate(bytes),
        Wire::Number(_) | Wire::Fixed(_) => 0,
    };
    node(depth)
        + match kind {
            Kind::Struct(id) => message(*id, bytes, depth),
            Kind::List(element) if matches!(**element, Kind::Int32 | Kind::Int64) => {
                bytes.len() * node(depth)
            }
            Kind::List(element) => part(element, value, depth),
            Kind::Map(element) => {
                let entry = |(number, value)| match (number, &**element) {
                    (2, Kind::List(item)) => of_bytes(value, &|list| {
                        Fields(list).map_while(Result::ok).map(|(_, value)| part(item, value, depth)).sum()
                    }),
                    (2, element) => part(element, value, depth),
                    _ => of_bytes(value, &<[u8]>::len),
                };
                // An entry without a value gets the zero value.
                let empty = if matches!(**element, Kind::Struct(_)) { MAP_BYTES } else { 0 };
                inner().map(entry).sum::<usize>().max(empty)
            }
            Kind::Embedded => {
                inner().map(|(_, json)| of_bytes(json, &|json| of_json(json, Shape::Any))).sum()
            }
            Kind::SchemaOr(_) => {
                let schema = TYPES.named("apiextensions.v1.JSONSchemaProps").map_or(Kind::Text, Kind::Struct);
                inner().map(|(_, value)| part(&schema, value, depth)).sum::<usize>().max(bytes.len())
            }
            // Bytes become base64.
            _ => bytes.len() + bytes.len() / 3,
        }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::{json, typed, yaml};

    fn pod() -> TypeId {
        TYPES.of_kind("", "v1", "Pod").unwrap()
    }

    #[track_caller]
    fn assert_close(estimate: usize, tree: &Value) {
        let real = of_tree(tree);
        assert!(
            (real * 9 / 10..real * 3).contains(&estimate),
            "{estimate} for {real}: {:.200}",
            tree.to_string()
        );
    }

    #[test]
    fn estimates_are_close_to_the_trees() {
        for element in [json!({"": 0}), json!([[1]]), json!("x\"]".repeat(100)), json!(1.5)] {
            let tree = json!({"list": vec![element; 100]});
            assert_close(of_json(tree.to_string().as_bytes(), Shape::Any), &tree);
            assert_close(of_yaml(yaml::write(&tree).as_bytes()), &tree);
        }
        let aliases = format!("a: &a [{}]\nb: [{}]", ["{k: v}"; 50].join(","), ["*a"; 50].join(","));
        assert_close(of_yaml(aliases.as_bytes()), &yaml::read(aliases.as_bytes()).unwrap());
        let owner = json!({"fieldsV1": {"f:a": vec![json!({"": 0}); 100]}});
        for sent in [
            json!({"spec": {"containers": vec![json!({}); 100]}}),
            json!({"metadata": {"managedFields": [owner]}}),
        ] {
            let text = sent.to_string();
            let tree = typed::read(pod(), sent, &mut Vec::new()).unwrap();
            assert_close(of_message(pod(), &protobuf::encode(pod(), &tree)), &tree);
            assert!(of_json(text.as_bytes(), Shape::Struct(pod())) > of_tree(&tree) * 3 / 4);
        }
    }

    #[test]
    fn only_values_that_the_parser_skips_are_free() {
        let heavy = json!(vec![json!({"": 0}); 1000]);
        let deep = |levels: usize| format!("{}{}", "[".repeat(levels), "]".repeat(levels));
        for (text, is_skipped) in [
            (format!(r#"{{"x": {heavy}}}"#), true),
            (format!(r#"{{"spec": {{"containers": [{{"x": {heavy}}}]}}}}"#), true),
            (format!(r#"{{"x": {}, "y": {heavy}}}"#, deep(200)), true),
            (format!(r#"{{"x": 1, "spec": {{"nodeName": {heavy}}}}}"#), false),
            (format!(r#"{{"sp\u0065c": {heavy}}}"#), false),
            (format!(r#"{{"x": {heavy}, "spec": {}}}"#, deep(LIBRARY_DEPTH_MAX)), false),
            (format!(r#"{{"x": {}, "spec": {heavy}}}"#, deep(STORED_DEPTH_MAX - 1)), false),
        ] {
            let built = of_tree(&json::read_struct(text.as_bytes(), Shape::Struct(pod())).unwrap().value);
            let estimate = of_json(text.as_bytes(), Shape::Struct(pod()));
            assert_eq!([built < 10_000, estimate < 10_000], [is_skipped; 2], "{text:.60}");
        }
    }
}
