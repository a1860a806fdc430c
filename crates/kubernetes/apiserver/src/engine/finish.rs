//! Completes a write: sets the fields that the server manages, restores fields that clients cannot change,
//! and validates the object.

use kube_validation::{Context, Options, Write};
use serde_json::{Value, json};

use super::{Call, with_node};
use crate::{
    auth::may_grant,
    catalog::Schema,
    clock::Moment,
    fields,
    object::{at, check_depth, copy, remove, set, text},
    status::{Result, Status},
    types::TYPES,
};

/// Metadata that only the server sets. An update keeps the stored values.
const SERVERS: [&str; 4] = ["creationTimestamp", "deletionTimestamp", "generation", "uid"];

/// Completes and validates a new object.
pub(super) fn creation(call: &Call<'_>, object: &mut Value, applied: bool) -> Result<()> {
    let now = Moment::now().text();
    for part in
        ["deletionTimestamp", "deletionGracePeriodSeconds", "selfLink", "generation", "resourceVersion"]
    {
        remove(object, &format!("metadata.{part}"));
    }
    set(object, "metadata.uid", new_uid()?);
    set(object, "metadata.creationTimestamp", now.as_str());
    complete(call, object, None)?;
    if !applied {
        let base = match &call.resource.schema {
            Schema::BuiltIn(id) => Value::Object(TYPES.get(*id).zero.clone()),
            Schema::Custom(_) => fields::nothing(),
        };
        own(call, &base, object, &now);
    }
    check_depth(object).map_err(Status::bad_request)
}

/// Completes and validates an update of an object or of a subresource.
pub(super) fn update(call: &Call<'_>, object: &mut Value, old: &Value, applied: bool) -> Result<()> {
    for part in SERVERS {
        copy(old, object, &format!("metadata.{part}"));
    }
    if at(object, "metadata.deletionGracePeriodSeconds").is_none() {
        copy(old, object, "metadata.deletionGracePeriodSeconds");
    }
    remove(object, "metadata.selfLink");
    complete(call, object, Some(old))?;
    if !applied {
        own(call, old, object, &Moment::now().text());
    }
    check_depth(object).map_err(Status::bad_request)
}

/// Sets defaults, applies the strategy of the kind, and validates.
fn complete(call: &Call<'_>, object: &mut Value, old: Option<&Value>) -> Result<()> {
    let (resource, subresource) = (call.resource, call.target.subresource.as_str());
    // A binding is a change that the server makes itself.
    if subresource == "binding" {
        return Ok(());
    }
    let write = Write::of(resource, if subresource == "scale" { "" } else { subresource });
    let write = write.ok_or_else(Status::method_not_allowed)?;
    let options = Options { allow_privileged: call.shared.settings.allow_privileged, ..Options::default() };
    let (group, version) = (&resource.group, &resource.version);
    let cx = Context { now: Moment::now(), user: call.user, group, version, options: &options };
    let mut old = old.cloned();
    old.iter_mut().chain([&mut *object]).for_each(|object| write.default(object));
    let old = old.as_ref();
    Write::drop_repeated_owners(object).iter().for_each(|warning| call.warn(warning));
    write.prepare(object, old, &cx);
    let causes = write.validate(object, old, &cx);
    if !causes.is_empty() {
        return Err(Status::invalid(resource.named_kind(), text(object, "metadata.name"), causes));
    }
    write.warnings(object, old, &cx).iter().for_each(|warning| call.warn(warning));
    write.canonicalize(object);
    // Checked here because the result of a patch is not known earlier.
    may_grant(call.shared, call.user, call.target, object, old)
}

fn own(call: &Call<'_>, old: &Value, object: &mut Value, now: &str) {
    let version = call.resource.api_version();
    with_node(call.resource, |node| fields::update(node, old, object, &call.writer(&version, now)));
}

/// Whether a write changes nothing except timestamps of managed fields.
pub(super) fn is_same(object: &Value, old: &Value) -> bool {
    let bare = |object: &Value| {
        let mut object = object.clone();
        remove(&mut object, "metadata.resourceVersion");
        let owners = object.pointer_mut("/metadata/managedFields").and_then(Value::as_array_mut);
        for owner in owners.into_iter().flatten() {
            owner["time"] = json!(null);
        }
        object
    };
    bare(object) == bare(old)
}

/// A random identifier (RFC 9562, version 4).
pub(crate) fn new_uid() -> Result<String> {
    let mut bytes = random::<16>()?;
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    Ok(format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]))
}

pub(super) fn random<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    let filled = ring::rand::SecureRandom::fill(&ring::rand::SystemRandom::new(), &mut bytes);
    filled.map(|()| bytes).map_err(|_| Status::internal("the system has no random numbers"))
}
