//! The types of built-in kinds: their fields, and how these are encoded in JSON and protobuf.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::LazyLock,
};

use foldhash::fast::FixedState;
use kube_json::{Map, Value};

use crate::{lookup::mark, release::Release, tables};

/// All types.
pub static TYPES: LazyLock<Types> = LazyLock::new(Types::read);

/// The index of a type in [`TYPES`].
pub type TypeId = usize;

/// The type of a field or an element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    Text,
    Int32,
    Int64,
    Bool,
    Float,
    Bytes,
    /// A quantity, such as `100m`.
    Quantity,
    IntOrString,
    /// A time with a precision of seconds.
    Time,
    /// A time with a precision of microseconds.
    MicroTime,
    /// Arbitrary JSON, which is encoded as bytes in protobuf.
    Embedded,
    /// A schema, or a simpler value instead.
    SchemaOr(ShortForm),
    Struct(TypeId),
    List(Box<Kind>),
    Map(Box<Kind>),
}

impl Kind {
    /// The type of the elements of a list or a map.
    pub fn element(&'static self) -> &'static Kind {
        match self {
            Kind::List(element) | Kind::Map(element) => element,
            _ => &Kind::Embedded,
        }
    }
}

/// The simpler value that can replace a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShortForm {
    Bool,
    Schemas,
    Texts,
}

/// How server-side apply and strategic merge patches merge a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Merging {
    /// `merge`, `replace`, `retainKeys`, or several of them with commas.
    pub strategy: &'static str,
    /// The field that identifies an element in a strategic merge patch.
    pub key: &'static str,
    /// `atomic`, `set`, `map` or empty.
    pub list_type: &'static str,
    /// The fields that identify an element of a list of type `map`.
    pub list_keys: Vec<&'static str>,
}

impl Merging {
    /// That of most fields.
    pub(crate) const PLAIN: &Merging =
        &Merging { strategy: "", key: "", list_type: "", list_keys: Vec::new() };

    /// The types are read once, and live as long as the program.
    fn of_row(row: &tables::Row) -> &'static Merging {
        let merging =
            Merging { strategy: row.get(6), key: row.get(7), list_type: row.get(8), list_keys: row.list(9) };
        if merging == *Merging::PLAIN { Merging::PLAIN } else { Box::leak(Box::new(merging)) }
    }
}

/// Codecs walk through long lists of these, so what they do not need is stored elsewhere.
#[derive(Clone, Debug)]
pub struct Field {
    /// The number of its row in `fields.tsv`.
    pub row: u16,
    pub name: &'static str,
    /// The [`mark`] of the name, with which a search can skip the field without reading the name.
    pub(crate) mark: u8,
    pub kind: Kind,
    /// Whether null differs from the zero value.
    pub pointer: bool,
    /// Whether an empty value is omitted.
    pub omit: bool,
    /// The fields belong to the outer object in JSON, but to a separate message in protobuf.
    pub inline: bool,
    /// The field number in protobuf; 0 if the field is not encoded.
    pub number: u32,
    pub merging: &'static Merging,
    pub default: Option<&'static Value>,
}

#[derive(Debug, Default)]
pub struct Type {
    /// The full name, such as `core.v1.PodSpec`.
    pub name: &'static str,
    /// The fields of the protobuf message, sorted by number.
    pub fields: Vec<Field>,
    /// The fields of the JSON object, by name.
    pub flat: Flat,
    /// The JSON fields that have a default.
    pub defaulted: Vec<Field>,
    /// The JSON fields that have a field with a default below them, at any depth.
    pub above_defaults: Vec<Field>,
    /// The fields that an object always has, with their zero values.
    pub zero: Map,
    /// Whether server-side apply treats the type as atomic.
    pub atomic: bool,
}

/// Fields in the order of their names.
#[derive(Debug, Default)]
pub struct Flat {
    fields: Box<[Field]>,
    /// The [`mark`] of each name.
    marks: Box<[u8]>,
}

impl Flat {
    pub fn get(&self, name: &str) -> Option<&Field> {
        let wanted = mark(name);
        self.marks
            .iter()
            .zip(&self.fields)
            .find(|(mark, field)| **mark == wanted && field.name == name)
            .map(|(_, field)| field)
    }

    pub fn values(&self) -> std::slice::Iter<'_, Field> {
        self.fields.iter()
    }
}

impl Type {
    /// The name that Go prints in errors, such as `PodSpec`.
    pub fn short_name(&self) -> &'static str {
        self.name.rsplit('.').next().unwrap_or(self.name)
    }
}

#[derive(Debug, Default)]
pub struct Types {
    all: Vec<Type>,
    /// By the name of a struct or of a simple type.
    kinds: HashMap<&'static str, Kind, FixedState>,
    /// For each row of `fields.tsv`: the type, and the index in its `fields`.
    by_row: Vec<(TypeId, usize)>,
    /// The kind of each row. A view gets its address without reading any table.
    row_kinds: Vec<Kind>,
    by_name: HashMap<&'static str, TypeId, FixedState>,
    by_kind: BTreeMap<(&'static str, &'static str, &'static str), TypeId>,
    /// The same for the versions that occur only in stores.
    by_older_kind: BTreeMap<(&'static str, &'static str, &'static str), TypeId>,
}

impl Types {
    pub fn get(&self, id: TypeId) -> &Type {
        &self.all[id]
    }

    pub(crate) fn ids(&self) -> std::ops::Range<TypeId> {
        0..self.all.len()
    }

    /// The type with this name, such as `meta.v1.DeleteOptions`.
    pub fn named(&self, name: &str) -> Option<TypeId> {
        self.by_name.get(name).copied()
    }

    pub fn of_kind(&self, group: &str, version: &str, kind: &str) -> Option<TypeId> {
        // The type annotation allows keys with a shorter lifetime.
        let kinds: &BTreeMap<(&str, &str, &str), TypeId> = &self.by_kind;
        kinds.get(&(group, version, kind)).copied()
    }

    /// The type of a kind in a version that Kubernetes has stored, and that is not served.
    pub fn of_older_kind(&self, api_version: &str, kind: &str) -> Option<TypeId> {
        let (group, version) = api_version.split_once('/')?;
        let kinds: &BTreeMap<(&str, &str, &str), TypeId> = &self.by_older_kind;
        kinds.get(&(group, version, kind)).copied()
    }

    /// The `apiVersion` of the objects of a type.
    pub fn api_version_of(&self, id: TypeId) -> Option<String> {
        let ((group, version, _), _) = self.by_kind.iter().find(|(_, own)| **own == id)?;
        Some(if group.is_empty() { (*version).to_owned() } else { format!("{group}/{version}") })
    }

    /// A type as `fields.tsv` names it. An unknown type means arbitrary JSON.
    pub fn kind_named(&self, name: &str) -> &Kind {
        self.kinds.get(name).unwrap_or(&Kind::Embedded)
    }

    /// The field in a row of `fields.tsv`.
    pub fn field(&self, row: u16) -> &Field {
        let (id, index) = self.by_row[usize::from(row)];
        &self.all[id].fields[index]
    }

    /// The kind of the field in a row of `fields.tsv`.
    pub(crate) fn kind_in(&self, row: u16) -> &Kind {
        &self.row_kinds[usize::from(row)]
    }

    /// The Go zero value of a type.
    pub fn zero_value(&self, kind: &Kind) -> Value {
        match kind {
            Kind::Text => "".into(),
            Kind::Int32 | Kind::Int64 | Kind::Float | Kind::IntOrString => 0.into(),
            Kind::Bool => false.into(),
            Kind::Quantity => "0".into(),
            Kind::Struct(id) => Value::Object(self.zero(*id)),
            _ => Value::Null,
        }
    }

    fn read() -> Types {
        let mut types = Types::default();
        let fields: Vec<tables::Row> =
            tables::rows(tables::FIELDS).chain(tables::rows(tables::STORED_FIELDS)).collect();
        let names: BTreeSet<&str> = fields.iter().map(|row| row.get(0)).collect();
        for name in names {
            types.by_name.insert(name, types.all.len());
            types.all.push(Type { name, ..Type::default() });
        }
        // Types without fields only occur in the fields of other types.
        for row in &fields {
            let name = element_name(row.get(2));
            if name.contains('.') && !types.by_name.contains_key(name) && special(name).is_none() {
                types.by_name.insert(name, types.all.len());
                types.all.push(Type { name, ..Type::default() });
            }
        }
        let mut defaults: BTreeMap<(&str, &str), Value> = tables::rows(tables::DEFAULTS)
            .filter_map(|row| Some(((row.get(0), row.get(1)), serde_json::from_str(row.get(2)).ok()?)))
            .collect();
        // In the table, each name is in a cache line of its own. Here, the names of a type share a few.
        let mut names: &'static str = fields.iter().map(|row| row.get(1)).collect::<String>().leak();
        types.row_kinds.reserve_exact(fields.len());
        for (number, row) in (0..).zip(&fields) {
            let name;
            (name, names) = names.split_at(row.get(1).len());
            let (kind, pointer) = types.kind(row.get(2));
            types.row_kinds.push(kind.clone());
            let Some(owner) = types.named(row.get(0)) else { continue };
            let field = Field {
                row: number,
                name,
                mark: mark(name),
                kind,
                pointer,
                omit: row.get(3) == "o" && !is_always_shown(row.get(0), name),
                inline: row.get(1) == "<inline>",
                number: row.get(4).parse().unwrap_or_default(),
                merging: Merging::of_row(row),
                default: defaults.remove(&(row.get(0), row.get(1))).map(|value| &*Box::leak(Box::new(value))),
            };
            types.all[owner].fields.push(field);
        }
        let atomic: BTreeSet<&str> = tables::ATOMIC_TYPES.lines().collect();
        let later = Release::current().later_fields();
        for id in 0..types.all.len() {
            let flat = types.flatten(id, &later);
            let ty = &mut types.all[id];
            ty.defaulted = flat.values().filter(|field| field.default.is_some()).cloned().collect();
            ty.flat = Flat {
                marks: flat.values().map(|field| field.mark).collect(),
                fields: flat.into_values().collect(),
            };
            ty.atomic = atomic.contains(ty.name);
            // Otherwise the encoder would write an empty struct for a field that the release does not have.
            for field in ty.fields.iter_mut().filter(|field| matches!(field.kind, Kind::Struct(_))) {
                field.pointer |= later.contains(&(ty.name, field.name));
            }
            ty.fields.sort_by_key(|field| field.number);
            ty.fields.shrink_to_fit();
        }
        for id in 0..types.all.len() {
            let zero = types.zero(id);
            types.all[id].zero = zero;
        }
        types.find_defaults();
        types.by_row = vec![(0, 0); fields.len()];
        for (id, ty) in types.all.iter().enumerate() {
            types.kinds.insert(ty.name, Kind::Struct(id));
            for (index, field) in ty.fields.iter().enumerate() {
                types.by_row[usize::from(field.row)] = (id, index);
            }
        }
        let simple = fields.iter().map(|row| element_name(row.get(2)));
        types.kinds.extend(simple.filter_map(|name| Some((name, special(name)?))));
        [types.by_kind, types.by_older_kind] = [tables::KINDS, tables::STORED_KINDS].map(|table| {
            tables::rows(table)
                .filter_map(|row| Some(((row.get(0), row.get(1), row.get(2)), types.named(row.get(3))?)))
                .collect()
        });
        types
    }

    /// Fills in [`Type::above_defaults`]. Types can be recursive, so the search is repeated until it finds no more.
    fn find_defaults(&mut self) {
        fn leads_to(kind: &Kind, marked: &[bool]) -> bool {
            match kind {
                Kind::Struct(id) => marked[*id],
                Kind::List(element) | Kind::Map(element) => leads_to(element, marked),
                _ => false,
            }
        }
        let mut marked: Vec<bool> = self.all.iter().map(|ty| !ty.defaulted.is_empty()).collect();
        let mut has_grown = true;
        while std::mem::take(&mut has_grown) {
            for (id, ty) in self.all.iter().enumerate() {
                if !marked[id] && ty.flat.values().any(|field| leads_to(&field.kind, &marked)) {
                    marked[id] = true;
                    has_grown = true;
                }
            }
        }
        for ty in &mut self.all {
            ty.above_defaults =
                ty.flat.values().filter(|field| leads_to(&field.kind, &marked)).cloned().collect();
        }
    }

    /// Parses a type such as `?[]core.v1.Container`. The second value says whether it is a pointer.
    fn kind(&self, text: &str) -> (Kind, bool) {
        if let Some(pointed) = text.strip_prefix('?') {
            return (self.kind(pointed).0, true);
        }
        if let Some(element) = text.strip_prefix("[]") {
            return (Kind::List(Box::new(self.kind(element).0)), false);
        }
        if let Some(element) = text.strip_prefix("map[string]") {
            return (Kind::Map(Box::new(self.kind(element).0)), false);
        }
        let kind = special(text).or_else(|| self.named(text).map(Kind::Struct));
        (kind.unwrap_or(Kind::Embedded), false)
    }

    /// `later` has the fields that the release does not know. They stay in protobuf, so that stored objects keep them.
    fn flatten(&self, id: TypeId, later: &BTreeSet<(&str, &str)>) -> BTreeMap<&'static str, Field> {
        let mut flat = BTreeMap::new();
        for field in &self.all[id].fields {
            match &field.kind {
                Kind::Struct(inner) if field.inline => flat.extend(self.flatten(*inner, later)),
                _ if later.contains(&(self.all[id].name, field.name)) => {}
                _ => drop(flat.insert(field.name, field.clone())),
            }
        }
        flat
    }

    fn zero(&self, id: TypeId) -> Map {
        let fields = self.all[id].flat.values();
        let written = fields.filter(|field| field.name != "creationTimestamp" && field.is_always_written());
        written.map(|field| (field.name.to_owned(), self.zero_of(field))).collect()
    }

    fn zero_of(&self, field: &Field) -> Value {
        if field.pointer { Value::Null } else { self.zero_value(&field.kind) }
    }
}

impl Field {
    /// Whether the field is written even if it is not set. This includes all structs that are not pointers,
    /// even with `omitempty`.
    fn is_always_written(&self) -> bool {
        let is_struct = matches!(
            self.kind,
            Kind::Struct(_) | Kind::Quantity | Kind::IntOrString | Kind::Time | Kind::MicroTime
        );
        !self.omit || (is_struct && !self.pointer)
    }

    /// Whether validation distinguishes an empty list or map from an absent one. If so, decoding keeps the empty value
    /// until the object is validated.
    pub fn keeps_empty(&self, owner: TypeId) -> bool {
        const FIELDS: [(&str, &str); 5] = [
            ("autoscaling.v2.HPAScalingRules", "policies"),
            ("core.v1.PodSecurityContext", "supplementalGroups"),
            ("core.v1.PodSpec", "overhead"),
            ("resource.v1.ResourceSliceSpec", "devices"),
            ("resource.v1.ResourceSliceSpec", "sharedCounters"),
        ];
        matches!(self.kind, Kind::List(_) | Kind::Map(_))
            && FIELDS.contains(&(TYPES.get(owner).name, self.name))
    }

    /// Whether validation distinguishes the zero time from an absent time. If so, decoding keeps the zero time until
    /// the object is validated.
    pub fn keeps_zero_time(&self, owner: TypeId) -> bool {
        const FIELDS: [(&str, &str); 3] = [
            ("batch.v1.JobStatus", "startTime"),
            ("core.v1.Event", "eventTime"),
            ("events.v1.Event", "eventTime"),
        ];
        FIELDS.contains(&(TYPES.get(owner).name, self.name))
    }

    /// Whether the field is omitted if it has this value.
    pub fn is_left_out(&self, value: &Value) -> bool {
        if value.is_null() {
            return !self.is_always_written() || self.name == "creationTimestamp";
        }
        self.omit
            && !self.pointer
            && match (&self.kind, value) {
                (Kind::Text | Kind::Bytes, Value::String(text)) => text.is_empty(),
                (Kind::Int32 | Kind::Int64 | Kind::Float, Value::Number(number)) => {
                    number.as_f64() == Some(0.0)
                }
                (Kind::Bool, Value::Bool(value)) => !value,
                (Kind::List(_), Value::Array(list)) => list.is_empty(),
                (Kind::Map(_), Value::Object(map)) => map.is_empty(),
                _ => false,
            }
    }
}

/// Whether the release that is served writes an empty field that the newest one omits.
fn is_always_shown(owner: &str, field: &str) -> bool {
    (owner, field) == ("resource.v1.ResourceSliceSpec", "devices") && Release::current().minor() < 35
}

/// The innermost element type of a type such as `?[]core.v1.Container`.
fn element_name(text: &str) -> &str {
    let text = text.trim_start_matches(['?']);
    match text.strip_prefix("[]").or_else(|| text.strip_prefix("map[string]")) {
        Some(element) => element_name(element),
        None => text,
    }
}

/// Types with a special encoding in JSON.
fn special(name: &str) -> Option<Kind> {
    Some(match name {
        "string" => Kind::Text,
        "int32" | "uint16" => Kind::Int32,
        "int64" | "int" => Kind::Int64,
        "bool" => Kind::Bool,
        "float64" => Kind::Float,
        "bytes" => Kind::Bytes,
        "api.resource.Quantity" => Kind::Quantity,
        "util.intstr.IntOrString" => Kind::IntOrString,
        "meta.v1.Time" => Kind::Time,
        "meta.v1.MicroTime" => Kind::MicroTime,
        "runtime.RawExtension" | "meta.v1.FieldsV1" | "apiextensions.v1.JSON" | "interface" => Kind::Embedded,
        "apiextensions.v1.JSONSchemaPropsOrBool" => Kind::SchemaOr(ShortForm::Bool),
        "apiextensions.v1.JSONSchemaPropsOrArray" => Kind::SchemaOr(ShortForm::Schemas),
        "apiextensions.v1.JSONSchemaPropsOrStringArray" => Kind::SchemaOr(ShortForm::Texts),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn types_of_kinds() {
        let pod = TYPES.get(TYPES.of_kind("", "v1", "Pod").unwrap());
        assert_eq!((pod.name, pod.short_name()), ("core.v1.Pod", "Pod"));
        assert_eq!(
            Value::Object(pod.zero.clone()),
            json!({"metadata": {}, "spec": {"containers": null}, "status": {}})
        );
        // `Volume` contains an inlined struct, whose fields belong to the volume in JSON.
        let volume = TYPES.get(TYPES.named("core.v1.Volume").unwrap());
        assert!(volume.flat.get("emptyDir").is_some() && volume.flat.get("name").is_some());
        assert_eq!(volume.fields.len(), 2);
        assert!(TYPES.of_kind("", "v1", "Nothing").is_none());
    }

    #[test]
    fn fields_have_their_rules() {
        let spec = TYPES.get(TYPES.named("core.v1.PodSpec").unwrap());
        let containers = spec.flat.get("containers").unwrap();
        assert_eq!((containers.merging.strategy, containers.merging.key), ("merge", "name"));
        assert_eq!(containers.merging.list_keys, ["name"]);
        assert_eq!(spec.flat.get("restartPolicy").unwrap().default, Some(&json!("Always")));
        assert!(spec.flat.get("terminationGracePeriodSeconds").unwrap().pointer);
        // A field without `omitempty`, such as `containers`, is always written.
        assert!(!containers.is_left_out(&json!([])));
        assert!(spec.flat.get("volumes").unwrap().is_left_out(&json!([])));
    }

    #[test]
    fn every_kind_and_field_is_known() {
        for row in tables::rows(tables::KINDS) {
            assert!(TYPES.of_kind(row.get(0), row.get(1), row.get(2)).is_some(), "{row:?}");
        }
        let embedded: BTreeSet<&str> = tables::rows(tables::FIELDS)
            .map(|row| element_name(row.get(2)))
            .filter(|name| TYPES.kind(name).0 == Kind::Embedded)
            .collect();
        let known = ["apiextensions.v1.JSON", "interface", "meta.v1.FieldsV1", "runtime.RawExtension"];
        assert_eq!(embedded.into_iter().collect::<Vec<_>>(), known);
    }
}
