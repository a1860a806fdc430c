//! Opens the certificates, passwords and backups of the clusters in a list.

use std::{path::Path, time::Duration};

use advice::{advice, mainstay};
use backup::{Access, Target};
use client::{Settings, Tls};

use super::backups::Backups;
use crate::{
    clusters::{Entry, List},
    context::{certify, cluster_of_entry, password},
    fail::{Done, Failed},
};

/// Default for the maximum age of the newest snapshot file: a day, plus time to take the snapshot.
const BACKUP_AGE_MAX: Duration = Duration::from_secs(26 * 3600);

/// A cluster that the file lists.
#[derive(Clone, Debug)]
pub(super) struct Cluster {
    pub(super) name: String,
    pub(super) settings: Settings,
    /// What leads suggested commands to it.
    pub(super) address: advice::Cluster,
    /// As the flag.
    pub(super) http_endpoints: String,
    pub(super) backup: Option<Backups>,
    /// Maximum age of the newest snapshot file.
    pub(super) backup_age_max: Duration,
}

/// Reads the file. With `has_contexts`, its clusters are the user's contexts.
///
/// # Errors
/// If it cannot be read, or is invalid. The error names the cluster and the reason.
pub(super) fn read(path: &Path, timeout: Duration, has_contexts: bool) -> Done<Vec<Cluster>> {
    List::read(path).and_then(|list| clusters(list, timeout, has_contexts)).map_err(|why| {
        Failed::misused(format!("{}: {why}", path.display()))
            .next(advice!("`{}` shows an example", mainstay!("help fleet")))
    })
}

fn clusters(list: List, timeout: Duration, has_contexts: bool) -> Result<Vec<Cluster>, String> {
    if list.entries.is_empty() {
        return Err("it has no list `clusters`".into());
    }
    let open = |entry: &Entry| {
        cluster(entry, timeout, has_contexts).map_err(|why| format!("cluster {:?}: {why}", entry.name))
    };
    list.entries.iter().map(open).collect()
}

fn cluster(entry: &Entry, timeout: Duration, is_context: bool) -> Result<Cluster, String> {
    let mut tls = Tls {
        ca: entry.cacert.clone(),
        cert: entry.cert.clone(),
        key: entry.key.clone(),
        skip_verify: entry.skip_verify,
        server_name: None,
    };
    let is_certified = match &entry.certs_dir {
        Some(dir) => certify(&mut tls, dir, entry.user.as_deref().unwrap_or_default())
            .map_err(|why| format!("`certs-dir`: {}", why.replace("--user", "`user`")))?,
        None => false,
    };
    let login = match (&entry.user, &entry.password_file) {
        (None, None) => None,
        (Some(_), None) if is_certified => None,
        (Some(user), Some(file)) => Some((user.clone(), password::read(file)?)),
        _ => return Err("`user` and `password-file` must be given together".into()),
    };
    let access = Access { instance_credentials: entry.instance_credentials };
    let open = |location| Target::open_with(location, access).map_err(|error| format!("`backup`: {error}"));
    let target = entry.backup.as_deref().map(open).transpose()?;
    let settings = Settings {
        endpoints: entry.endpoints.clone(),
        secure: tls.ca.is_some() || tls.cert.is_some() || tls.skip_verify,
        tls,
        login,
        dial_timeout: timeout,
        request_timeout: Some(timeout),
        ..Settings::default()
    };
    Ok(Cluster {
        http_endpoints: entry.http_endpoints.join(","),
        name: entry.name.clone(),
        address: cluster_of_entry(entry, is_context),
        settings,
        backup: target.map(|target| Backups::new(target, entry.backup_age)),
        backup_age_max: entry.backup_age.unwrap_or(BACKUP_AGE_MAX),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse(one: Value) -> Result<Vec<Cluster>, String> {
        of_text(&json!({ "clusters": [one] }).to_string())
    }

    fn of_text(text: &str) -> Result<Vec<Cluster>, String> {
        clusters(List::parse(text.as_bytes(), Path::new("/etc/fleet"))?, Duration::from_secs(1), false)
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
        let all = of_text(text)?;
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
    }
}
