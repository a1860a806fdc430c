//! `--admission-control-config-file`: an `AdmissionConfiguration`, with a section for each plugin that has settings.

use std::path::Path;

use kube_json::{Map, Value};
use kube_model::{object::text, yaml};

use crate::files::{self, FileError, check_fields};

const KIND: &str = "AdmissionConfiguration";
const VERSIONS: [&str; 2] = ["apiserver.config.k8s.io/v1", "apiserver.k8s.io/v1alpha1"];
/// A file with this field, and without a kind, is the section of `PodNodeSelector`.
pub(super) const NODE_SELECTORS: &str = "podNodeSelectorPluginConfig";

/// The settings of one plugin.
pub(super) struct Section {
    pub(super) plugin: String,
    pub(super) content: Value,
}

/// The sections of the plugins that `is_wanted` accepts. As in Kubernetes, the first one of a plugin counts.
pub(super) fn read(path: &Path, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<Section>, FileError> {
    let wrong = |why: String| FileError::new(path, why);
    let file = document(path)?;
    if file["kind"].is_null() && !file[NODE_SELECTORS].is_null() {
        let section = Section { plugin: "PodNodeSelector".to_owned(), content: file };
        return Ok(Vec::from_iter(Some(section).filter(|own| is_wanted(&own.plugin))));
    }
    check_type(&file, KIND, &VERSIONS, &["plugins"]).map_err(wrong)?;
    let mut seen = Vec::new();
    let mut sections = Vec::new();
    for (index, entry) in items(&file, "plugins").map_err(wrong)?.iter().enumerate() {
        let plugin =
            check_fields(entry, &["name", "path", "configuration"]).and_then(|()| word(entry, "name"));
        let plugin = plugin.map_err(|why| wrong(format!("plugins[{index}]: {why}")))?;
        if seen.contains(&plugin) || !is_wanted(plugin) {
            continue;
        }
        seen.push(plugin);
        let content = match (&entry["configuration"], word(entry, "path").map_err(wrong)?) {
            (Value::Null, "") => continue,
            (Value::Null, other) => document(&path.parent().unwrap_or(Path::new("")).join(other))?,
            (content, _) => content.clone(),
        };
        sections.push(Section { plugin: plugin.to_owned(), content });
    }
    Ok(sections)
}

fn document(path: &Path) -> Result<Value, FileError> {
    yaml::read(files::text(path)?.as_bytes()).map_err(|why| FileError::new(path, why))
}

/// Checks the `kind` and the `apiVersion` of a document, and that it has no other fields than `fields`.
pub(super) fn check_type(
    content: &Value,
    kind: &str,
    versions: &[&str],
    fields: &[&str],
) -> Result<(), String> {
    if text(content, "kind") != kind || !versions.contains(&text(content, "apiVersion")) {
        return Err(format!("it must have kind: {kind} and apiVersion: {}", versions[0]));
    }
    check_fields(content, &[fields, &["kind", "apiVersion"]].concat())
}

/// A string; empty if the field is absent.
pub(super) fn word<'a>(holder: &'a Value, field: &str) -> Result<&'a str, String> {
    match &holder[field] {
        Value::Null => Ok(""),
        value => value.as_str().ok_or_else(|| format!("{field} must be a string")),
    }
}

/// A list; empty if the field is absent.
pub(super) fn items<'a>(holder: &'a Value, field: &str) -> Result<&'a [Value], String> {
    match &holder[field] {
        Value::Null => Ok(&[]),
        value => value.as_array().map(Vec::as_slice).ok_or_else(|| format!("{field} must be a list")),
    }
}

/// Refuses a section that sets anything. Ignoring it would drop a restriction, or the login for a webhook.
pub(super) fn check_empty(content: &Value) -> Result<(), String> {
    let is_empty =
        |value: &Value| value.is_null() || value == "" || value.as_array().is_some_and(Vec::is_empty);
    let fields: &Map = content.as_object().ok_or("a map with fields is expected here")?;
    match fields
        .iter()
        .find(|(name, value)| !matches!(name.as_str(), "kind" | "apiVersion") && !is_empty(value))
    {
        Some((name, _)) => {
            Err(format!("{name:?} is not supported yet, and ignoring it would be unsafe: remove it"))
        }
        None => Ok(()),
    }
}
