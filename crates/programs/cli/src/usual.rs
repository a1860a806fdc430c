//! Leads `mainstay etcdctl` to the cluster of the other commands.

use std::path::{Path, PathBuf};

use cmdline::{value_of, variable_name};

use crate::{
    context::{CONNECTION, Context, password},
    fail::{Done, Failed},
    flag,
    tree::PROGRAM,
};

/// The flags that etcdctl has, too.
const SHARED: [&str; 7] =
    ["endpoints", "cacert", "cert", "key", "insecure-skip-tls-verify", "user", "password"];

/// What a context or `MAINSTAY_` variables mean for `mainstay etcdctl`.
#[derive(Debug)]
pub struct UsualFlags {
    /// Values of flags, by name. They apply where neither the flags nor etcdctl's variables are set.
    pub flags: Vec<(String, String)>,
    /// `MAINSTAY_CERTS_DIR`.
    pub certs_dir: Option<PathBuf>,
    /// The variables of etcdctl that a context replaces.
    pub ignored: Vec<String>,
}

pub(crate) fn read(words: &mut Vec<String>, variables: &[(String, String)]) -> Done<UsualFlags> {
    let context = context_of(words, variables)?;
    let variable = |name: &str| value_of(variables, &variable_name("MAINSTAY", name)).map(str::to_owned);
    let value = |name: &str| match context.named() {
        Some(_) => context.flags.find(name)?.given.last().cloned(),
        None => variable(name),
    };
    let mut flags: Vec<_> =
        SHARED.iter().filter_map(|name| Some(((*name).to_owned(), value(name)?))).collect();
    if let Some((_, endpoints)) = flags.iter_mut().find(|(name, _)| name == "endpoints") {
        *endpoints = crate::context::with_ports(endpoints);
    }
    if let Some(file) = value("password-file").filter(|_| value("password").is_none()) {
        flags.push(("password".to_owned(), password::read(Path::new(&file)).map_err(Failed::misused)?));
    }
    flags.extend(variable("timeout").map(|value| ("command-timeout".to_owned(), value)));
    let replaced = SHARED.iter().chain(&["discovery-srv", "auth-jwt-token", "insecure-transport"]);
    let ignored = replaced.filter(|_| context.named().is_some()).map(|name| variable_name("ETCDCTL", name));
    Ok(UsualFlags { flags, certs_dir: value("certs-dir").map(PathBuf::from), ignored: ignored.collect() })
}

/// Chooses as for our own commands. Of etcdctl's flags, it only matters which are given.
fn context_of(words: &mut Vec<String>, variables: &[(String, String)]) -> Done<Context> {
    let position = |words: &[String], flag: &str| {
        words.iter().take_while(|word| *word != "--").position(|word| word.split('=').next() == Some(flag))
    };
    let mut own = Vec::new();
    if let Some(at) = position(words, "--context") {
        let end = if words[at].contains('=') { at + 1 } else { words.len().min(at + 2) };
        own.extend(words.drain(at..end));
    }
    let mut flags = PROGRAM.cursor(&own).flags;
    if !own.is_empty() {
        cmdline::check_value(flag::CONTEXT.0, flags.get(flag::CONTEXT), false).map_err(Failed::misused)?;
    }
    let has = |flag: &str| position(words, flag).is_some();
    if has("--help") || has("-h") {
        return Context::of(&[], PROGRAM.cursor(&[]).flags, Vec::new(), &[]);
    }
    let discovers = has("--discovery-srv")
        || has("-d")
        || own.is_empty() && value_of(variables, "ETCDCTL_DISCOVERY_SRV").is_some();
    for name in
        CONNECTION.into_iter().filter(|name| has(&format!("--{name}")) || *name == "endpoints" && discovers)
    {
        flags.set_plainly(name, "true").map_err(Failed::misused)?;
    }
    let context = Context::of(&[], flags, Vec::new(), variables)?;
    context.check_choice()?;
    Ok(context)
}
