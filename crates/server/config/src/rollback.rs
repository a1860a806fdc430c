//! What etcd would make of a member's settings, for `migrate check`. The facts are in the tables of flags and gates.

use std::path::Path;

use golang::duration;

use crate::{
    argv::{self, Stop},
    certs_dir,
    env::{self, EnvError},
    file,
    flag::{CERTS_DIR, Flag, Kind, Value, variable},
    gates::Gate,
    load::{Sources, config_path},
    settings::{Emulate, open_error},
    table::{self, KEY_OF_3_6, Named, Now},
    values::Values,
};

/// The etcd that would take a member's place.
#[derive(Clone, Copy, Debug)]
pub struct Etcd {
    /// Its release.
    pub release: Emulate,
    /// Whether its cluster has authentication.
    pub has_users: bool,
}

/// What becomes of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// etcd does not start with it, or does not serve.
    Rejected,
    /// Something that it provides is lost.
    Ends,
    /// etcd starts, and does not read it.
    Ignored,
}

/// Where a setting is written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    CommandLine,
    Variable,
    File,
}

/// Lists the settings that `etcd` treats differently. A text begins with the setting, and says what to do.
///
/// # Errors
/// When Mainstay cannot read the settings either.
pub fn review(sources: &Sources<'_>, etcd: Etcd) -> Result<Vec<(Fate, String)>, String> {
    let argv = argv::parse(sources.args.get(1..).unwrap_or_default()).map_err(|stop| match stop {
        Stop::Help => "a member has no flag --help".to_owned(),
        Stop::Mistake(text) => text,
    })?;
    if let Some(stray) = &argv.stray {
        return Err(format!("{} is not a valid flag", golang::quote(stray)));
    }
    // Beside a file, etcd reads no variables, but still parses the command line.
    let (given, place, inherited) = if let Some(path) = config_path(&argv, sources) {
        let path = Path::new(&path);
        let bytes = (sources.read)(path).map_err(|error| open_error(path, &error))?;
        let given = file::parse(&bytes, &mut Vec::new()).map_err(|error| error.to_string())?;
        (given, Place::File, 0)
    } else {
        let mut given = argv.given.clone();
        env::apply(&mut given, &argv.names, sources.variables, &mut Vec::new()).map_err(
            |error| match error {
                EnvError::Conflict(name) => format!("{name} and its flag are both set"),
                EnvError::Value(text) => text,
            },
        )?;
        (given, Place::Variable, argv.given.written.len())
    };
    let mut found = Vec::new();
    for (place, written) in
        [(Place::CommandLine, &argv.given.written[..]), (place, &given.written[inherited..])]
    {
        for (named, text) in written {
            let objection = objection(*named, text.as_deref(), place, etcd.release);
            found.extend(objection.map(|(fate, why)| (fate, format!("{}: {why}", spelled(*named, place)))));
        }
    }
    let values = given.settle(&mut Vec::new())?;
    for flag in table::flags().filter(|flag| is_in_use(flag, &values, etcd)) {
        let is_elsewhere =
            values.is_set(flag.name) && (place == Place::File || !argv.names.contains(flag.name));
        let name = spelled(Named::Flag(flag), if is_elsewhere { place } else { Place::CommandLine });
        found.extend(flag.loss.map(|loss| (Fate::Ends, format!("{name}: {loss}"))));
        if flag.name == CERTS_DIR {
            found.push((Fate::Rejected, format!("{name}: in its place, etcd needs {}", expanded(&values)?)));
        }
        if flag.name.ends_with("crl-file") && is_pem(&values.text(flag.name), sources)? {
            let why = "with a list in PEM, etcd refuses every connection; give it one list in DER";
            found.push((Fate::Rejected, format!("{name}: {why}")));
        }
    }
    Ok(found)
}

fn spelled(named: Named, place: Place) -> String {
    let (name, key) = match named {
        Named::Flag(flag) => (flag.name, flag.key),
        Named::Renamed(old) => (old.name, None),
        Named::Ignored(name) => (name, None),
    };
    match place {
        Place::CommandLine => format!("--{name}"),
        Place::Variable => variable(name),
        Place::File => format!("{} in the configuration file", key.unwrap_or(name)),
    }
}

/// etcd exits on an unknown name only on the command line, but on an invalid value anywhere.
fn objection(named: Named, text: Option<&str>, place: Place, release: Emulate) -> Option<(Fate, String)> {
    let is_flag = place == Place::CommandLine;
    let flag = match named {
        Named::Ignored(_) => return None,
        Named::Flag(flag) if flag.is_own && is_flag => {
            return Some((Fate::Rejected, "etcd has no such flag; remove it".into()));
        }
        Named::Flag(flag) if flag.is_own => return Some((Fate::Ignored, "etcd ignores it".into())),
        Named::Flag(flag) => flag,
        Named::Renamed(old) if release == Emulate::V3_7 || old.name == KEY_OF_3_6 && place != Place::File => {
            let fate = if is_flag { Fate::Rejected } else { Fate::Ends };
            return Some((
                fate,
                format!("etcd does not know this old name; the setting is now {}", old.advice()),
            ));
        }
        Named::Renamed(old) => match old.resolve() {
            Now::Flag(flag) => flag,
            Now::Gate(_) => return None,
        },
    };
    Some((Fate::Rejected, invalid_value(flag, text?, place, release)?))
}

/// Why etcd refuses a value that Mainstay accepts.
fn invalid_value(flag: &Flag, text: &str, place: Place, release: Emulate) -> Option<String> {
    if flag.is_size && (place == Place::File || flag.kind.parse(text).is_err()) {
        let bytes = shown(&flag.parse(text).ok()?)?;
        Some(format!("etcd takes only a plain number; write {bytes}"))
    } else if flag.kind == Kind::Duration || flag.name == "auto-compaction-retention" {
        let nanos = units::parse_duration(text).ok().filter(|_| duration::parse(text).is_err())?;
        Some(format!("etcd does not know this unit; write {}", duration::format(nanos)))
    } else if flag.kind == Kind::Gates && release == Emulate::V3_6 {
        let names = text.split(',').filter_map(|pair| Some(pair.split_once('=')?.0.trim()));
        let is_new = |name: &&str| Gate::from_name(name).is_some_and(|gate| gate.facts().is_new_in_3_7);
        let new = Vec::from_iter(names.filter(is_new));
        (!new.is_empty()).then(|| format!("etcd 3.6 lacks a gate; remove {}", new.join(" and ")))
    } else {
        None
    }
}

fn is_in_use(flag: &Flag, values: &Values, etcd: Etcd) -> bool {
    let is_on = if flag.kind == Kind::Bool { values.bool(flag.name) } else { values.is_changed(flag.name) };
    is_on && (etcd.has_users || !flag.name.starts_with("auth-"))
}

/// The flags for which `--certs-dir` stands.
fn expanded(values: &Values) -> Result<String, String> {
    let mut all = values.clone();
    certs_dir::expand(&mut all).map_err(|why| format!("--{CERTS_DIR}: {why}"))?;
    let added = all.names().filter(|name| !values.is_set(name) || values.value(name) != all.value(name));
    let flags = added.filter_map(|name| Some(format!("--{name}={}", shown(&all.value(name))?)));
    Ok(Vec::from_iter(flags).join(" "))
}

fn shown(value: &Value) -> Option<String> {
    match value {
        Value::Bool(on) => Some(on.to_string()),
        Value::Unsigned(number) => Some(number.to_string()),
        Value::Signed(number) => Some(number.to_string()),
        Value::Text(text) => Some(text.clone()),
        Value::Urls(urls) => Some(crate::url::join(urls)),
        Value::Nanos(_) | Value::List(_) | Value::Gates(_) => None,
    }
}

fn is_pem(path: &str, sources: &Sources<'_>) -> Result<bool, String> {
    let bytes = (sources.read)(Path::new(path)).map_err(|error| open_error(Path::new(path), &error))?;
    Ok(String::from_utf8_lossy(&bytes).contains("-----BEGIN"))
}
