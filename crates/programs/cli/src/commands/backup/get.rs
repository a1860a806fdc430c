//! `backup get`: a full backup as a file.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use advice::{Cluster, mainstay};
use backup::Archive;
use cmdline::words;
use serde_json::json;

use super::{bytes, target};
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, size},
    table::Row,
};

pub(crate) async fn run(context: Context) -> Done {
    let to = context.arg(0);
    let revision = context.flags.get(flag::REVISION);
    let wanted = context.flags.changed(flag::REVISION).then_some(revision);
    let path = PathBuf::from(words::to_os(to));
    let exists = || Failed::misused(format!("{to} exists, and was left as it is")).next("another file name");
    let archive = Archive::read(&target(&context)?)?;
    if path.symlink_metadata().is_ok() {
        return Err(exists());
    }
    // The names of drafts derive from this one, so that FILE.part, which etcdctl writes, is not among them.
    let draft = path.with_added_extension("mainstay-draft");
    // It may be left from a crash.
    let _ = fs::remove_file(&draft);
    let full = archive.get(wanted, &draft)?;
    let placed = place(&draft, &path);
    // After a rename it is gone already.
    let _ = fs::remove_file(&draft);
    let length = placed.map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => exists(),
        _ => Failed::new(format!("{to} cannot be written: {error}")),
    })?;
    let row = Row::new(
        [
            ("revision", json!(full.revision())),
            ("time", json!(full.time().to_string())),
            ("bytes", json!(length)),
            ("file", json!(to)),
        ],
        vec![full.revision().to_string()],
    );
    let plain = format!(
        "revision {}, from {}, {}\nrestore it:  {}\n",
        full.revision(),
        full.time(),
        size(bytes(length)),
        mainstay!("restore --from {} --data-dir DIRECTORY", output::quoted(to)).render(&Cluster::default())
    );
    output::one(context.format, row, plain)
}

/// Gives a complete file its name, durably, unless the name was taken during the download. Returns its size.
fn place(draft: &Path, path: &Path) -> io::Result<u64> {
    File::open(draft)?.sync_all()?;
    match fs::hard_link(draft, path) {
        // Some file systems have no links.
        Err(_) if path.symlink_metadata().is_err() => fs::rename(draft, path)?,
        linked => linked?,
    }
    File::open(std::path::absolute(path)?.with_file_name("."))?.sync_all()?;
    Ok(fs::metadata(path)?.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_appears_during_the_download_stays() {
        let dir = tempfile::tempdir().unwrap();
        let [draft, taken, free] = ["draft", "taken", "free"].map(|name| dir.path().join(name));
        fs::write(&draft, "backup").unwrap();
        fs::write(&taken, "theirs").unwrap();
        assert_eq!(place(&draft, &taken).unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(fs::read_to_string(&taken).unwrap(), "theirs");
        assert_eq!(place(&draft, &free).unwrap(), 6);
    }
}
