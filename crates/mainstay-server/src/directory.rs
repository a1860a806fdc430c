//! Warns about unexpected entries in the data directory, and about permissions that allow other users to read
//! it. Changes nothing.

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use node::Config;
use telemetry::log;

use crate::membership::join;

/// The permissions of directories that a member creates.
const PRIVATE: u32 = 0o700;

/// Logs warnings for the operator.
pub(crate) fn look(config: &Config) {
    for unknown in unknown_entries(config) {
        match unknown {
            UnknownEntry::InDataDir(name) => log!(Warn, "found invalid file under data directory",
                "filename" => name, "data-dir" => config.data_dir.display().to_string()),
            UnknownEntry::InWalDir(name) => log!(Warn, "ignored file in WAL directory",
                "path" => name, "dir" => config.wal_dir().display().to_string()),
        }
    }
    for dir in [&config.data_dir, &config.data_dir.join("member"), &config.wal_dir()] {
        if let Some(mode) = open_mode(dir) {
            let what = format!(
                "{} has mode {mode:04o}: other users may read the data; use mode {PRIVATE:04o}",
                dir.display()
            );
            log!(Warn, "check file permission", "error" => what);
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum UnknownEntry {
    InDataDir(String),
    InWalDir(String),
}

/// Entries that belong neither to etcd nor to Mainstay.
fn unknown_entries(config: &Config) -> Vec<UnknownEntry> {
    let of_member = |name: &String| {
        name == "member"
            || name == "fixtures"
            || name.contains(".lost-")
            || name.starts_with(node::replace::NOTE)
            || name == join::NOTE
            || name.starts_with(crate::plan::trial::FILE_PREFIX)
    };
    let of_log =
        |name: &String| name.ends_with(".wal") || name.ends_with(".tmp") || name.starts_with("lost-");
    let in_data_dir = names(&config.data_dir).into_iter().filter(|name| !of_member(name));
    let in_wal_dir = names(&config.wal_dir()).into_iter().filter(|name| !of_log(name));
    in_data_dir.map(UnknownEntry::InDataDir).chain(in_wal_dir.map(UnknownEntry::InWalDir)).collect()
}

/// The names in order. Empty if the directory is unreadable, which startup reports later.
fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut names: Vec<String> =
        entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.sort_unstable();
    names
}

/// The permissions of a directory if they differ from the default.
fn open_mode(dir: &Path) -> Option<u32> {
    let mode = fs::metadata(dir).ok()?.permissions().mode() & 0o777;
    (mode != PRIVATE).then_some(mode)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unrelated_files_are_named() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["member/wal/lost+found", "member/snap", "member.bak", "fixtures", "member.lost-1"] {
            fs::create_dir_all(dir.path().join(name)).unwrap();
        }
        for name in [".keep", "member/wal/0.tmp", "member/wal/0-0.wal", "member/wal/0-0.wal.bak"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let unknown = unknown_entries(&Config::new("m", dir.path()));
        let expected = [".keep", "member.bak"].map(|name| UnknownEntry::InDataDir(name.into()));
        let in_wal = ["0-0.wal.bak", "lost+found"].map(|name| UnknownEntry::InWalDir(name.into()));
        assert_eq!(unknown, expected.into_iter().chain(in_wal).collect::<Vec<_>>());
    }

    #[test]
    fn permissions_for_other_users_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o750)).unwrap();
        assert_eq!(open_mode(dir.path()), Some(0o750));
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(PRIVATE)).unwrap();
        assert_eq!(open_mode(dir.path()), None);
        assert_eq!(open_mode(&dir.path().join("absent")), None);
    }
}
