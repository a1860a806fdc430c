//! `backup new-key`: a key for encrypted backups, in a file as `age-keygen` writes it.

use std::{fs::OpenOptions, io::Write, os::unix::fs::OpenOptionsExt};

use backup::Identity;
use serde_json::json;

use crate::{
    context::Context,
    fail::{Done, Failed},
    output,
    table::Row,
};

pub(crate) async fn run(context: Context) -> Done {
    let path = context.arg(0);
    let failed = |error: std::io::Error| Failed::new(format!("{path} cannot be written: {error}"));
    let key = Identity::new().map_err(|error| Failed::new(error.to_string()))?;
    let public = key.recipient().to_string();
    let secret = key.secret_text().map_err(Failed::new)?;
    // Never overwrite an existing key: data that is encrypted to it would be lost.
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map_err(failed)?;
    write!(file, "# public key: {public}\n{secret}\n").and_then(|()| file.sync_all()).map_err(failed)?;
    let row = Row::new([("public_key", json!(public)), ("file", json!(path))], vec![public.clone()]);
    let plain = format!(
        "{public}\nKeep {path} in two safe places, away from the backup: nothing can be restored without it.\n"
    );
    output::one(context.format, row, plain)
}
