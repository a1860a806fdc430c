//! `context`: names for clusters.

use std::path::Path;

use advice::{local, mainstay};
use backup::Packing;
use client::{Tls, endpoint_entries};
use cmdline::words;
use serde_json::{Map, Value, json};

use crate::{
    clusters::{self, Entry},
    context::{Context, certify, file::named},
    fail::{Done, Failed},
    flag,
    output::{self, Format, quoted},
    table::Row,
};

pub(crate) async fn add(context: Context) -> Done {
    let entry = entry_of(&context)?;
    let name = &entry.name;
    let mut is_current = false;
    context.contexts.change(|list| {
        is_current = list.current.as_ref() == Some(name);
        match list.entries.iter_mut().find(|other| other.name == *name) {
            None => list.entries.push(entry.clone()),
            Some(other) if *other == entry || context.flags.get(flag::OVERWRITE) => *other = entry.clone(),
            Some(_) => {
                let what = format!("not done: the context {name:?} exists, with other settings");
                return Err(Failed::new(what).next("--overwrite, or another name"));
            }
        }
        Ok(())
    })?;
    let mut plain = format!("saved in {}:\n{}", context.contexts.path()?.display(), entry.text());
    plain.extend(
        (!is_current).then(|| format!("to make it current: {}\n", local!("context use {}", quoted(name)))),
    );
    output::one(context.format, row(&entry, is_current), plain)
}

/// The context that the flags and variables describe. Its paths are absolute, and its files are checked.
fn entry_of(context: &Context) -> Done<Entry> {
    let (flags, name) = (&context.flags, context.arg(0));
    if !name.starts_with(char::is_alphanumeric)
        || !name.chars().all(|c| c.is_alphanumeric() || "-_.@/".contains(c))
    {
        return Err(Failed::misused(format!("{name:?} is not a name for a context"))
            .next("letters, digits and - _ . @ /"));
    }
    if !flags.changed(flag::ENDPOINTS) {
        return Err(Failed::misused("--endpoints must be given").next("--endpoints HOST:PORT,..."));
    }
    if context.is_typed(flag::PASSWORD) || flags.get(flag::USER).contains(':') {
        return Err(Failed::misused("a context holds no password")
            .next("--user NAME, to be asked each time; or also --password-file FILE"));
    }
    // Before the path is shown in an error, since it may be the key itself.
    Packing::new(false, "")
        .and_then(|packing| packing.with_key_file(flags.get(flag::KEY_FILE)))
        .map_err(|why| Failed::misused(format!("--key-file: {why}")))?;
    let mut fields = Map::new();
    fields.insert("name".into(), json!(name));
    fields.insert("endpoints".into(), json!(endpoint_entries(flags.get(flag::ENDPOINTS))));
    let paths = [
        flag::CERTS_DIR,
        flag::CACERT,
        flag::CERT,
        flag::KEY,
        flag::PASSWORD_FILE,
        flag::KEY_FILE,
        flag::BACKUP,
    ];
    for name in paths.into_iter().filter(|name| flags.changed(name)) {
        let path = absolute(flags.get(name)).map_err(|why| Failed::misused(format!("--{name}: {why}")))?;
        fields.insert(name.to_string(), json!(path));
    }
    for name in [flag::USER, flag::HTTP_ENDPOINTS].into_iter().filter(|name| flags.changed(name)) {
        fields.insert(name.to_string(), json!(flags.get(name)));
    }
    for name in [flag::INSECURE_SKIP_TLS_VERIFY, flag::INSTANCE_CREDENTIALS] {
        fields.extend(flags.get(name).then(|| (name.to_string(), Value::Bool(true))));
    }
    let entry = clusters::entry(name, &fields, Path::new("/")).map_err(Failed::misused)?;
    if entry.password_file.is_some() && entry.user.is_none() {
        return Err(Failed::misused("--password-file needs --user"));
    }
    if let Some(dir) = &entry.certs_dir {
        certify(&mut Tls { cert: entry.cert.clone(), ..Tls::default() }, dir, flags.get(flag::USER))
            .map_err(|why| Failed::misused(format!("--certs-dir: {why}")))?;
    }
    Ok(entry)
}

/// Links are not resolved, because renewals often replace them.
fn absolute(text: &str) -> Result<String, String> {
    if text.contains("://") {
        return Ok(text.to_owned());
    }
    let path = std::path::absolute(words::to_os(text)).and_then(|path| path.metadata().map(|_| path));
    let path = path.map_err(|error| format!("{text}: {error}"))?;
    path.into_os_string().into_string().map_err(|_| format!("the path of {text} is not UTF-8"))
}

fn row(entry: &Entry, is_current: bool) -> Row {
    let user = entry.user.as_deref().and_then(|user| user.split(':').next());
    let certificate = entry.cert.as_ref().or(entry.certs_dir.as_ref()).map(|path| path.display().to_string());
    Row::new(
        [
            ("name", json!(entry.name)),
            ("current", json!(is_current)),
            ("endpoints", json!(entry.endpoints)),
            ("user", json!(user)),
            ("certificate", json!(certificate)),
            ("backup", json!(entry.backup)),
        ],
        vec![
            entry.name.clone(),
            if is_current { "*" } else { "" }.to_owned(),
            entry.endpoints.join(","),
            user.unwrap_or_default().to_owned(),
            certificate.clone().unwrap_or_default(),
        ],
    )
}

pub(crate) async fn list(context: Context) -> Done {
    let list = context.contexts.read()?;
    if list.entries.is_empty() && context.format == Format::Plain {
        return output::say(format!(
            "there are no contexts; to add one: {}\n",
            local!("context add NAME --endpoints HOST")
        ));
    }
    if let Some(current) = &list.current {
        if list.find(current).is_none() {
            output::eprint_text(&format!("Warning: the current context {current:?} is not in the list\n"));
        }
        warn_if_overridden(&context);
    }
    let rows = list.entries.iter().map(|entry| row(entry, list.current.as_ref() == Some(&entry.name)));
    output::rows(context.format, &["NAME", "CURRENT", "ENDPOINTS", "USER", "CERTIFICATE"], rows.collect())
}

fn warn_if_overridden(context: &Context) {
    if let Some(variable) = context.overriding {
        output::eprint_text(&format!(
            "Warning: this shell does not use the current context until you unset {variable}\n"
        ));
    }
}

pub(crate) async fn make_current(context: Context) -> Done {
    let name = context.args.first();
    if name.is_some() == context.flags.get(flag::NONE) {
        return Err(Failed::misused("give the name of a context, or --none").next(mainstay!("context list")));
    }
    context.contexts.change(|list| {
        list.current = name.map(|name| named(list, name)).transpose()?.map(|entry| entry.name.clone());
        Ok(())
    })?;
    let plain =
        name.map_or("no context is current\n".to_owned(), |name| format!("the current context is {name}\n"));
    output::one(context.format, Row::new([("current", json!(name))], context.args.clone()), plain)?;
    if name.is_some() {
        warn_if_overridden(&context);
    }
    Ok(())
}

pub(crate) async fn remove(context: Context) -> Done {
    let name = context.arg(0);
    let mut plain = format!("removed the context {name}\n");
    context.contexts.change(|list| {
        named(list, name)?;
        list.entries.retain(|entry| entry.name != name);
        if list.current.take_if(|current| current == name).is_some() {
            plain.push_str("no context is current\n");
        }
        Ok(())
    })?;
    output::one(context.format, Row::new([("removed", json!(name))], context.args.clone()), plain)
}
