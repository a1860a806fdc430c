//! Reads the list of clusters from a YAML or JSON file.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use backup::{Access, Target};
use client::{Endpoint, Settings, Tls, with_usual_port};
use cmdline::words;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::backups::Backups;
use crate::{
    context::certify,
    fail::{Done, Failed},
};

/// Maximum size of the file in bytes.
const FILE_BYTES_MAX: u64 = 4 << 20;
const CLUSTERS_MAX: usize = 2000;
/// Default for the maximum age of the newest snapshot file: a day, plus time to take the snapshot.
const BACKUP_AGE_MAX: Duration = Duration::from_secs(26 * 3600);
const KEYS: [&str; 13] = [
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
];

/// A cluster that the file lists.
#[derive(Clone, Debug)]
pub(super) struct Cluster {
    pub(super) name: String,
    pub(super) settings: Settings,
    /// As the flag.
    pub(super) http_endpoints: String,
    pub(super) backup: Option<Backups>,
    /// Maximum age of the newest snapshot file.
    pub(super) backup_age_max: Duration,
}

/// Reads the file.
///
/// # Errors
/// If it cannot be read, or is invalid. The error names the cluster and the reason.
pub(super) fn read(path: &str, timeout: Duration) -> Done<Vec<Cluster>> {
    let file = PathBuf::from(words::to_os(path));
    let wrong = |why: String| {
        Failed::misused(format!("{path}: {why}")).next("`mainstay help fleet` shows an example")
    };
    let size = fs::metadata(&file).map_err(|error| wrong(error.to_string()))?.len();
    if size > FILE_BYTES_MAX {
        return Err(wrong(format!("it has {size} bytes; the limit is {FILE_BYTES_MAX}")));
    }
    let bytes = fs::read(&file).map_err(|error| wrong(error.to_string()))?;
    let folder = file.parent().unwrap_or(Path::new("."));
    clusters(&entries(&bytes).map_err(wrong)?, folder, timeout).map_err(wrong)
}

/// The names in a document as they are written. As values, YAML would make `010` eight, and `no` false.
#[derive(Deserialize)]
struct Spellings {
    clusters: Vec<Spelling>,
}

#[derive(Deserialize)]
struct Spelling {
    name: Option<String>,
    user: Option<String>,
    #[serde(rename = "certs-dir")]
    certs_dir: Option<String>,
}

/// The entries of `clusters` in all documents.
fn entries(bytes: &[u8]) -> Result<Vec<Value>, String> {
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
            if key == "endpoints" || value.as_array().into_iter().flatten().any(is_lost) {
                return Err(format!("{key:?} would not be read: all clusters belong in the list `clusters`"));
            }
        }
    }
    // This fails only for entries of the wrong shape, whose errors follow.
    let spellings: Vec<Spellings> = config::read_documents(bytes).unwrap_or_default();
    for (one, spelling) in all.iter_mut().zip(spellings.into_iter().flat_map(|document| document.clusters)) {
        for (key, text) in
            [("name", spelling.name), ("user", spelling.user), ("certs-dir", spelling.certs_dir)]
        {
            if let (Some(value), Some(text)) = (one.get_mut(key), text) {
                *value = text.into();
            }
        }
    }
    if all.is_empty() { Err(NO_LIST.to_owned()) } else { Ok(all) }
}

fn clusters(all: &[Value], folder: &Path, timeout: Duration) -> Result<Vec<Cluster>, String> {
    if all.len() > CLUSTERS_MAX {
        return Err(format!("it lists {} clusters; the limit is {CLUSTERS_MAX}", all.len()));
    }
    let mut names = BTreeSet::new();
    let mut clusters = Vec::new();
    for (index, one) in all.iter().enumerate() {
        let one = one.as_object().ok_or_else(|| format!("cluster {}: it is not a map", index + 1))?;
        let name = one.get("name").and_then(Value::as_str).filter(|name| !name.is_empty());
        let name = name.ok_or_else(|| format!("cluster {}: its `name` is missing", index + 1))?;
        if !names.insert(name) {
            return Err(format!("two clusters are called {name:?}"));
        }
        clusters.push(cluster(name, one, folder, timeout).map_err(|why| format!("cluster {name:?}: {why}"))?);
    }
    Ok(clusters)
}

fn cluster(
    name: &str,
    one: &Map<String, Value>,
    folder: &Path,
    timeout: Duration,
) -> Result<Cluster, String> {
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
    // Paths are relative to the directory of this file.
    let path = |key: &str| text(key).map(|path| path.map(|path| folder.join(path)));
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
    let mut tls = Tls {
        ca: path("cacert")?,
        cert: path("cert")?,
        key: path("key")?,
        skip_verify: switch("insecure-skip-tls-verify")?,
        server_name: None,
    };
    if tls.cert.is_some() != tls.key.is_some() {
        return Err("`cert` and `key` must be given together".into());
    }
    let user = text("user")?;
    let is_certified = match path("certs-dir")? {
        Some(dir) => certify(&mut tls, &dir, user.unwrap_or_default())
            .map_err(|why| format!("`certs-dir`: {}", why.replace("--user", "`user`")))?,
        None => false,
    };
    let secure = tls.ca.is_some() || tls.cert.is_some() || tls.skip_verify;
    for endpoint in endpoints.iter().chain(&http_endpoints) {
        Endpoint::parse(endpoint, secure).map_err(|error| error.to_string())?;
    }
    let login = match (user, path("password-file")?) {
        (None, None) => None,
        (Some(_), None) if is_certified => None,
        (Some(user), Some(file)) => {
            let shown = file.display();
            let bytes = usertext::read_file(&file).map_err(|error| format!("{shown}: {error}"))?;
            let bytes = usertext::encoding::to_utf8(&bytes);
            let password = std::str::from_utf8(&bytes).map_err(|_| format!("{shown} is not UTF-8"))?;
            Some((user.to_owned(), password.trim_end_matches(['\r', '\n']).to_owned()))
        }
        _ => return Err("`user` and `password-file` must be given together".into()),
    };
    let age = |age: &str| {
        units::parse_duration(age)
            .ok()
            .and_then(|nanos| u64::try_from(nanos).ok())
            .map(Duration::from_nanos)
            .ok_or_else(|| format!("`backup-age` {age:?} is not a duration such as 26h"))
    };
    let backup_age = text("backup-age")?.map(age).transpose()?;
    let instance_credentials = switch("instance-credentials")?;
    let open = |location: &str| {
        let path = folder.join(location);
        let location = if location.contains("://") { location.into() } else { path.to_string_lossy() };
        Target::open_with(&location, Access { instance_credentials })
            .map_err(|error| format!("`backup`: {error}"))
    };
    let backup = text("backup")?.map(open).transpose()?.map(|target| Backups::new(target, backup_age));
    let settings = Settings {
        endpoints,
        secure,
        tls,
        login,
        dial_timeout: timeout,
        request_timeout: Some(timeout),
        ..Settings::default()
    };
    Ok(Cluster {
        http_endpoints: http_endpoints.join(","),
        name: name.to_owned(),
        settings,
        backup,
        backup_age_max: backup_age.unwrap_or(BACKUP_AGE_MAX),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse(one: Value) -> Result<Vec<Cluster>, String> {
        clusters(&[one], Path::new("/etc/fleet"), Duration::from_secs(1))
    }

    #[test]
    fn a_cluster_with_everything() {
        let one = json!({
            "name": "a", "endpoints": ["db1", "https://db2:2379"], "cacert": "ca.pem", "backup": "/backups/a", "backup-age": "1h",
        });
        let cluster = parse(one).unwrap().remove(0);
        assert_eq!(cluster.settings.endpoints, ["db1:2379", "https://db2:2379"]);
        assert_eq!(cluster.settings.tls.ca.as_deref(), Some(Path::new("/etc/fleet/ca.pem")));
        assert_eq!((cluster.backup_age_max, cluster.settings.secure), (Duration::from_secs(3600), true));
    }

    fn names(text: &str) -> Result<String, String> {
        let all = clusters(&entries(text.as_bytes())?, Path::new("."), Duration::ZERO)?;
        Ok(all.into_iter().map(|cluster| cluster.name).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn joined_files_lose_no_cluster() {
        let [a, b] = ["a", "b"].map(|name| format!("clusters:\n- name: {name}\n  endpoints: db\n"));
        assert_eq!(names(&format!("---\n{a}---\n{b}---\n")).unwrap(), "a b");
        for (text, reason) in [
            (format!("{a}{b}"), "line 4: the key \"clusters\" is repeated"),
            (format!("{a}  name: b\n  endpoints: db\n"), "the key \"name\" is repeated"),
            (format!("{a}---\n{a}"), "two clusters are called"),
            (format!("{a}---\n- name: b\n"), "document 2: it has no list"),
            (format!("{a}{}", b.replace("clusters", "Clusters")), "\"Clusters\" would not be read"),
            (format!("{a}name: b\nendpoints: db\n"), "\"endpoints\" would not be read"),
            (String::new(), "it has no list"),
        ] {
            let why = names(&text).unwrap_err();
            assert!(why.contains(reason), "{text}: {why}");
        }
        assert!(names(&format!("{a}\u{feff}{b}")).is_err());
    }

    #[test]
    fn names_are_read_as_they_are_written() {
        let written = ["2024", "010", "1.10", "no", "1e3"];
        let list: String = written.iter().map(|name| format!("- {{<<: *all, name: {name}}}\n")).collect();
        assert_eq!(
            names(&format!("all: &all {{endpoints: db}}\nclusters:\n{list}")).unwrap(),
            written.join(" ")
        );
    }

    #[test]
    fn invalid_entries_are_reported() {
        for (one, reason) in [
            (json!("x"), "cluster 1: it is not a map"),
            (json!({"endpoints": "a"}), "its `name` is missing"),
            (json!({"name": "a"}), "cluster \"a\": `endpoints` are missing"),
            (json!({"name": "a", "endpoints": []}), "`endpoints` is empty"),
            (json!({"name": "a", "endpoints": "a", "colour": 1}), "\"colour\" is unknown"),
            (json!({"name": "a", "endpoints": "ftp://a:1"}), "scheme"),
            (json!({"name": "a", "endpoints": "a", "cert": "c"}), "together"),
            (json!({"name": "a", "endpoints": "a", "backup-age": "soon"}), "is not a duration"),
            (json!({"name": "a", "endpoints": "a", "backup": ""}), "`backup` is empty"),
            (json!({"name": "a", "endpoints": "a", "instance-credentials": "true"}), "true or false"),
            (json!({"name": "a", "endpoints": "a", "certs-dir": "none"}), "`certs-dir`: /etc/fleet/none"),
        ] {
            let why = parse(one).unwrap_err();
            assert!(why.contains(reason), "{why}");
        }
        let twice = [json!({"name": "a", "endpoints": "a"}), json!({"name": "a", "endpoints": "b"})];
        assert!(clusters(&twice, Path::new("."), Duration::ZERO).unwrap_err().contains("two clusters"));
    }
}
