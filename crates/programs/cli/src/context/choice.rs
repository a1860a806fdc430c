//! Decides whether a command uses a context. It is used whole or not at all, so that the credentials of one cluster never
//! go to the address of another.

use std::path::{Path, PathBuf};

use cmdline::{Flags, value_of, words};

use super::file::{ContextFile, named};
use crate::{
    clusters::Entry,
    fail::{Done, Failed},
    flag,
};

/// The flags that say where and as whom to connect.
pub(crate) const CONNECTION: [&str; 7] =
    ["endpoints", "certs-dir", "cacert", "cert", "key", "insecure-skip-tls-verify", "user"];
/// These may be typed beside a context.
pub(super) const PASSWORDS: [&str; 2] = ["password", "password-file"];
const OVERRIDING: [&str; 3] = ["MAINSTAY_CONTEXT", "MAINSTAY_ENDPOINTS", "ETCDCTL_ENDPOINTS"];

/// What says which cluster is meant.
#[derive(Clone, Debug)]
pub(super) enum Choice {
    /// Flags, variables and defaults.
    Flags,
    Context(Box<Entry>),
    /// It is not clear. Commands that need no cluster still work.
    Unclear(Failed),
}

/// The variable that takes precedence over the current context.
pub(crate) fn overriding(variables: &[(String, String)]) -> Option<&'static str> {
    OVERRIDING.into_iter().find(|name| value_of(variables, name).is_some())
}

/// `flags` are those of the command line alone, and `path` names the command.
pub(super) fn choose(
    path: &[&str],
    flags: &mut Flags,
    variables: &[(String, String)],
    file: &ContextFile,
) -> Done<Choice> {
    let is_typed = flags.changed(flag::CONTEXT);
    let has_address = path == ["migrate", "from"];
    if has_address && is_typed {
        return Err(Failed::misused("--context cannot be combined with the address of a source")
            .next("--cacert, --cert, --key and --user"));
    }
    if path.first() == Some(&"context") || has_address || !is_typed && flags.changed(flag::ENDPOINTS) {
        return Ok(Choice::Flags);
    }
    let name =
        if is_typed { Some(flags.get(flag::CONTEXT)) } else { value_of(variables, "MAINSTAY_CONTEXT") };
    let is_explicit = name.is_some();
    let found = match name {
        Some(_) if !is_typed && value_of(variables, "MAINSTAY_ENDPOINTS").is_some() => {
            Err(Failed::misused("both MAINSTAY_CONTEXT and MAINSTAY_ENDPOINTS are set")
                .next("unset one, or --context NAME"))
        }
        None if overriding(variables).is_some() => Ok(None),
        _ => file.read().and_then(|list| {
            name.or(list.current.as_deref()).map(|name| named(&list, name).cloned()).transpose()
        }),
    };
    let is_cert = path.first() == Some(&"cert");
    let chosen = found.and_then(|found| {
        let Some(entry) = found else { return Ok(Choice::Flags) };
        // With a value, it would have disabled the current context.
        let is_empty = |name: &&str| variables.iter().any(|(other, _)| other == name);
        if !is_explicit && let Some(variable) = OVERRIDING.into_iter().find(is_empty) {
            return Err(Failed::misused(format!("{variable} is empty; is a variable not set?"))
                .next(format!("give it a value, or unset it to use the current context {:?}", entry.name)));
        }
        if is_cert {
            if !is_explicit && !is_own_authority(path, flags, variables, &entry) {
                let what = format!("this directory of certificates is not that of the current context {:?}", entry.name);
                return Err(Failed::misused(what).next("--context NAME or --endpoints, to say which cluster is meant"));
            }
            // There the flag names the authority's directory, whatever the connection uses.
            if flags.changed(flag::CERTS_DIR) && !flags.changed(flag::DIR) {
                let folder = flags.get(flag::CERTS_DIR).to_owned();
                flags.set_plainly(flag::DIR.0, &folder).map_err(Failed::misused)?;
                flags.reset(flag::CERTS_DIR.0);
            }
        }
        match CONNECTION.iter().find(|name| flags.changed(name)) {
            Some(name) => Err(Failed::misused(format!("--{name} cannot be combined with the context {:?}, which is used whole", entry.name))
                .next("--endpoints and the other flags of the connection, without a context; or add another context")),
            None => Ok(Choice::Context(Box::new(entry))),
        }
    });
    // `cert revoke` would go on without the cluster that the user has named.
    chosen.or_else(
        |failed| if is_typed || is_explicit && is_cert { Err(failed) } else { Ok(Choice::Unclear(failed)) },
    )
}

/// Whether `cert` works on the directory of this context. Certificates for a new cluster must not come from the
/// authority of the current one.
fn is_own_authority(path: &[&str], flags: &Flags, variables: &[(String, String)], entry: &Entry) -> bool {
    let typed =
        [flag::DIR, flag::CERTS_DIR].into_iter().find(|name| flags.changed(name)).map(|name| flags.get(name));
    let given = typed.or_else(|| value_of(variables, "MAINSTAY_CERTS_DIR"));
    let folder = given.or_else(|| flags.optional(flag::DIR).filter(|default| Path::new(default).exists()));
    let Some(own) = entry.certs_dir.as_ref().and_then(|own| own.canonicalize().ok()) else { return false };
    path != ["cert", "init"]
        && folder.is_none_or(|folder| Path::new(folder).canonicalize().is_ok_and(|folder| folder == own))
}

/// The flags that a context stands for.
pub(super) fn flags_of(entry: &Entry) -> Vec<(&'static str, String)> {
    let path = |path: &Option<PathBuf>| path.as_ref().map(|path| words::from_os(path.as_os_str()));
    let all = [
        ("endpoints", Some(entry.endpoints.join(","))),
        ("http-endpoints", Some(entry.http_endpoints.join(",")).filter(|list| !list.is_empty())),
        ("certs-dir", path(&entry.certs_dir)),
        ("cacert", path(&entry.cacert)),
        ("cert", path(&entry.cert)),
        ("key", path(&entry.key)),
        ("insecure-skip-tls-verify", entry.skip_verify.then(|| "true".to_owned())),
        ("user", entry.user.clone()),
        ("password-file", path(&entry.password_file)),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}
