//! Policies and webhooks from the directories of `staticManifestsDir`. They apply from the first request on, and no user
//! of the API can change them.

use std::{
    fs,
    path::{Path, PathBuf},
};

use kube_access::{
    admission::{Admission, ManifestKind},
    files,
};
use kube_json::Value;
use kube_model::{
    catalog::Catalog,
    codec::{Body, BodyKind, Validation},
    object::{at, kind_of, list, name, set, set_type, text},
    status::Cause,
    yaml,
};

use crate::offline;

const GROUP: &str = "admissionregistration.k8s.io";
/// The API refuses names with this end.
const SUFFIX: &str = ".static.k8s.io";

/// The files that count, in the order of their names, with their text.
pub(super) fn texts(directory: &Path) -> Result<Vec<(PathBuf, String)>, String> {
    let failed = |error| format!("{}: {error}", directory.display());
    let mut texts = Vec::new();
    for entry in fs::read_dir(directory).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let ending = path.extension().unwrap_or_default().to_ascii_lowercase();
        if ["yaml", "yml", "json"].iter().any(|own| ending == *own) && !path.is_dir() {
            let text = files::text(&path).map_err(|error| error.to_string())?;
            texts.push((path, text));
        }
    }
    texts.sort();
    Ok(texts)
}

/// Puts all objects of a directory into effect, or none.
pub(super) fn load(admission: &Admission, kind: ManifestKind, directory: &Path) -> Result<(), String> {
    let catalog = Catalog::built_in();
    let mut objects: Vec<Value> = Vec::new();
    for (path, text) in texts(directory)? {
        let wrong = |why: String| format!("{}: {why}", path.display());
        for document in documents(&text).map_err(wrong)? {
            let title = format!("{} {:?}", kind_of(&document), name(&document));
            let object = checked(&catalog, kind, document).map_err(|why| wrong(format!("{title}: {why}")))?;
            if objects.iter().any(|other| name(other) == name(&object) && kind_of(other) == kind_of(&object))
            {
                return Err(wrong(format!("{title} occurs twice in the directory")));
            }
            objects.push(object);
        }
    }
    let is_binding = |object: &&Value| kind_of(object).ends_with("Binding");
    for binding in objects.iter().filter(is_binding) {
        let policy = text(binding, "spec.policyName");
        if !objects.iter().any(|own| !is_binding(&own) && name(own) == policy) {
            return Err(format!(
                "{} has no policy {policy:?} for the binding {:?}",
                directory.display(),
                name(binding)
            ));
        }
    }
    objects.sort_by(|a, b| name(a).cmp(name(b)));
    admission.set_manifests(kind, &objects);
    Ok(())
}

/// The objects in a file, which can have several documents, and lists.
fn documents(text: &str) -> Result<Vec<Value>, String> {
    let mut starts: Vec<usize> = text.match_indices("\n---").map(|(at, _)| at + 1).collect();
    starts.insert(0, 0);
    starts.push(text.len());
    let mut objects = Vec::new();
    for part in starts.windows(2).map(|ends| &text.as_bytes()[ends[0]..ends[1]]) {
        if yaml::read_body(part)?.value.is_null() {
            continue;
        }
        let document = yaml::read(part)?;
        let Some(kind) = kind_of(&document).strip_suffix("List") else {
            objects.push(document);
            continue;
        };
        files::check_fields(&document, &["apiVersion", "kind", "metadata", "items"])?;
        for mut item in document["items"].as_array().cloned().ok_or("items must be a list")? {
            if item.is_object() && kind_of(&item).is_empty() {
                set_type(&mut item, &format!("{GROUP}/v1"), kind);
            }
            objects.push(item);
        }
    }
    Ok(objects)
}

/// The object with its defaults, if it is valid, and depends on nothing in the store.
fn checked(catalog: &Catalog, kind: ManifestKind, document: Value) -> Result<Value, String> {
    let resource = catalog
        .of_kind(GROUP, "v1", kind_of(&document))
        .filter(|own| kind.kinds().contains(&own.kind.as_str()));
    let resource = resource.ok_or_else(|| format!("this directory is for {}", kind.kinds().join(" and ")))?;
    let shaped = BodyKind::of(resource, "").shape(Body::from(document), Validation::Strict);
    let (mut object, _) = shaped.map_err(|status| status.message)?;
    let full_name = name(&object).to_owned();
    let short_name =
        full_name.strip_suffix(SUFFIX).ok_or_else(|| format!("the name must end with {SUFFIX}"))?;
    set(&mut object, "metadata.name", short_name);
    let causes = offline::validate(resource, &mut object);
    if !causes.is_empty() {
        return Err(Cause::joined(&causes));
    }
    if at(&object, "spec.paramKind").or(at(&object, "spec.paramRef")).is_some() {
        return Err("a manifest cannot have parameters".to_owned());
    }
    if list(&object, "webhooks").iter().any(|hook| at(hook, "clientConfig.service").is_some()) {
        return Err("a webhook in a manifest needs a url, not a service".to_owned());
    }
    set(&mut object, "metadata.name", full_name);
    Ok(object)
}
