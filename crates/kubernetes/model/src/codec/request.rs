//! Decodes the bodies of requests, and converts them to the schema of their kind.

use golang::quote;
use kube_json::{Value, json};

use super::{
    Media,
    envelope::{MAGIC, envelope_footprint, open_envelope, parts_of, successor},
};
use crate::{
    catalog::{Resource, Schema, api_version, split_api_version},
    footprint,
    json::{self, Shape},
    object::{self, api_version_of, kind_of, meta, meta_mut, set_type},
    status::{Result, Status},
    typed::{self, Source, Unknown},
    types::TYPES,
    yaml,
};

/// The number of bytes of an unreadable body that an error shows.
const SHOWN_BYTES: usize = 30;

/// How unknown and duplicate fields are treated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Validation {
    Strict,
    #[default]
    Warn,
    Ignore,
}

impl Validation {
    /// Returns the warnings for unknown and duplicate fields.
    ///
    /// # Errors
    /// In strict validation, such fields are an error.
    pub fn judge(self, problems: Vec<String>) -> std::result::Result<Vec<String>, String> {
        match self {
            Validation::Strict if !problems.is_empty() => {
                let (of_yaml, others): (Vec<_>, Vec<_>) =
                    problems.into_iter().partition(|text| text.starts_with("line "));
                let of_yaml = (!of_yaml.is_empty())
                    .then(|| format!("yaml: unmarshal errors:\n  {}", of_yaml.join("\n  ")));
                Err(format!(
                    "strict decoding error: {}",
                    of_yaml.into_iter().chain(others).collect::<Vec<_>>().join(", ")
                ))
            }
            Validation::Ignore => Ok(Vec::new()),
            Validation::Strict | Validation::Warn => Ok(problems),
        }
    }
}

/// A decoded request body.
#[derive(Clone, Debug, Default)]
pub struct Body {
    pub object: Value,
    /// A message for each duplicate field.
    duplicates: Vec<String>,
    /// The body, if it is JSON. Its problems are reported in document order.
    json: Vec<u8>,
}

impl From<Value> for Body {
    fn from(object: Value) -> Body {
        Body { object, ..Body::default() }
    }
}

/// The kind of the objects that a resource or a subresource reads.
#[derive(Clone, Debug)]
pub struct BodyKind<'a> {
    pub kind: &'a str,
    pub api_version: String,
    pub schema: Schema,
    /// The object that the body replaces, if that is known. An update of a custom resource may keep malformed parts
    /// that this object already has.
    pub stored: Option<&'a Value>,
}

impl<'a> BodyKind<'a> {
    /// `subresource` is empty for the resource itself.
    #[must_use]
    pub fn of(resource: &'a Resource, subresource: &str) -> BodyKind<'a> {
        let own = resource.subresource(subresource).filter(|own| own.kind != resource.kind).and_then(|own| {
            let (group, version) = if own.version.is_empty() {
                (&resource.group, &resource.version)
            } else {
                (&own.group, &own.version)
            };
            let schema = Schema::BuiltIn(TYPES.of_kind(group, version, &own.kind)?);
            Some(BodyKind { kind: &own.kind, api_version: api_version(group, version), schema, stored: None })
        });
        own.unwrap_or_else(|| BodyKind {
            kind: &resource.kind,
            api_version: resource.api_version(),
            schema: resource.schema.clone(),
            stored: None,
        })
    }

    /// Converts a client's object to the schema. The second value contains warnings.
    ///
    /// # Errors
    /// `BadRequest` for an object of another kind, for values of the wrong type, and in strict validation for unknown
    /// and duplicate fields.
    pub fn shape(&self, body: Body, validation: Validation) -> Result<(Value, Vec<String>)> {
        let kind = kind_of(&body.object).to_owned();
        let version = api_version_of(&body.object).to_owned();
        let wrong = |why: String| unfit(&kind, &version, self.kind, &why);
        self.check_kind(&body.object).map_err(wrong)?;
        if version != self.api_version {
            return Err(Status::bad_request(format!(
                "the API version in the data ({version}) does not match the expected API version ({})",
                self.api_version
            )));
        }
        let mut unknown = Unknown::new();
        let object = self.shaped(Source::Text, body.object, &mut unknown).map_err(wrong)?;
        let is_ordered = !body.json.is_empty() && !unknown.is_empty() && validation != Validation::Ignore;
        let problems = match self.schema {
            Schema::BuiltIn(id) if is_ordered => json::problems(&body.json, Shape::Struct(id), &unknown),
            _ => problems(body.duplicates, &unknown),
        };
        Ok((object, validation.judge(problems).map_err(wrong)?))
    }

    /// Checks that an object is of this built-in kind, in any version. Validation checks the kind of a custom resource.
    ///
    /// # Errors
    /// Describes the mismatch.
    pub fn check_kind(&self, object: &Value) -> std::result::Result<(), String> {
        let kind = kind_of(object);
        let given = api_version_of(object);
        let (group, version) = split_api_version(given);
        match (&self.schema, TYPES.of_kind(group, version, kind)) {
            (Schema::Custom(_), _) => Ok(()),
            (_, Some(_)) if kind == self.kind => Ok(()),
            (Schema::BuiltIn(id), Some(_)) => {
                let package = TYPES.get(*id).name.split('.').next().unwrap_or_default();
                Err(format!("converting ({version}.{kind}) to ({package}.{}): unknown conversion", self.kind))
            }
            (_, None) => Err(format!(
                "no kind {} is registered for version {} in scheme \"pkg/runtime/scheme.go:111\"",
                quote(kind),
                quote(given)
            )),
        }
    }

    /// Converts an object to the schema, and collects unknown fields. A custom resource also gets its defaults.
    ///
    /// # Errors
    /// For a value of the wrong type, in a built-in kind or in metadata.
    pub fn shaped(
        &self,
        source: Source,
        mut object: Value,
        unknown: &mut Unknown,
    ) -> std::result::Result<Value, String> {
        let schema = match &self.schema {
            Schema::Custom(schema) => schema,
            Schema::BuiltIn(id) => {
                // An empty `managedFields` list asks the field manager to forget all owners. Other empty lists are
                // dropped.
                let owners = meta(&object).managed_fields();
                let forgets = owners.json().is_array() && owners.is_empty();
                let mut object = typed::read_from(source, *id, object, unknown)?;
                if forgets {
                    meta_mut(&mut object).managed_fields().push();
                }
                return Ok(object);
            }
        };
        let id = TYPES.named("meta.v1.ObjectMeta").ok_or("the ObjectMeta type is not registered")?;
        let metadata = Some(meta_mut(&mut object).take()).filter(|metadata| !metadata.is_null());
        let mut of_metadata = Unknown::new();
        let metadata = typed::read(id, metadata.unwrap_or_else(|| json!({})), &mut of_metadata)?;
        unknown.extend(of_metadata.into_iter().map(|path| format!("metadata.{path}")));
        json::normalize_numbers(&mut object);
        object::set(&mut object, "metadata", metadata);
        schema.shape(&mut object, self.stored, unknown)?;
        Ok(object)
    }
}

/// Converts an object to the schema of its resource, and collects unknown fields.
///
/// # Errors
/// As for [`BodyKind::shaped`].
pub fn shaped(
    resource: &Resource,
    object: Value,
    unknown: &mut Unknown,
) -> std::result::Result<Value, String> {
    BodyKind::of(resource, "").shaped(Source::Text, object, unknown)
}

/// The messages for duplicate fields, followed by the messages for unknown fields.
#[must_use]
pub fn problems(mut duplicates: Vec<String>, unknown: &Unknown) -> Vec<String> {
    duplicates.extend(unknown.iter().map(|path| format!("unknown field {}", quote(path))));
    duplicates
}

/// Decodes a request body. `kind` and `version` are what is expected. A body of a built-in kind may leave them out.
///
/// # Errors
/// `BadRequest` for a body that cannot be decoded.
pub fn read_body(media: Media, bytes: &[u8], kind: &str, version: &str) -> Result<Body> {
    let unrecognized = |why: String| {
        Status::bad_request(format!(
            "the object provided is unrecognized (must be of type {kind}): {why} ({})",
            summary(bytes)
        ))
    };
    let not_json = |why: String| unrecognized(format!("couldn't get version/kind; json parse error: {why}"));
    let (group, number) = split_api_version(version);
    let is_built_in = kind == "DeleteOptions" || TYPES.of_kind(group, number, kind).is_some();
    let read = match media {
        Media::Json if is_built_in => json::read_struct(bytes, shape_of(kind, version)).map_err(not_json)?,
        Media::Json => json::read(bytes).map_err(not_json)?,
        Media::Yaml => yaml::read_body(bytes).map_err(unrecognized)?,
        Media::Protobuf => {
            check_envelope(bytes).map_err(unrecognized)?;
            let value = open_envelope(bytes, kind, version, typed::STRUCTURES_MAX);
            json::Read {
                value: value.map_err(|why| unfit(kind, version, kind, &why))?,
                duplicates: Vec::new(),
            }
        }
    };
    let mut object = if read.value.is_null() { json!({}) } else { read.value };
    check_head(&object).map_err(not_json)?;
    // Protobuf messages can embed JSON, and each decoder counts only its own nesting levels.
    object::check_depth(&object)
        .and_then(|()| object::check_paths_at(0, &object))
        .map_err(Status::bad_request)?;
    let or =
        |given: &str, usual: &str| if given.is_empty() && is_built_in { usual } else { given }.to_owned();
    let version = or(api_version_of(&object), version);
    let kind = or(kind_of(&object), kind);
    if version.matches('/').count() > 1 {
        return Err(unrecognized(format!(
            "unexpected GroupVersion string: {}",
            kube_json::go::shortened(&version)
        )));
    }
    if kind.is_empty() {
        return Err(unrecognized(format!(
            "Object 'Kind' is missing in '{}'",
            kube_json::go::shortened(&String::from_utf8_lossy(bytes))
        )));
    }
    set_type(&mut object, successor(&version, &kind), &kind);
    let json = if media == Media::Json { bytes.to_vec() } else { Vec::new() };
    Ok(Body { object, duplicates: read.duplicates, json })
}

/// Estimates the memory of the tree that [`read_body`] builds.
pub fn body_footprint(media: Media, bytes: &[u8], kind: &str, version: &str) -> usize {
    match media {
        Media::Json => footprint::of_json(bytes, shape_of(kind, version)),
        Media::Yaml => footprint::of_yaml(bytes),
        Media::Protobuf => envelope_footprint(bytes, kind, version),
    }
}

fn shape_of(kind: &str, version: &str) -> Shape {
    let (group, number) = split_api_version(version);
    let options = || TYPES.named("meta.v1.DeleteOptions").filter(|_| kind == "DeleteOptions");
    TYPES.of_kind(group, number, kind).or_else(options).map_or(Shape::Any, Shape::Struct)
}

fn check_envelope(bytes: &[u8]) -> std::result::Result<(), String> {
    match bytes.strip_prefix(MAGIC) {
        _ if bytes.is_empty() => Err("empty data".to_owned()),
        None => Err("provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]"
            .to_owned()),
        Some([]) => Err("empty body".to_owned()),
        Some(_) => parts_of(bytes).map(drop),
    }
}

/// Checks that a body is an object, and that its version and kind are strings.
fn check_head(object: &Value) -> std::result::Result<(), String> {
    const HEAD: &str = r#"struct { APIVersion string "json:\"apiVersion,omitempty\""; Kind string "json:\"kind,omitempty\"" }"#;
    if !object.is_object() {
        return Err(format!(
            "json: cannot unmarshal {} into Go value of type {HEAD}",
            kube_json::go::json_type(object)
        ));
    }
    match ["apiVersion", "kind"].into_iter().find(|name| !object[name].is_null() && !object[name].is_string())
    {
        Some(name) => Err(format!(
            "json: cannot unmarshal {} into Go struct field .{name} of type string",
            kube_json::go::json_type(&object[name])
        )),
        None => Ok(()),
    }
}

fn unfit(kind: &str, api_version: &str, expected: &str, why: &str) -> Status {
    let (_, version) = split_api_version(api_version);
    Status::bad_request(format!(
        "{kind} in version {} cannot be handled as a {expected}: {why}",
        quote(version)
    ))
}

/// The beginning of a body, as text if it looks like JSON.
fn summary(bytes: &[u8]) -> String {
    let (head, more) = if bytes.len() > SHOWN_BYTES { (&bytes[..SHOWN_BYTES], " ...") } else { (bytes, "") };
    match head.first() {
        None => "<empty>".to_owned(),
        Some(b'{') => format!("{}{more}", String::from_utf8_lossy(head)),
        Some(_) => head.iter().map(|byte| format!("{byte:02x}")).chain([more.to_owned()]).collect(),
    }
}
