//! The kinds of the served groups, and every struct that they contain.

mod stored;

use std::collections::BTreeMap;

use anyhow::{Context, Result};

use super::{
    discovery::{Group, group_versions},
    go::{self, Source},
    row,
};

const META: &str = "k8s.io/apimachinery/pkg/apis/meta/v1";

/// Types of `meta.v1` that requests and replies need, although no kind contains them.
const PROTOCOL: [&str; 10] = [
    "APIGroupList",
    "APIResourceList",
    "CreateOptions",
    "DeleteOptions",
    "ListOptions",
    "PartialObjectMetadataList",
    "PatchOptions",
    "Table",
    "UpdateOptions",
    "WatchEvent",
];

/// Types with an encoding of their own, which the model implements.
const OPAQUE: [&str; 7] = [
    "api.resource.Quantity",
    "apiextensions.v1.JSON",
    "meta.v1.FieldsV1",
    "meta.v1.MicroTime",
    "meta.v1.Time",
    "runtime.RawExtension",
    "util.intstr.IntOrString",
];

const INLINE: &str = "<inline>";

#[derive(Default)]
pub(super) struct Types {
    /// The cells of each row of `kinds.tsv`.
    kinds: Vec<[String; 4]>,
    structs: BTreeMap<String, Struct>,
}

#[derive(Default)]
struct Struct {
    fields: Vec<Field>,
    atomic: bool,
}

struct Field {
    name: String,
    kind: String,
    /// The cells of `fields.tsv` after the kind.
    cells: Vec<String>,
    /// The values that the field or its elements may have; empty if it is not an enum.
    choices: Vec<String>,
    /// The feature gates that the field needs, with commas.
    gates: String,
}

impl Types {
    pub(super) fn read(source: &mut Source, groups: &[Group]) -> Result<Types> {
        let mut types = Types::default();
        for (group, version) in group_versions(groups) {
            for registered in &source.package(&import_path(group, version))?.registered {
                let name = types.resolve(source, registered, &mut Vec::new())?;
                let kind = name.rsplit('.').next().unwrap_or_default().to_owned();
                types.kinds.push([group.to_owned(), version.to_owned(), kind, name]);
            }
        }
        types.kinds.sort();
        for name in PROTOCOL {
            types.resolve(source, &format!("{META}.{name}"), &mut Vec::new())?;
        }
        Ok(types)
    }

    /// Returns the tables' notation for a Go type, and adds the structs that the type contains. If the type is or
    /// contains an enum, `choices` receives the enum's values.
    fn resolve(
        &mut self,
        source: &mut Source,
        expression: &str,
        choices: &mut Vec<String>,
    ) -> Result<String> {
        let wrapped = (expression.strip_prefix('*').map(|rest| ("?", rest)))
            .or_else(|| expression.strip_prefix("[]").map(|rest| ("[]", rest)))
            .or_else(|| Some(("map[string]", expression.strip_prefix("map[")?.split_once(']')?.1)));
        match wrapped {
            Some(("[]", "byte")) => return Ok("bytes".to_owned()),
            Some((wrapper, inner)) => {
                return Ok(format!("{wrapper}{}", self.resolve(source, inner, choices)?));
            }
            None => {}
        }
        let Some((path, bare)) = expression.rsplit_once('.') else {
            return Ok(expression.replace("interface{}", "interface"));
        };
        let name = format!("{}.{bare}", package_name(path));
        if OPAQUE.contains(&name.as_str()) || self.structs.contains_key(&name) {
            return Ok(name);
        }
        let package = source.package(path)?;
        let declaration = package.types.get(bare).with_context(|| format!("{expression} is not declared"))?;
        if declaration.markers.has("enum") {
            choices.extend(source.constants(path, bare)?);
        }
        let Some(underlying) = &declaration.underlying else {
            self.add_struct(source, &name, declaration)?;
            return Ok(name);
        };
        // A struct that is defined as another struct (`type A B`) has its own name, but the same fields.
        if let Some((path, bare)) =
            underlying.rsplit_once('.').filter(|(path, _)| path.starts_with("k8s.io/"))
            && let Some(original) = source.package(path)?.types.get(bare)
            && original.underlying.is_none()
        {
            self.add_struct(source, &name, original)?;
            return Ok(name);
        }
        self.resolve(source, underlying, choices)
    }

    fn add_struct(&mut self, source: &mut Source, name: &str, declaration: &go::Declaration) -> Result<()> {
        // Inserted before its fields are read, since a type may contain itself.
        self.structs.insert(name.to_owned(), Struct::default());
        let mut fields = Vec::new();
        for field in declaration.fields.iter().filter(|field| field.tag("json") != Some("-")) {
            fields.push(self.field(source, field).with_context(|| format!("in {name}"))?);
        }
        fields.sort_by(|a, b| (&a.name, &a.kind).cmp(&(&b.name, &b.kind)));
        let atomic =
            ["structType", "mapType"].iter().any(|marker| declaration.markers.values(marker) == "atomic");
        self.structs.insert(name.to_owned(), Struct { fields, atomic });
        Ok(())
    }

    fn field(&mut self, source: &mut Source, field: &go::Field) -> Result<Field> {
        let tag = |name: &str| field.tag(name).unwrap_or_default();
        let json: Vec<&str> = tag("json").split(',').collect();
        let mut protobuf = tag("protobuf").split(',');
        let wire = protobuf.next().unwrap_or_default();
        let number = protobuf.next().unwrap_or_default();
        let omitted = if json[1..].iter().any(|option| option.starts_with("omit")) { "o" } else { "" };
        let name = if json[0].is_empty() { INLINE } else { json[0] };
        let mut cells =
            [omitted, number, wire, tag("patchStrategy"), tag("patchMergeKey")].map(str::to_owned).to_vec();
        let marker = |marker: &str| if name == INLINE { String::new() } else { field.markers.values(marker) };
        // The column of list types also says how a map or a struct is merged.
        let merging = [marker("listType"), marker("mapType"), marker("structType")].concat();
        cells.extend([merging.replace("granular", "separable"), marker("listMapKey")]);
        let mut choices = Vec::new();
        let kind = self.resolve(source, &field.expression, &mut choices)?;
        choices.sort();
        choices.dedup();
        Ok(Field { name: name.to_owned(), kind, cells, choices, gates: marker("featureGate") })
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.structs.contains_key(name)
    }

    /// The values of a field that is an enum, even if it belongs to an inlined struct.
    pub(super) fn choices(&self, owner: &str, name: &str) -> Option<&[String]> {
        self.structs.get(owner)?.fields.iter().find_map(|field| match field.name.as_str() {
            INLINE => self.choices(&field.kind, name),
            other => (other == name).then_some(&field.choices[..]),
        })
    }

    /// The fields that a type has in JSON, each with the type that declares it.
    pub(super) fn json_fields(&self, owner: &str) -> Vec<[String; 2]> {
        let fields = self.structs.get(owner).into_iter().flat_map(|declared| &declared.fields);
        let flattened = fields.flat_map(|field| match field.name.as_str() {
            INLINE => self.json_fields(&field.kind),
            name => vec![[owner.to_owned(), name.to_owned()]],
        });
        flattened.collect()
    }

    pub(super) fn gated_table(&self) -> String {
        let mut table = row(&["type", "field", "gates"]);
        for (name, declared) in &self.structs {
            let gated = declared.fields.iter().filter(|field| !field.gates.is_empty());
            table.extend(gated.map(|field| row(&[name, &field.name, &field.gates])));
        }
        table
    }

    pub(super) fn kinds_table(&self) -> String {
        let rows = self.kinds.iter().map(|cells| cells.join("\t") + "\n");
        row(&["group", "version", "kind", "type"]) + &rows.collect::<String>()
    }

    pub(super) fn fields_table(&self) -> String {
        let mut table = "type\tfield\tkind\toptional\tprotobuf\twire\tpatchStrategy\tpatchMergeKey\tlistType\tlistMapKeys\n".to_owned();
        for (name, declared) in &self.structs {
            for field in &declared.fields {
                table += &row(&[name, &field.name, &field.kind, &field.cells.join("\t")]);
            }
        }
        table
    }

    pub(super) fn atomic_list(&self) -> String {
        self.structs.iter().filter(|(_, declared)| declared.atomic).map(|(name, _)| row(&[name])).collect()
    }
}

/// The package with the types of a group and version.
fn import_path(group: &str, version: &str) -> String {
    match group.split('.').next().unwrap_or_default() {
        "" => format!("k8s.io/api/core/{version}"),
        "apiextensions" => format!("k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/{version}"),
        "apiregistration" => format!("k8s.io/kube-aggregator/pkg/apis/apiregistration/{version}"),
        first => format!("k8s.io/api/{first}/{version}"),
    }
}

/// How the tables name a package: `core.v1`, `meta.v1`, `util.intstr`.
fn package_name(import_path: &str) -> String {
    let rest = ["/pkg/apis/", "/pkg/", "k8s.io/api/"].iter().find_map(|mark| import_path.split_once(mark));
    rest.map_or(import_path, |(_, rest)| rest).replace('/', ".")
}
