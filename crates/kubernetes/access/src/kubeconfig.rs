//! Writes the administrator's entry into a kubeconfig, beside whatever else the file has.
//!
//! An entry is a cluster, a user and a context. In a file of its own they are `mainstay`, `admin` and `mainstay`. Beside
//! others, all three have the first free name of `mainstay`, `mainstay-2` and so on, or of `mainstay-past` for a view of
//! the past. A server recognizes its entry by the certificates in it, so the file needs no marks that other tools could
//! drop. Like kubectl, it writes the whole file anew, without comments.

mod file;
#[cfg(test)]
mod tests;

use std::{
    io::ErrorKind,
    net::{SocketAddr, TcpStream},
    path::Path,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_json::{Value, json};
use kube_model::yaml;

use self::file::{Locked, Syntax};
use crate::{
    certificates::{Administrator, Authority, CertificateError, Pair, is_same_authority},
    files::FileError,
};

const NAME: &str = "mainstay";
const PAST_NAME: &str = "mainstay-past";
/// The name of the user in a file without other entries.
const USER: &str = "admin";
const LISTS: [&str; 3] = ["clusters", "users", "contexts"];
const CURRENT: &str = "current-context";
/// Timeout for a connection that shows whether the server of an entry still runs.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a server writes its entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// Its context becomes the current one: the next `kubectl` is meant for this server, and must not reach another.
    Start,
    /// The user has not asked for anything, so the current context stays.
    Renewal,
}

/// The server that an entry is for.
#[derive(Clone, Copy)]
pub struct Server<'a> {
    /// Where it listens.
    pub url: &'a str,
    /// Signs the administrator's certificate.
    pub authority: &'a Authority,
    /// Whether it shows an earlier state. Its context never displaces that of a cluster in use.
    pub is_past: bool,
}

/// The server's place in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// The name of its context.
    pub context: String,
    /// Whether that is the current context.
    pub is_current: bool,
    /// The context that was current before, if this one has displaced it.
    pub displaced: Option<String>,
    /// Whether the file has other entries.
    pub is_shared: bool,
}

/// Checks that an entry could be added to the file, if it exists.
///
/// # Errors
/// When it is not a kubeconfig.
pub fn check(path: &Path) -> Result<(), FileError> {
    file::read(path).map(drop)
}

/// Adds or updates the entry of a server, with a new certificate.
///
/// # Errors
/// When the file is not a kubeconfig, stays locked, or cannot be written. It is then unchanged.
pub fn write(path: &Path, server: Server<'_>, occasion: Occasion) -> Result<Written, CertificateError> {
    let user = server.authority.for_administrator(server.is_past)?;
    let locked = Locked::open(path)?;
    let (mut config, syntax) = file::read(path)?;
    let written = merge(&mut config, server, &user, occasion);
    let alone = alone(server, &user);
    let text = match syntax {
        Syntax::Json => serde_json::to_string_pretty(&config).expect("a tree is valid JSON") + "\n",
        Syntax::Yaml if yaml::read(alone.as_bytes()).is_ok_and(|alone| alone == config) => alone,
        Syntax::Yaml => yaml::write(&config),
    };
    locked.replace(&text)?;
    Ok(written)
}

/// The text of a file that has nothing else. Scripts read it line by line.
fn alone(server: Server<'_>, user: &Pair) -> String {
    format!(
        "apiVersion: v1\nkind: Config\nclusters:\n- name: {NAME}\n  cluster:\n    server: {}\n    \
         certificate-authority-data: {}\nusers:\n- name: {USER}\n  user:\n    client-certificate-data: {}\n    \
         client-key-data: {}\ncontexts:\n- name: {NAME}\n  context:\n    cluster: {NAME}\n    user: {USER}\n\
         current-context: {NAME}\n",
        server.url,
        STANDARD.encode(&server.authority.certificate),
        STANDARD.encode(&user.certificate),
        STANDARD.encode(&user.key)
    )
}

/// The names of an entry's parts.
#[derive(Clone)]
struct Names {
    cluster: String,
    user: String,
    context: String,
}

/// An entry that a server of Mainstay has written.
struct Entry {
    names: Names,
    url: String,
    /// As PEM.
    authority: String,
    is_past: bool,
}

fn merge(config: &mut Value, server: Server<'_>, user: &Pair, occasion: Occasion) -> Written {
    let entries: Vec<Entry> = items(config, "clusters").filter_map(|one| Entry::of(config, one)).collect();
    let has_only_entries = LISTS.iter().all(|list| items(config, list).count() <= entries.len());
    let is_alone = has_only_entries && entries.len() == 1;
    let own = entries.iter().find(|entry| is_same_authority(&entry.authority, &server.authority.certificate));
    // A server with another data directory keeps its entry while it is stopped, unless the file was only its own.
    let is_obsolete = |entry: &&Entry| {
        entry.is_past == server.is_past
            && (entry.url == server.url || (server.is_past || is_alone) && entry.is_stopped())
    };
    let names = match own.or_else(|| entries.iter().find(is_obsolete)) {
        Some(entry) => entry.names.clone(),
        None => free_names(config, server.is_past),
    };
    let current = config[CURRENT].as_str().unwrap_or_default().to_owned();
    let is_abandoned =
        has_only_entries && entries.iter().any(|entry| entry.names.context == current && entry.is_stopped());
    let is_current = current.is_empty()
        || current == names.context
        || occasion == Occasion::Start && (!server.is_past || is_abandoned);

    let authority = STANDARD.encode(&server.authority.certificate);
    let certificate = STANDARD.encode(&user.certificate);
    let key = STANDARD.encode(&user.key);
    set(
        config,
        "cluster",
        &names.cluster,
        [("server", server.url), ("certificate-authority-data", &authority)],
    );
    set(config, "user", &names.user, [("client-certificate-data", &certificate), ("client-key-data", &key)]);
    set(config, "context", &names.context, [("cluster", &names.cluster), ("user", &names.user)]);
    config["apiVersion"] = "v1".into();
    config["kind"] = "Config".into();
    if is_current {
        config[CURRENT] = names.context.as_str().into();
    }
    Written {
        displaced: Some(current).filter(|old| is_current && !old.is_empty() && *old != names.context),
        is_shared: LISTS.iter().any(|list| items(config, list).count() > 1),
        context: names.context,
        is_current,
    }
}

impl Entry {
    /// `None` for a cluster of others, whatever its name.
    fn of(config: &Value, cluster: &Value) -> Option<Entry> {
        let name = cluster["name"].as_str().filter(|name| name.starts_with(NAME))?;
        let is_user = |user: &Value| *user == name || *user == USER;
        let links = |one: &&Value| one["context"]["cluster"] == name && is_user(&one["context"]["user"]);
        // The user may have copied, renamed or deleted the context.
        let context = match named(config, "contexts", name) {
            Some(context) if links(&context) => Some(context),
            Some(_) => Some(items(config, "contexts").find(links)?),
            None => items(config, "contexts").find(links),
        };
        let user = context.map_or(Some(name), |context| context["context"]["user"].as_str())?;
        let authority = decoded(&cluster["cluster"]["certificate-authority-data"])?;
        let certificate = decoded(&named(config, "users", user)?["user"]["client-certificate-data"])?;
        let Administrator { is_past } = Administrator::of(&certificate, &authority)?;
        let context = context.map_or(Some(name), |context| context["name"].as_str())?;
        Some(Entry {
            names: Names { cluster: name.to_owned(), user: user.to_owned(), context: context.to_owned() },
            url: cluster["cluster"]["server"].as_str()?.to_owned(),
            authority,
            is_past,
        })
    }

    /// Whether its server was on this machine, and no longer listens. Other machines are never asked.
    fn is_stopped(&self) -> bool {
        let address =
            self.url.strip_prefix("https://").and_then(|address| address.parse::<SocketAddr>().ok());
        address.filter(|address| address.ip().is_loopback()).is_some_and(|address| {
            TcpStream::connect_timeout(&address, PROBE_TIMEOUT)
                .is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        })
    }
}

fn free_names(config: &Value, is_past: bool) -> Names {
    if LISTS.iter().all(|list| items(config, list).next().is_none()) {
        return Names { cluster: NAME.to_owned(), user: USER.to_owned(), context: NAME.to_owned() };
    }
    // A context may refer to a cluster or a user in another file, which a part with that name here would hide.
    let is_taken = |name: &str| {
        LISTS.iter().any(|list| named(config, list, name).is_some())
            || items(config, "contexts")
                .any(|one| one["context"]["cluster"] == name || one["context"]["user"] == name)
    };
    let base = if is_past { PAST_NAME } else { NAME };
    let mut name = base.to_owned();
    let mut number = 1;
    while is_taken(&name) {
        number += 1;
        name = format!("{base}-{number}");
    }
    Names { cluster: name.clone(), user: name.clone(), context: name }
}

fn items<'a>(config: &'a Value, list: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    config[list].as_array().into_iter().flatten()
}

fn named<'a>(config: &'a Value, list: &str, name: &str) -> Option<&'a Value> {
    items(config, list).find(|item| item["name"] == name)
}

fn decoded(data: &Value) -> Option<String> {
    String::from_utf8(STANDARD.decode(data.as_str()?).ok()?).ok()
}

/// Sets fields of a cluster, a user or a context, which is added if necessary. Other fields, such as a namespace, stay.
fn set(config: &mut Value, kind: &str, name: &str, fields: [(&str, &str); 2]) {
    let list = &mut config[format!("{kind}s")];
    let mut all = list.as_array().cloned().unwrap_or_default();
    let at = all.iter().position(|item| item["name"] == name).unwrap_or_else(|| {
        all.push(json!({"name": name}));
        all.len() - 1
    });
    for (field, value) in fields {
        all[at][kind][field] = value.into();
    }
    *list = Value::Array(all);
}
