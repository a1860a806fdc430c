//! Reads flags from the environment. A variable's name is `ETCD_` followed by the flag's name in upper case
//! (contract/flags.tsv, rows of command `environment`).

use std::collections::BTreeSet;

use golang::quote;

use crate::{flag::variable, notice::Notice, table, values::Given};

/// The version can only be requested on the command line.
const VERSION: &str = "ETCD_VERSION";

/// The reason why the environment is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EnvError {
    /// A variable and its flag are both set.
    Conflict(String),
    /// The flag does not accept the value.
    Value(String),
}

/// Adds the variables to `given`, which already holds the command-line flags listed in `names`. Empty variables count
/// as unset, and unknown ones only cause a warning.
///
/// # Errors
/// See [`EnvError`]. As in etcd, if several values are invalid, the error is for the flag whose name sorts last.
pub(crate) fn apply(
    given: &mut Given,
    names: &BTreeSet<&'static str>,
    variables: &[(String, String)],
    notices: &mut Vec<Notice>,
) -> Result<(), EnvError> {
    // Environment files written on Windows have a carriage return at the end of each line.
    let mut variables: Vec<_> =
        variables.iter().map(|(name, value)| (name.as_str(), value.trim_end_matches('\r'))).collect();
    if let Some(at) = variables.iter().position(|(name, value)| *name == VERSION && !value.is_empty()) {
        let (key, value) = variables.remove(at);
        notices.push(
            Notice::warn("cannot set special environment variable").with("key", key).with("value", value),
        );
    }
    let shadowed: BTreeSet<String> = names.iter().map(|name| variable(name)).collect();
    let mut used = BTreeSet::new();
    let mut wrong = None;
    for name in table::names() {
        let key = variable(name);
        let found = variables.iter().find(|(name, value)| *name == key && !value.is_empty());
        let Some((_, value)) = found.filter(|_| !shadowed.contains(&key)) else { continue };
        let named = table::find(name).expect("the name comes from the table");
        match given.set(named, value) {
            Ok(()) => notices.push(
                Notice::info("recognized and used environment variable")
                    .with("variable-name", key.as_str())
                    .with("variable-value", shown(&key, value)),
            ),
            Err(reason) => wrong = Some(format!("invalid value {} for {key}: {reason}", quote(value))),
        }
        used.insert(key);
    }
    for (name, value) in variables.into_iter().filter(|(name, _)| !used.contains(*name)) {
        if shadowed.contains(name) {
            return Err(EnvError::Conflict(name.into()));
        }
        if name.starts_with("ETCD_") {
            let variable = format!("{name}={}", shown(name, value));
            let notice =
                Notice::warn("unrecognized environment variable").with("environment-variable", variable);
            notices.push(Notice { is_ignored_setting: is_meant_as_setting(name, value), ..notice });
        }
    }
    wrong.map_or(Ok(()), |text| Err(EnvError::Value(text)))
}

/// An empty variable counts as unset. Kubernetes sets others for each service whose name begins with `etcd`, and etcd reads one
/// more by itself.
fn is_meant_as_setting(name: &str, value: &str) -> bool {
    let is_of_service = ["_SERVICE_HOST", "_SERVICE_PORT", "_PORT_"].iter().any(|part| name.contains(part))
        || name.ends_with("_PORT") && value.starts_with("tcp://");
    !value.is_empty() && !is_of_service && name != "ETCD_UNSUPPORTED_ARCH"
}

/// A value for the log. Passwords are redacted, even those meant for other programs, such as container start scripts.
/// Key sources are redacted too: a command may contain a password, and a key may be passed instead of its file name.
fn shown<'a>(name: &str, value: &'a str) -> &'a str {
    let is_secret = name.contains("PASSWORD")
        || name.contains("ENCRYPTION_KEY")
        || name == "ETCD_DISCOVERY_USER" && value.contains(':');
    if is_secret && !value.is_empty() { "left out" } else { value }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(
        names: &[&'static str],
        variables: &[(&str, &str)],
    ) -> (Result<(), EnvError>, Given, Vec<String>) {
        let variables: Vec<_> = variables.iter().map(|(k, v)| ((*k).to_string(), (*v).to_string())).collect();
        let mut given = Given::default();
        let mut notices = Vec::new();
        let result = super::apply(&mut given, &names.iter().copied().collect(), &variables, &mut notices);
        (result, given, notices.into_iter().map(|notice| notice.message).collect())
    }

    #[test]
    fn empty_variables_are_ignored_and_unknown_ones_give_a_warning() {
        let (result, given, notices) =
            apply(&[], &[("ETCD_NAME", "a\r"), ("ETCD_DATA_DIR", "\r"), ("ETCD_BOGUS", "1"), ("HOME", "/")]);
        assert_eq!((result, given.text("name"), given.text("data-dir")), (Ok(()), "a", ""));
        assert_eq!(
            notices,
            [
                "recognized and used environment variable",
                "unrecognized environment variable",
                "unrecognized environment variable"
            ]
        );
    }

    #[test]
    fn conflicts_are_errors_even_with_an_empty_variable() {
        for value in ["", "a"] {
            let (result, _, _) = apply(&["name"], &[("ETCD_NAME", value)]);
            assert_eq!(result, Err(EnvError::Conflict("ETCD_NAME".into())));
        }
        assert_eq!(apply(&["force"], &[("ETCD_FORCE", "1")]).0, Err(EnvError::Conflict("ETCD_FORCE".into())));
    }

    #[test]
    fn passwords_are_not_logged() {
        let variables = [
            ("ETCD_ROOT_PASSWORD", "p1"),
            ("ETCD_DISCOVERY_PASSWORD", "p2"),
            ("ETCD_DISCOVERY_USER", "ann:p3"),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut given = Given::default();
        let mut notices = Vec::new();
        super::apply(&mut given, &BTreeSet::new(), &variables, &mut notices).unwrap();
        let logged = format!("{notices:?}");
        assert!(
            notices.len() == 3 && !["p1", "p2", "p3"].iter().any(|word| logged.contains(word)),
            "{logged}"
        );
        assert_eq!(given.text("discovery-password"), "p2");
    }

    #[test]
    fn the_last_invalid_value_is_reported() {
        let (result, _, _) = apply(&[], &[("ETCD_SNAPSHOT_COUNT", "q"), ("ETCD_MAX_WALS", "z")]);
        assert_eq!(
            result,
            Err(EnvError::Value(r#"invalid value "q" for ETCD_SNAPSHOT_COUNT: parse error"#.into()))
        );
    }

    #[test]
    fn the_version_flag_has_no_variable() {
        let (result, given, notices) = apply(&[], &[("ETCD_VERSION", "true")]);
        assert_eq!((result, given.is_true("version")), (Ok(()), false));
        assert_eq!(notices, ["cannot set special environment variable"]);
    }
}
