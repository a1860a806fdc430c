//! Go's error messages for values that do not fit their type.

use golang::quote;
use kube_json::Value;

use super::Source;
use crate::types::{Kind, TYPES, TypeId};

/// A step on the way to a value.
pub(super) enum Step {
    /// A field, with the type that has it.
    Field(TypeId, &'static str),
    Index(usize),
    Key(kube_json::Key),
}

/// The path of a field, such as `spec.containers[0].name`.
pub(super) fn path_of(steps: &[Step], name: &str) -> String {
    let parts = steps.iter().map(|step| match step {
        Step::Field(_, name) => format!("{name}."),
        Step::Key(key) => format!("{key}."),
        Step::Index(at) => format!("[{at}]."),
    });
    parts.fold(String::new(), |path, part| {
        if part.starts_with('[') { format!("{}{part}", path.trim_end_matches('.')) } else { path + &part }
    }) + name
}

/// A value's type does not match its field.
pub(super) fn mismatch(source: Source, path: &[Step], value: &Value, kind: &Kind) -> String {
    // These types decode themselves from JSON, whatever the source is.
    let is_own = matches!(kind, Kind::Time | Kind::MicroTime | Kind::IntOrString);
    if source == Source::Tree && !is_own {
        return tree_mismatch(value, kind);
    }
    let found = match (value, kind) {
        (Value::Number(number), Kind::Int32 | Kind::Int64 | Kind::IntOrString) => format!("number {number}"),
        _ => kube_json::go::json_type(value).to_owned(),
    };
    let fields = path
        .iter()
        .filter_map(|step| if let Step::Field(id, name) = step { Some((*id, *name)) } else { None });
    let location = match fields.clone().next_back().filter(|_| source == Source::Text) {
        Some((owner, _)) => {
            let names: Vec<String> = fields.map(|(id, name)| with_inlined(id, name)).collect();
            format!("Go struct field {}.{}", TYPES.get(owner).short_name(), names.join("."))
        }
        None => "Go value".to_owned(),
    };
    format!("json: cannot unmarshal {found} into {location} of type {}", go_name(kind))
}

/// The name of a field, prefixed with the names of the inlined structs that contain it.
fn with_inlined(id: TypeId, name: &str) -> String {
    let inlined = TYPES.get(id).fields.iter().find_map(|field| match field.kind {
        Kind::Struct(inner) if field.inline && TYPES.get(inner).flat.get(name).is_some() => Some(inner),
        _ => None,
    });
    inlined.map_or_else(
        || name.to_owned(),
        |inner| format!("{}.{}", TYPES.get(inner).short_name(), with_inlined(inner, name)),
    )
}

fn tree_mismatch(value: &Value, kind: &Kind) -> String {
    let found = match value {
        Value::Object(_) => "map",
        Value::Array(_) => "slice",
        scalar => kube_json::go::type_name(scalar),
    };
    match (kind, found) {
        (Kind::List(_) | Kind::Bytes, _) => format!("cannot restore slice from {found}"),
        (Kind::Map(_), _) => format!("cannot restore map from {found}"),
        (Kind::Struct(_) | Kind::SchemaOr(_), _) => format!("cannot restore struct from: {found}"),
        (Kind::Text, "int64") | (Kind::Int32 | Kind::Int64, "int64" | "float64") => {
            format!("cannot convert {found} to {}", go_name(kind))
        }
        _ => format!("unrecognized type: {}", go_name(kind)),
    }
}

fn go_name(kind: &Kind) -> String {
    match kind {
        Kind::Text | Kind::Time | Kind::MicroTime => "string".to_owned(),
        Kind::Quantity => "resource.Quantity".to_owned(),
        Kind::Int32 | Kind::IntOrString => "int32".to_owned(),
        Kind::Int64 => "int64".to_owned(),
        Kind::Bool => "bool".to_owned(),
        Kind::Float => "float64".to_owned(),
        Kind::Bytes => "[]uint8".to_owned(),
        Kind::Embedded => "runtime.RawExtension".to_owned(),
        Kind::SchemaOr(_) => "v1.JSONSchemaProps".to_owned(),
        Kind::List(element) => format!("[]{}", go_name(element)),
        Kind::Map(element) if **element == Kind::Quantity => "v1.ResourceList".to_owned(),
        Kind::Map(element) => format!("map[string]{}", go_name(element)),
        Kind::Struct(id) => {
            let mut parts = TYPES.get(*id).name.rsplit('.');
            let name = parts.next().unwrap_or_default();
            let version = parts.next().unwrap_or_default();
            format!("{version}.{name}")
        }
    }
}

/// The error for a string that is not valid base64. Its position points to an invalid character, or else to the
/// incomplete group at the end.
pub(super) fn base64(source: Source, text: &str) -> String {
    let wrong = text.bytes().position(|byte| !byte.is_ascii_alphanumeric() && !b"+/=\r\n".contains(&byte));
    let at = wrong.unwrap_or(text.len() - text.len() % 4);
    let prefix = if source == Source::Tree { "error decoding from json: " } else { "" };
    format!("{prefix}illegal base64 data at input byte {at}")
}

/// The error for a string that is not a quantity.
pub(super) fn quantity(text: &str) -> &'static str {
    let unit = text
        .trim()
        .trim_start_matches(['+', '-'])
        .trim_start_matches(|sign: char| sign.is_ascii_digit() || sign == '.');
    let exponent = unit.trim_start_matches(|sign| "eEinumkKMGTP".contains(sign));
    let is_unit = exponent.trim_start_matches(['+', '-']).bytes().all(|byte| byte.is_ascii_digit());
    if is_unit && !unit.is_empty() {
        "unable to parse quantity's suffix"
    } else {
        "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
    }
}

/// Checks the syntax of a time: RFC 3339, and with `has_micros` exactly six digits after the point.
pub(super) fn check_layout(text: &str, has_micros: bool) -> Result<(), String> {
    let fraction = if has_micros { ".000000" } else { "" };
    let mut rest = text;
    for part in ["2006", "-", "01", "-", "02", "T", "15", ":", "04", ":", "05", fraction, "Z07:00"] {
        if part.is_empty() && rest.starts_with('.') {
            rest = rest[1..].trim_start_matches(|sign: char| sign.is_ascii_digit());
        }
        let forms: &[&str] = if part == "Z07:00" { &["Z", "+07:00", "-07:00"] } else { &[part] };
        let fits = |form: &&&str| {
            let alike = |(a, b): (u8, u8)| a == b || (a.is_ascii_digit() && b.is_ascii_digit());
            rest.len() >= form.len() && rest.bytes().zip(form.bytes()).all(alike)
        };
        let Some(form) = forms.iter().find(fits) else {
            let text = kube_json::go::shortened(text);
            let rest = kube_json::go::shortened(rest);
            return Err(format!(
                "parsing time {} as \"2006-01-02T15:04:05{fraction}Z07:00\": cannot parse {} as {}",
                quote(&text),
                quote(&rest),
                quote(part)
            ));
        };
        rest = &rest[form.len()..];
    }
    match rest {
        "" => Ok(()),
        _ => Err(format!(
            "parsing time {}: extra text: {}",
            quote(&kube_json::go::shortened(text)),
            quote(&kube_json::go::shortened(rest))
        )),
    }
}

/// A time has the right syntax, but does not exist.
pub(super) fn out_of_range(text: &str) -> String {
    let parts = [("month", 5, 1..=12), ("hour", 11, 0..=23), ("minute", 14, 0..=59), ("second", 17, 0..=59)];
    let number =
        |at: usize| text.get(at..at + 2).and_then(|digits| digits.parse::<u8>().ok()).unwrap_or_default();
    let part = parts
        .into_iter()
        .find(|(_, at, range)| !range.contains(&number(*at)))
        .map_or("day", |(part, ..)| part);
    format!("parsing time {}: {part} out of range", quote(&kube_json::go::shortened(text)))
}
