//! Builds a JSON tree from the events of the YAML parser, within limits that aliases cannot get around.

use std::collections::BTreeMap;

use kube_json::{Map, Value};
use serde_saphyr::granit_parser::{Event, Options, Parser, ScalarStyle, StrInput};

use super::scalars;
use crate::{
    json::Read,
    object::{DEPTH_MAX, check_depth_at},
};

/// Limits of a document with its anchors and aliases expanded: the bytes of all scalars, and the number of values.
const SCALAR_BYTES_MAX: usize = 8 << 20;
const NODES_MAX: usize = 2_000_000;
/// Maximum number of values that anchors, aliases and `<<` copy. Without it, a few bytes could take hundreds of megabytes.
pub(crate) const COPIED_MAX: usize = 200_000;
/// Maximum number of duplicate keys that are reported.
const DUPLICATES_MAX: usize = 100;

/// A parser that leaves the limit on nesting to its caller.
pub(crate) fn events(text: &str) -> Parser<'_, StrInput<'_>> {
    let mut options = Options::default();
    options.flow_nesting_limit = 2 * DEPTH_MAX;
    options.block_nesting_limit = 2 * DEPTH_MAX;
    Parser::new_from_str_with_options(text, options)
}

/// Reads the first document. With `reports_merged`, a key that was also merged in by `<<` is a duplicate.
pub(super) fn build(text: &str, reports_merged: bool) -> Result<Read, String> {
    let mut builder = Builder {
        parser: events(text),
        line: 0,
        anchors: BTreeMap::new(),
        size: Size::default(),
        copied: 0,
        duplicates: Vec::new(),
        reports_merged,
    };
    let value = match builder.next_if_any()? {
        None => Value::Null,
        Some(first) => builder.value(first, 0)?,
    };
    // Reading the end of the document makes the parser detect any text after the value.
    builder.next_if_any()?;
    Ok(Read { value, duplicates: builder.duplicates })
}

#[derive(Clone, Copy, Default)]
struct Size {
    nodes: usize,
    bytes: usize,
}

struct Builder<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// The line of the last event.
    line: usize,
    anchors: BTreeMap<usize, (Value, Size)>,
    size: Size,
    copied: usize,
    duplicates: Vec<String>,
    reports_merged: bool,
}

impl<'a> Builder<'a> {
    fn next(&mut self) -> Result<Event<'a>, String> {
        self.next_if_any()?.ok_or_else(|| self.no_content())
    }

    fn no_content(&self) -> String {
        format!("yaml: line {}: did not find expected node content", self.line)
    }

    /// The next event that is a value or an end.
    fn next_if_any(&mut self) -> Result<Option<Event<'a>>, String> {
        for event in self.parser.by_ref() {
            let (event, span) =
                event.map_err(|error| format!("yaml: line {}: {}", error.marker().line(), error.info()))?;
            self.line = span.start.line();
            let is_end = matches!(
                event,
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } | Event::DocumentEnd { .. }
            );
            if is_end || event.is_node() {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    fn grow(&mut self, by: Size) -> Result<(), String> {
        self.size = Size { nodes: self.size.nodes + by.nodes, bytes: self.size.bytes + by.bytes };
        if self.size.nodes <= NODES_MAX && self.size.bytes <= SCALAR_BYTES_MAX {
            Ok(())
        } else {
            Err(format!(
                "yaml: with its aliases expanded, a document may have at most {NODES_MAX} values and {} MiB of text",
                SCALAR_BYTES_MAX >> 20
            ))
        }
    }

    fn copy(&mut self, size: Size) -> Result<(), String> {
        self.copied += size.nodes;
        if self.copied > COPIED_MAX {
            return Err(format!(
                "yaml: document contains excessive aliasing: aliases may copy at most {COPIED_MAX} values"
            ));
        }
        self.grow(size)
    }

    fn value(&mut self, event: Event<'a>, depth: usize) -> Result<Value, String> {
        let anchor = event.anchor_id();
        let before = self.size;
        self.grow(Size { nodes: 1, bytes: event.scalar().map_or(0, |(text, _)| text.len()) })?;
        let value = match event {
            Event::Scalar { value: text, style, tag, .. } => {
                let tag =
                    tag.as_ref().map(|tag| tag.suffix_in_namespace("tag:yaml.org,2002:").unwrap_or_default());
                scalars::resolve(&text, matches!(style, ScalarStyle::Plain { .. }), tag.as_deref())?
            }
            Event::Alias { anchor_id: id, .. } => self.alias(id, depth)?,
            Event::SequenceStart { .. } | Event::MappingStart { .. } if depth >= DEPTH_MAX => {
                return Err(format!(
                    "yaml: line {}: a document may have at most {DEPTH_MAX} levels",
                    self.line
                ));
            }
            Event::SequenceStart { .. } => self.list(depth + 1)?,
            Event::MappingStart { .. } => self.map(depth + 1)?,
            _ => return Err(self.no_content()),
        };
        if let Some(anchor) = anchor {
            let size = Size { nodes: self.size.nodes - before.nodes, bytes: self.size.bytes - before.bytes };
            self.copy(size)?;
            self.anchors.insert(anchor, (value.clone(), size));
        }
        Ok(value)
    }

    fn alias(&mut self, id: usize, depth: usize) -> Result<Value, String> {
        let size = self.anchors.get(&id).map(|(_, size)| *size);
        self.copy(
            size.ok_or_else(|| format!("yaml: line {}: the value of an anchor contains itself", self.line))?,
        )?;
        let (value, _) = &self.anchors[&id];
        check_depth_at(depth, value).map(|()| value.clone())
    }

    fn list(&mut self, depth: usize) -> Result<Value, String> {
        let mut list = Vec::new();
        loop {
            match self.next()? {
                Event::SequenceEnd { .. } => return Ok(Value::Array(list)),
                event => list.push(self.value(event, depth)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Value, String> {
        // Each value records whether it was merged in by `<<`.
        let mut map: BTreeMap<String, (Value, bool)> = BTreeMap::new();
        loop {
            let key = match self.next()? {
                Event::MappingEnd { .. } => break,
                event if matches!(event.scalar(), Some(("<<", ScalarStyle::Plain { .. }))) => None,
                event => Some(self.value(event, depth)?),
            };
            let event = self.next()?;
            let line = self.line;
            let value = self.value(event, depth)?;
            let is_merged = key.is_none();
            let entries = match key {
                Some(key) => vec![(key, value)],
                None => merged(value)?,
            };
            // Nested merges move the same entries repeatedly, so each move counts towards the copy limit.
            if is_merged {
                self.copy(Size { nodes: entries.len(), bytes: 0 })?;
            }
            for (key, value) in entries {
                let earlier = map.insert(name_of(&key)?, (value, is_merged));
                let is_duplicate =
                    earlier.is_some_and(|(_, was_merged)| self.reports_merged || !(was_merged || is_merged));
                if is_duplicate && self.duplicates.len() < DUPLICATES_MAX {
                    self.duplicates
                        .push(format!("line {line}: key {} already set in map", kube_json::go::syntax(&key)));
                }
            }
        }
        Ok(Value::Object(map.into_iter().map(|(name, (value, _))| (name, value)).collect()))
    }
}

/// The entries that `<<` merges in. With several maps, the first takes precedence.
fn merged(maps: Value) -> Result<Vec<(Value, Value)>, String> {
    let mut all = Map::new();
    let maps = if let Value::Array(maps) = maps { maps } else { vec![maps] };
    for map in maps.into_iter().rev() {
        let Value::Object(map) = map else {
            return Err("yaml: map merge requires map or sequence of maps as the value".to_owned());
        };
        all.extend(map);
    }
    Ok(all.into_iter().map(|(name, value)| (name.into(), value)).collect())
}

fn name_of(key: &Value) -> Result<String, String> {
    match key {
        Value::String(name) => Ok(name.to_string()),
        Value::Bool(_) | Value::Number(_) => Ok(key.to_string()),
        _ => Err(format!(
            "unsupported map key of type: {}, key: {}",
            kube_json::go::type_name(key),
            kube_json::go::plain(key)
        )),
    }
}
