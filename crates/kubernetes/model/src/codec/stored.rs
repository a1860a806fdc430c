//! The stored form of objects.

use std::{borrow::Cow, collections::BTreeSet, sync::LazyLock};

use kube_json::{Map, Value};

use super::{
    compressed::decompressed,
    envelope::{MAGIC, envelope, envelope_footprint, open_stored, parts_of},
    json_line,
    members::{self, is_named, is_settled, members},
    upgrade::upgrade,
};
use crate::{
    catalog::{Encoding, Resource, Schema, api_version},
    conversion::convert,
    custom,
    defaults::on_read,
    footprint,
    json::{self, Shape},
    object::{self, STORED_DEPTH_MAX, set, text},
    protobuf::{self, put_bytes},
    release::Release,
    status::{Result, Status},
    typed,
    types::{TYPES, TypeId},
    yaml,
};

/// An object as the store has it.
#[derive(Clone, Copy, Debug)]
pub struct Raw<'a> {
    /// The key in the store. Encryption can bind the ciphertext to this key.
    pub key: &'a [u8],
    pub bytes: &'a [u8],
    /// The resource version that the decoded object gets.
    pub revision: i64,
}

impl<'a> Raw<'a> {
    /// An object without its key. The key is needed only if the object is encrypted.
    pub fn bare(bytes: &'a [u8], revision: i64) -> Raw<'a> {
        Raw { key: &[], bytes, revision }
    }
}

/// The stored form of an object. It omits the resource version, which comes from the revision of the object's key.
///
/// # Errors
/// `InternalError` when it cannot be encrypted, or if the release that is served could not read it.
pub fn store(resource: &Resource, key: &str, object: &Value) -> Result<Vec<u8>> {
    static LATER: LazyLock<BTreeSet<(&str, &str)>> = LazyLock::new(|| Release::current().later_resources());
    let version = api_version(&resource.storage.group, &resource.storage.version);
    if resource.definition.is_none() && LATER.contains(&(version.as_str(), resource.plural.as_str())) {
        return Err(Status::internal(format!(
            "this release of Kubernetes has no {} in {version}",
            resource.kind
        )));
    }
    let id = TYPES.of_kind(&resource.storage.group, &resource.storage.version, &resource.kind);
    let id = id.filter(|_| resource.storage.encoding == Encoding::Protobuf);
    let is_converted = resource.api_version() != version;
    let mut object = Cow::Borrowed(object);
    if is_converted || (id.is_none() && object::at(&object, "metadata.resourceVersion").is_some()) {
        let object = object.to_mut();
        object::remove(object, "metadata.resourceVersion");
        convert(&resource.kind, &resource.api_version(), &version, object);
        set(object, "apiVersion", version.as_str());
    }
    let bytes = match id {
        Some(id) => envelope(&resource.kind, &version, &protobuf::encode_without_version(id, &object)),
        // The trailing newline is part of the format of Kubernetes.
        None => json_line(&object),
    };
    match &resource.storage.cipher {
        Some(cipher) => cipher.seal(key.as_bytes(), bytes).map_err(Status::internal),
        None => Ok(bytes),
    }
}

/// The prefix of all encrypted values.
const SEALED: &[u8] = b"k8s:enc:";

/// Whether a stored value is encrypted.
pub fn is_sealed(stored: &[u8]) -> bool {
    stored.starts_with(SEALED)
}

pub(super) fn unreadable(resource: &Resource, why: &str) -> Status {
    Status::internal(format!("a stored {} cannot be read: {why}", resource.kind))
}

/// Decrypts and decompresses stored bytes.
pub(super) fn opened<'a>(resource: &Resource, Raw { key, bytes, .. }: Raw<'a>) -> Result<Cow<'a, [u8]>> {
    let plain = match &resource.storage.cipher {
        Some(cipher) => cipher.open(key, bytes).map(Cow::Owned).map_err(|why| unreadable(resource, &why)),
        None if is_sealed(bytes) => {
            Err(unreadable(resource, "it is encrypted: --encryption-provider-config must name the key"))
        }
        None => Ok(Cow::Borrowed(bytes)),
    }?;
    decompressed(plain).map_err(|why| unreadable(resource, why))
}

/// Returns the protobuf message of a stored object. `None` if the object is stored as JSON or in another version, or lacks
/// defaults, and has to be decoded.
pub(super) fn current<'a>(
    resource: &Resource,
    plain: &'a [u8],
) -> std::result::Result<Option<&'a [u8]>, String> {
    if !plain.starts_with(MAGIC) || resource.version != resource.storage.version {
        return Ok(None);
    }
    let (version, kind, message) = parts_of(plain)?;
    let is_own = kind.is_none_or(|kind| kind == resource.kind);
    let is_current = version.is_some_and(|version| is_own && version == resource.api_version());
    match resource.schema {
        Schema::BuiltIn(id) if is_current && !on_read::are_missing(id, message)? => Ok(Some(message)),
        _ => Ok(None),
    }
}

/// Field numbers: `metadata` in every kind, and `resourceVersion` in it.
const METADATA: u32 = 1;
const RESOURCE_VERSION: u32 = 6;

/// Returns a stored object as a protobuf message. Most objects are stored in that form, so only the resource version
/// has to be added.
///
/// # Errors
/// As for [`load`].
pub fn message(resource: &Resource, id: TypeId, raw: Raw<'_>) -> Result<Vec<u8>> {
    let plain = opened(resource, raw)?;
    let revision = raw.revision;
    let Some(message) = current(resource, &plain).map_err(|why| unreadable(resource, &why))? else {
        return Ok(protobuf::encode(id, &load(resource, raw)?));
    };
    let mut metadata = Vec::new();
    put_bytes(&mut metadata, RESOURCE_VERSION, revision.to_string().as_bytes());
    // Protobuf decoders merge repeated occurrences of an embedded message.
    let mut out = Vec::with_capacity(message.len() + metadata.len() + 2);
    out.extend_from_slice(message);
    put_bytes(&mut out, METADATA, &metadata);
    Ok(out)
}

/// Appends a stored object of a built-in kind as JSON, with its kind and version if `named`.
///
/// # Errors
/// As for [`load`].
pub fn put_json(resource: &Resource, id: TypeId, raw: Raw<'_>, named: bool, out: &mut Vec<u8>) -> Result<()> {
    let plain = opened(resource, raw)?;
    let revision = raw.revision;
    let start = out.len();
    // The protobuf message omits the kind of a stateful set's volume claim templates, so stateful sets are decoded with
    // `load`, which adds it.
    if resource.kind != "StatefulSet"
        && let Ok(Some(message)) = current(resource, &plain)
    {
        let begin = if named {
            [r#""kind":""#, &resource.kind, r#"","apiVersion":""#, &resource.api_version(), "\""].concat()
        } else {
            String::new()
        };
        if protobuf::write_json(id, message, &begin, revision, out).is_ok() {
            return Ok(());
        }
        out.truncate(start);
    }
    let mut object = load(resource, raw)?;
    if let (false, Value::Object(map)) = (named, &mut object) {
        map.remove("kind");
        map.remove("apiVersion");
    }
    object.write(out);
    Ok(())
}

/// Appends a stored object of any kind as JSON, with its kind and version. The object must not need a conversion
/// webhook.
///
/// # Errors
/// As for [`load`].
pub fn put_whole_json(resource: &Resource, raw: Raw<'_>, out: &mut Vec<u8>) -> Result<()> {
    let schema = match &resource.schema {
        Schema::BuiltIn(id) => return put_json(resource, *id, raw, true, out),
        Schema::Custom(schema) => schema,
    };
    let plain = opened(resource, raw)?;
    let revision = raw.revision;
    let mut copied = || {
        str::from_utf8(&plain).ok()?;
        let members =
            members(&plain).filter(|_| schema.only_validates || is_settled(&schema.root, &plain))?;
        // The defaults of the stored version apply.
        let (_, version) = members.iter().find(|member| is_named(member, "apiVersion"))?;
        let version: &str = serde_json::from_slice(version).ok()?;
        if version != resource.api_version() && !is_settled(schema.of_version(version), &plain) {
            return None;
        }
        let (_, metadata) = members.iter().find(|member| is_named(member, "metadata"))?;
        let mut metadata: Map = serde_json::from_slice(metadata).ok()?;
        metadata.insert("resourceVersion".to_owned(), revision.to_string().into());
        let texts = [resource.api_version().into(), resource.kind.as_str().into(), Value::Object(metadata)]
            .map(|own| own.to_string());
        let own = [&b"\"apiVersion\""[..], b"\"kind\"", b"\"metadata\""]
            .into_iter()
            .zip(texts.iter().map(String::as_bytes));
        let others = members.into_iter().filter(|member| !COMMON.iter().any(|name| is_named(member, name)));
        members::write(own.chain(others), out);
        Some(())
    };
    match copied() {
        Some(()) => Ok(()),
        None => load(resource, raw).map(|object| object.write(out)),
    }
}

/// The fields that all objects have.
pub(super) const COMMON: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// Whether two stored forms of a custom resource have the same content, apart from their metadata.
///
/// # Errors
/// `InternalError` when either cannot be decoded.
pub fn has_same_content(resource: &Resource, one: Raw<'_>, other: Raw<'_>) -> Result<bool> {
    let content = |raw| {
        let mut object = json::value(&opened(resource, raw)?, STORED_DEPTH_MAX).map_err(Status::internal)?;
        object::remove(&mut object, "metadata");
        Ok::<_, Status>(object)
    };
    Ok(content(one)? == content(other)?)
}

/// Estimates the memory of the tree that [`load`] builds, without the defaults of a custom resource.
pub fn stored_footprint(resource: &Resource, raw: Raw<'_>) -> usize {
    match opened(resource, raw) {
        Ok(plain) if plain.starts_with(MAGIC) => {
            envelope_footprint(&plain, &resource.kind, &resource.api_version())
        }
        Ok(plain) => footprint::of_json(&plain, Shape::Any),
        Err(_) => 0,
    }
}

/// Decodes a stored object, in the version of the resource. An object that needs a conversion webhook keeps its stored version;
/// the server converts it later.
///
/// # Errors
/// `InternalError` when the bytes cannot be decoded.
pub fn load(resource: &Resource, raw: Raw<'_>) -> Result<Value> {
    decode(resource, &opened(resource, raw)?, raw.revision)
}

/// Whether [`load`] replaces bytes that are not UTF-8. Only protobuf can hold them.
pub fn has_invalid_text(resource: &Resource, raw: Raw<'_>) -> bool {
    let replacements = |bytes: &[u8]| bytes.windows(3).filter(|own| *own == "\u{fffd}".as_bytes()).count();
    let Ok(bytes) = opened(resource, raw) else { return false };
    bytes.starts_with(MAGIC)
        && decode(resource, &bytes, 0)
            .is_ok_and(|object| replacements(&object.to_vec()) > replacements(&bytes))
}

/// Like [`load`], for bytes that are neither encrypted nor compressed.
pub(super) fn decode(resource: &Resource, bytes: &[u8], revision: i64) -> Result<Value> {
    let version = resource.api_version();
    let mut object = if bytes.starts_with(MAGIC) {
        open_stored(bytes, &resource.kind, &version)
    } else {
        json::value(bytes, STORED_DEPTH_MAX).or_else(|why| from_yaml(resource, bytes).ok_or(why))
    }
    .and_then(|object| check_shape(resource, &object, bytes).map(|()| object))
    .map_err(|why| unreadable(resource, &why))?;
    set(&mut object, "kind", resource.kind.as_str());
    if resource.storage.encoding == Encoding::Protobuf && !text(&object, "apiVersion").is_empty() {
        upgrade(&mut object).map_err(|why| unreadable(resource, &why))?;
    }
    let stored = text(&object, "apiVersion").to_owned();
    set(&mut object, "metadata.resourceVersion", revision.to_string());
    if let (Some(_), Schema::Custom(schema)) = (&resource.converter, &resource.schema)
        && stored != version
    {
        custom::fill_in(schema.of_version(&stored), &mut object, true);
        return Ok(object);
    }
    convert(&resource.kind, &stored, &version, &mut object);
    if let Schema::Custom(schema) = &resource.schema {
        schema.shape_stored(&mut object, &stored);
    }
    set(&mut object, "apiVersion", version);
    Ok(object)
}

/// Reads what kube-apiserver stores with `--storage-media-type=application/yaml`. Nearly any text is YAML, so it must name
/// its kind.
fn from_yaml(resource: &Resource, bytes: &[u8]) -> Option<Value> {
    let is_possible = resource.storage.encoding == Encoding::Protobuf && !bytes.starts_with(b"{");
    is_possible.then(|| yaml::read(bytes).ok())?.filter(|object| text(object, "kind") == resource.kind)
}

/// Refuses a value that is well-formed, but is not an object of the resource. All its fields would count as absent, so
/// a policy or a quota would allow everything.
fn check_shape(resource: &Resource, object: &Value, bytes: &[u8]) -> std::result::Result<(), String> {
    if !object.is_object() {
        return Err("it is not an object".to_owned());
    }
    let Schema::BuiltIn(id) = resource.schema else { return Ok(()) };
    let kind = text(object, "kind");
    if !kind.is_empty() && kind != resource.kind {
        return Err(format!("it is a {kind}"));
    }
    // Only other programs store these kinds as JSON.
    let is_foreign = resource.storage.encoding == Encoding::Protobuf && !bytes.starts_with(MAGIC);
    if is_foreign {
        let version = text(object, "apiVersion");
        let own = (version == resource.api_version()).then_some(id);
        if let Some(id) = own.or_else(|| TYPES.of_older_kind(version, &resource.kind)) {
            typed::read(id, object.clone(), &mut Vec::new())?;
        }
    }
    Ok(())
}
