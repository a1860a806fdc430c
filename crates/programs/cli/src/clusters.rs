//! A list of clusters in YAML or JSON: the file of contexts, or a file for `fleet`. No file that it names is opened.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use client::{Endpoint, with_usual_port};
use serde::Deserialize;
use serde_json::{Map, Value};

/// Maximum size of the file in bytes.
const FILE_BYTES_MAX: u64 = 4 << 20;
const CLUSTERS_MAX: usize = 2000;
/// The fields of a cluster, in the order in which they are written.
const KEYS: [&str; 14] = [
    "name",
    "endpoints",
    "http-endpoints",
    "certs-dir",
    "cacert",
    "cert",
    "key",
    "insecure-skip-tls-verify",
    "user",
    "password-file",
    "backup",
    "backup-age",
    "instance-credentials",
    "key-file",
];

/// The content of a file.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct List {
    /// The name of the current context.
    pub(crate) current: Option<String>,
    pub(crate) entries: Vec<Entry>,
}

/// A cluster. The fields mean what the flags of the same names mean.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) name: String,
    pub(crate) endpoints: Vec<String>,
    pub(crate) http_endpoints: Vec<String>,
    pub(crate) certs_dir: Option<PathBuf>,
    pub(crate) cacert: Option<PathBuf>,
    pub(crate) cert: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) skip_verify: bool,
    pub(crate) user: Option<String>,
    pub(crate) password_file: Option<PathBuf>,
    pub(crate) backup: Option<String>,
    /// Maximum age of the newest snapshot file.
    pub(crate) backup_age: Option<Duration>,
    pub(crate) instance_credentials: bool,
    pub(crate) key_file: Option<PathBuf>,
    /// The fields as the file has them, with relative paths.
    pub(crate) written: Map<String, Value>,
}

impl List {
    pub(crate) fn read(path: &Path) -> Result<List, String> {
        let size = fs::metadata(path).map_err(|error| error.to_string())?.len();
        if size > FILE_BYTES_MAX {
            return Err(format!("it has {size} bytes; the limit is {FILE_BYTES_MAX}"));
        }
        let bytes = usertext::read_file(path).map_err(|error| error.to_string())?;
        List::parse(&bytes, path.parent().unwrap_or(Path::new(".")))
    }

    /// Paths are relative to `folder`.
    pub(crate) fn parse(bytes: &[u8], folder: &Path) -> Result<List, String> {
        let (current, all) = entries(bytes)?;
        if all.len() > CLUSTERS_MAX {
            return Err(format!("it lists {} clusters; the limit is {CLUSTERS_MAX}", all.len()));
        }
        let mut names = BTreeSet::new();
        let mut entries = Vec::new();
        for (index, one) in all.iter().enumerate() {
            let one = one.as_object().ok_or_else(|| format!("cluster {}: it is not a map", index + 1))?;
            let name = one.get("name").and_then(Value::as_str).filter(|name| !name.is_empty());
            let name = name.ok_or_else(|| format!("cluster {}: its `name` is missing", index + 1))?;
            if !names.insert(name) {
                return Err(format!("two clusters are called {name:?}"));
            }
            entries.push(entry(name, one, folder).map_err(|why| format!("cluster {name:?}: {why}"))?);
        }
        Ok(List { current, entries })
    }

    pub(crate) fn find(&self, name: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.name == name)
    }

    /// The line with `current`; empty without one. Values are written as JSON, which YAML includes.
    pub(crate) fn current_line(&self) -> String {
        self.current.as_deref().map(|name| format!("current: {}\n", Value::from(name))).unwrap_or_default()
    }

    /// The list as YAML.
    pub(crate) fn text(&self) -> String {
        let entries: String = self.entries.iter().map(Entry::text).collect();
        format!("{}clusters:{}\n{entries}", self.current_line(), if entries.is_empty() { " []" } else { "" })
    }
}

impl Entry {
    /// The cluster as an element of a list in YAML.
    pub(crate) fn text(&self) -> String {
        let lines: Vec<String> =
            KEYS.iter().filter_map(|key| Some(format!("{key}: {}\n", self.written.get(*key)?))).collect();
        format!("- {}", lines.join("  "))
    }
}

/// The names in a document as they are written. As values, YAML would make `010` eight, and `no` false.
#[derive(Deserialize)]
struct Spellings {
    current: Option<String>,
    clusters: Vec<Spelling>,
}

#[derive(Deserialize)]
struct Spelling {
    name: Option<String>,
    user: Option<String>,
    #[serde(rename = "certs-dir")]
    certs_dir: Option<String>,
}

/// `current`, and the entries of `clusters` in all documents.
fn entries(bytes: &[u8]) -> Result<(Option<String>, Vec<Value>), String> {
    const NO_LIST: &str = "it has no list `clusters`";
    let documents: Vec<Value> = config::read_documents(bytes)?;
    let mut all = Vec::new();
    for (index, document) in documents.iter().enumerate() {
        let list =
            document.get("clusters").and_then(Value::as_array).ok_or_else(|| match documents.len() {
                1 => NO_LIST.to_owned(),
                _ => format!("document {}: {NO_LIST}", index + 1),
            })?;
        all.extend(list.iter().cloned());
        // Other keys may hold anchors, but no cluster that would go unwatched.
        let is_cluster = |one: &Value| one.get("name").is_some() && one.get("endpoints").is_some();
        let is_lost = |one: &Value| is_cluster(one) && !list.iter().any(|other| other["name"] == one["name"]);
        for (key, value) in document.as_object().into_iter().flatten().filter(|(key, _)| *key != "clusters") {
            if key != "current" && key.to_lowercase().starts_with("current") && value.is_string() {
                return Err(format!("{key:?} would not be read: write `current`"));
            }
            if key == "endpoints" || value.as_array().into_iter().flatten().any(is_lost) {
                return Err(format!("{key:?} would not be read: all clusters belong in the list `clusters`"));
            }
        }
    }
    // This fails only for entries of the wrong shape, whose errors follow.
    let spellings: Vec<Spellings> = config::read_documents(bytes).unwrap_or_default();
    let current: BTreeSet<String> =
        spellings.iter().filter_map(|document| document.current.clone()).collect();
    if current.len() > 1
        || spellings.is_empty()
            && documents.iter().any(|one| one["current"].is_array() || one["current"].is_object())
    {
        return Err("`current` must be one name".into());
    }
    for (one, spelling) in all.iter_mut().zip(spellings.into_iter().flat_map(|document| document.clusters)) {
        for (key, text) in
            [("name", spelling.name), ("user", spelling.user), ("certs-dir", spelling.certs_dir)]
        {
            if let (Some(value), Some(text)) = (one.get_mut(key), text) {
                *value = text.into();
            }
        }
    }
    Ok((current.into_iter().find(|name| !name.is_empty()), all))
}

fn resolve(folder: &Path, path: &str) -> PathBuf {
    match path.strip_prefix("~/").zip(std::env::var_os("HOME")) {
        Some((rest, home)) => Path::new(&home).join(rest),
        None => folder.join(path),
    }
}

/// Checks the fields of a cluster.
pub(crate) fn entry(name: &str, one: &Map<String, Value>, folder: &Path) -> Result<Entry, String> {
    if let Some(unknown) = one.keys().find(|key| !KEYS.contains(&key.as_str())) {
        return Err(format!("{unknown:?} is unknown; valid fields are {}", KEYS.join(", ")));
    }
    let text = |key: &str| match one.get(key) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) if text.trim().is_empty() => {
            Err(format!("`{key}` is empty: give it a value, or remove it"))
        }
        Some(Value::String(text)) => Ok(Some(text.as_str())),
        Some(_) => Err(format!("`{key}` must be a string: put it in quotes")),
    };
    let switch = |key: &str| match one.get(key) {
        None | Some(Value::Null) => Ok(false),
        Some(value) => {
            value.as_bool().ok_or_else(|| format!("`{key}` must be true or false, without quotes"))
        }
    };
    let path = |key: &str| text(key).map(|path| path.map(|path| resolve(folder, path)));
    let addresses = |key: &str| match one.get(key) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(list)) => {
            Ok(Some(list.split(',').map(|one| with_usual_port(one.trim())).collect()))
        }
        Some(list) => {
            let all = list.as_array().and_then(|list| {
                list.iter().map(|one| one.as_str().map(with_usual_port)).collect::<Option<Vec<_>>>()
            });
            all.map(Some).ok_or_else(|| format!("`{key}` must be strings"))
        }
    };
    let endpoints = addresses("endpoints")?.ok_or("`endpoints` are missing")?;
    let http_endpoints = addresses("http-endpoints")?.unwrap_or_default();
    if endpoints.is_empty() {
        return Err("`endpoints` is empty".into());
    }
    for endpoint in endpoints.iter().chain(&http_endpoints) {
        Endpoint::parse(endpoint, false).map_err(|error| error.to_string())?;
    }
    if text("cert")?.is_some() != text("key")?.is_some() {
        return Err("`cert` and `key` must be given together".into());
    }
    let age = |age: &str| {
        let nanos = units::parse_duration(age).ok().and_then(|nanos| u64::try_from(nanos).ok());
        nanos
            .map(Duration::from_nanos)
            .ok_or_else(|| format!("`backup-age` {age:?} is not a duration such as 26h"))
    };
    let location = |text: &str| {
        if text.contains("://") {
            text.to_owned()
        } else {
            resolve(folder, text).to_string_lossy().into_owned()
        }
    };
    Ok(Entry {
        name: name.to_owned(),
        endpoints,
        http_endpoints,
        certs_dir: path("certs-dir")?,
        cacert: path("cacert")?,
        cert: path("cert")?,
        key: path("key")?,
        skip_verify: switch("insecure-skip-tls-verify")?,
        user: text("user")?.map(str::to_owned),
        password_file: path("password-file")?,
        backup: text("backup")?.map(location),
        backup_age: text("backup-age")?.map(age).transpose()?,
        instance_credentials: switch("instance-credentials")?,
        key_file: path("key-file")?,
        written: one.clone(),
    })
}
