//! Refuses a start that would drop encryption or certificates which were asked for. etcd's rules ignore a variable that is
//! empty, unknown or beside a configuration file. For Mainstay's own settings, that would mean plaintext.

use usertext::spelling;

use crate::{
    argv::is_called_etcd,
    flag::{CERTS_DIR, Flag, variable},
    notice::Notice,
    settings::Settings,
    table,
    values::Given,
};

/// Refuses an empty variable, which a template leaves if one of its own is not set.
pub(crate) fn check_variables(variables: &[(String, String)]) -> Result<(), String> {
    for name in table::flags().filter(|flag| flag.protects()).map(Flag::variable) {
        if variables.iter().any(|(given, value)| *given == name && value.trim().is_empty()) {
            return Err(format!(
                "{name} is empty: give it a value, or remove the variable to run without it"
            ));
        }
    }
    Ok(())
}

/// Refuses a flag or a variable that the configuration file silences, unless the file has the same value.
pub(crate) fn check_silenced(
    file: &Given,
    command_line: &Given,
    variables: &[(String, String)],
) -> Result<(), String> {
    for flag in table::flags().filter(|flag| flag.protects()) {
        let name = flag.name;
        let in_file = file.value(name);
        let of_variable = usertext::value_of(variables, &flag.variable());
        let given = if command_line.value(name).is_some_and(|value| Some(value) != in_file) {
            format!("--{name}")
        } else if of_variable
            .is_some_and(|text| in_file.is_none() || flag.parse(text).ok().as_ref() != in_file)
        {
            flag.variable()
        } else {
            continue;
        };
        return Err(format!(
            "{given} would be ignored, because the member has a configuration file: move it into that file, as `{name}`"
        ));
    }
    Ok(())
}

/// Refuses an unknown variable or key that is nearly the name of a protection which is off.
pub(crate) fn check_spelling(
    settings: &Settings,
    args: &[String],
    variables: &[(String, String)],
) -> Result<(), String> {
    let mut missing = Vec::new();
    if settings.encryption.is_none() {
        missing.extend(["encryption-key-file", "encryption-key-command", "encryption-kms-socket"]);
    }
    if settings.backup.as_ref().is_some_and(|backup| backup.encrypt_to.is_empty()) {
        missing.push("backup-encrypt-to");
    }
    // Start scripts for etcd have variables of their own, such as ETCD_CERT_DIR.
    if !is_called_etcd(args) && settings.client_tls.is_empty() && settings.peer_tls.is_empty() {
        missing.push(CERTS_DIR);
    }
    let refuse = |given: &str, meant: &str| {
        let given = golang::quote(given);
        Err(format!(
            "{given} is no setting, so the member would run without it: rename it to {meant}, or remove it"
        ))
    };
    for meant in missing {
        let is_near = |name: &str| spelling::is_near(&letters(name), &letters(meant));
        // MAINSTAY_CERTS_DIR is for commands.
        let prefixes = if meant == CERTS_DIR { &["etcd"][..] } else { &["etcd", "mainstay"] };
        let is_near_variable = |name: &str| {
            prefixes.iter().any(|prefix| letters(name).strip_prefix(prefix).is_some_and(is_near))
        };
        let mut names = variables.iter().filter(|(_, value)| !value.is_empty()).map(|(name, _)| name);
        if let Some(name) = names.find(|name| is_near_variable(name)) {
            return refuse(name, &variable(meant));
        }
        // A key may have been indented below another one, or copied from a file of variables.
        let is_near_key = |key: &&str| key.rsplit('.').take(1).any(is_near) || is_near_variable(key);
        if let Some(key) = settings.notices.iter().filter_map(Notice::ignored_key).find(is_near_key) {
            return refuse(key, &format!("{meant}, at the top level of the file"));
        }
    }
    Ok(())
}

/// A name without case and separators.
fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase()).collect()
}
