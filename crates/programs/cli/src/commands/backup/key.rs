//! `backup new-key`: a key for encrypted backups, in a file as `age-keygen` writes it.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use backup::Identity;
use cmdline::words;
use serde_json::json;

use crate::{
    context::Context,
    fail::{Done, Failed},
    output,
    table::Row,
};

pub(crate) async fn run(context: Context) -> Done {
    let path = context.arg(0);
    let failed = |error: io::Error| Failed::new(format!("{path} cannot be written: {error}"));
    let key = Identity::new().map_err(|error| Failed::new(error.to_string()))?;
    let public = key.recipient().to_string();
    let secret = key.secret_text().map_err(Failed::new)?;
    write_new(Path::new(&words::to_os(path)), &format!("# public key: {public}\n{secret}\n"))
        .map_err(failed)?;
    let row = Row::new([("public_key", json!(public)), ("file", json!(path))], vec![public.clone()]);
    let plain = format!(
        "{public}\nKeep {path} in two safe places, away from the backup: nothing can be restored without it.\n"
    );
    output::one(context.format, row, plain)
}

/// Creates a file that survives a power loss, or none. An existing key stays: what is encrypted to it would be lost.
fn write_new(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    let mut write = || {
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        File::open(std::path::absolute(path)?.with_file_name("."))?.sync_all()
    };
    write().inspect_err(|_| drop(fs::remove_file(path)))
}
