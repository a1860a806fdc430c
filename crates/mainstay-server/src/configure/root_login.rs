//! `--root-password-file`: how a member logs in to a cluster whose users have passwords and no certificates.

use anyhow::{Context, Result, ensure};
use config::Settings;

/// The name and the password; `None` without the flag.
pub(crate) fn read(settings: &Settings) -> Result<Option<(String, String)>> {
    let Some(path) = &settings.auth.root_password_file else { return Ok(None) };
    let about = || format!("--root-password-file {}", path.display());
    let bytes = usertext::read_file(path).with_context(about)?;
    let text = String::from_utf8(usertext::encoding::to_utf8(&bytes)).with_context(about)?;
    let password = text.trim_end_matches(['\r', '\n']);
    ensure!(!password.is_empty(), "{} is empty", about());
    Ok(Some(("root".to_owned(), password.to_owned())))
}
