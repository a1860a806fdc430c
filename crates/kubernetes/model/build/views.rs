//! Generates a read-only and a mutable view for each type, with a method for each field.
//!
//! A method only names its field and its row in `fields.tsv`. All work is done in `src/view/`, so that the
//! generated code compiles quickly.

use std::collections::BTreeMap;

/// The fields of each type: row number, field name and field type.
type Types<'t> = BTreeMap<&'t str, Vec<(usize, &'t str, &'t str)>>;

const KEYWORDS: [&str; 5] = ["continue", "enum", "match", "ref", "type"];

/// `fields` are the rows of `fields.tsv`.
pub(crate) fn generate(fields: &[Vec<&str>]) -> String {
    let mut types = Types::new();
    for (number, row) in fields.iter().enumerate() {
        types.entry(row[0]).or_default().push((number, row[1], row[2]));
        // Types without fields have no rows.
        types.entry(row[2].rsplit([']', '?']).next().unwrap_or_default()).or_default();
    }
    types.retain(|name, _| leaf(name).is_none());
    let mut modules: BTreeMap<String, String> = BTreeMap::new();
    for full in types.keys() {
        let (module, name) = module_and_name(full);
        let mut methods = [String::new(), String::new()];
        add_methods(&types, full, &mut methods);
        let [reading, changing] = methods;
        *modules.entry(module).or_default() += &format!(
            "views!({name}, {name}Mut, {full:?});\nimpl<'a> {name}<'a> {{\n{reading}}}\nimpl {name}Mut<'_> {{\n{changing}}}\n"
        );
    }
    let module =
        |(name, code)| format!("pub mod {name} {{\nuse crate::view::{{self as v, views}};\n{code}}}\n");
    modules.into_iter().map(module).collect()
}

fn add_methods(types: &Types<'_>, owner: &str, methods: &mut [String; 2]) {
    for &(number, field, kind) in &types[owner] {
        let reading = view(kind, "", "'a");
        let changing = view(kind, "Mut", "'_");
        let (name, read, change) = match field {
            "<inline>" => {
                add_methods(types, kind, methods);
                let name = format!("as_{}", snake_case(module_and_name(kind).1));
                (name, "v::View::cast(self)".to_owned(), "v::ViewMut::wrap(self.0.reborrow())".to_owned())
            }
            _ => (
                snake_case(field),
                format!("v::View::wrap(self.0.child({number}, {field:?}, {}))", !kind.starts_with('?')),
                format!("v::ViewMut::wrap(self.0.child({number}))"),
            ),
        };
        methods[0] += &format!("    #[inline] pub fn {name}(self) -> {reading} {{ {read} }}\n");
        methods[1] += &format!("    #[inline] pub fn {name}(&mut self) -> {changing} {{ {change} }}\n");
    }
}

/// The view of a type such as `?[]core.v1.Container`.
fn view(kind: &str, suffix: &str, life: &str) -> String {
    let kind = kind.trim_start_matches('?');
    if let Some(element) = kind.strip_prefix("[]") {
        format!("v::List{suffix}<{life}, {}>", view(element, suffix, life))
    } else if let Some(element) = kind.strip_prefix("map[string]") {
        format!("v::Map{suffix}<{life}, {}>", view(element, suffix, life))
    } else if let Some(leaf) = leaf(kind) {
        format!("v::{leaf}{suffix}<{life}>")
    } else {
        let (module, name) = module_and_name(kind);
        format!("super::{module}::{name}{suffix}<{life}>")
    }
}

/// The view for a leaf type: one whose JSON form is not an object with fields.
fn leaf(kind: &str) -> Option<&'static str> {
    Some(match kind {
        "string" => "Text",
        "int" | "int32" | "int64" | "uint16" => "Int",
        "bool" => "Bool",
        "float64" => "Float",
        "bytes" => "Bytes",
        "api.resource.Quantity" => "Quantity",
        "util.intstr.IntOrString" => "IntOrString",
        "meta.v1.Time" | "meta.v1.MicroTime" => "Time",
        "runtime.RawExtension" | "meta.v1.FieldsV1" | "apiextensions.v1.JSON" | "interface" => "Node",
        _ if kind.starts_with("apiextensions.v1.JSONSchemaPropsOr") => "Node",
        _ => return None,
    })
}

/// The module and the name of a type: `core.v1.Pod` is `Pod` in `core_v1`.
fn module_and_name(kind: &str) -> (String, &str) {
    let (package, name) = kind.rsplit_once('.').unwrap_or(("", kind));
    (package.replace('.', "_"), name)
}

/// `podIPs` becomes `pod_ips`, and `insecureSkipTLSVerify` becomes `insecure_skip_tls_verify`.
fn snake_case(field: &str) -> String {
    let letters: Vec<char> =
        field.replace("APIV3", "ApiV3").replace('-', "_").replace('$', "").chars().collect();
    let is_small = |at: usize| letters.get(at).is_some_and(char::is_ascii_lowercase);
    let mut name = String::new();
    for (at, letter) in letters.iter().enumerate() {
        let is_plural = letters.get(at + 1) == Some(&'s') && !is_small(at + 2);
        let begins_word = at > 0
            && letter.is_ascii_uppercase()
            && (!letters[at - 1].is_ascii_uppercase() || (is_small(at + 1) && !is_plural));
        if begins_word {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    if KEYWORDS.contains(&name.as_str()) { format!("r#{name}") } else { name }
}
