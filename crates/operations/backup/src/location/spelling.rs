//! Recognises directories that were probably not meant as the location. Any text is a valid path, so a slip in a URL
//! would put the backup on the member's own disk.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// Beginnings of URLs, each with its right spelling.
const SCHEMES: [(&str, &str); 9] = [
    ("s3", "s3://"),
    ("s3a", "s3://"),
    ("gs", "gs://"),
    ("gcs", "gs://"),
    ("az", "az://"),
    ("azure", "az://"),
    ("file", "file:///"),
    ("http", "s3://"),
    ("https", "s3://"),
];

/// What is odd about a path, with the likely spelling.
pub(super) fn slip(text: &str) -> Option<String> {
    let (head, rest) = text.split_at(text.find([':', ';', '/']).unwrap_or(text.len()));
    let scheme = SCHEMES.iter().find(|(scheme, _)| head.trim().eq_ignore_ascii_case(scheme));
    let has_separator = rest.starts_with([':', ';']) || rest.starts_with("//");
    let what = if let (Some((scheme, right)), true) = (scheme, has_separator) {
        // Credentials in front of the name, or a token after it, must not appear in logs.
        let name = rest.rsplit('@').next().unwrap_or(rest).split('?').next().unwrap_or_default();
        let name = name.trim_start_matches([':', ';', '/', '\\']);
        let name = if scheme.starts_with("http") { "BUCKET/FOLDER" } else { name };
        format!("it looks like a mistyped URL; did you mean {right}{name}?")
    } else if rest.starts_with(":/") {
        "it looks like a directory on another machine; mount that, and give the mount point.".to_owned()
    } else if text.starts_with(['~', '$']) {
        format!("no shell has expanded {head}; give the whole path.")
    } else if text.starts_with([' ', '\t', '"', '\'']) {
        format!("it begins with a space or a quote; did you mean {}?", text.trim().trim_matches(['"', '\'']))
    } else {
        return None;
    };
    Some(format!("{what} For a local directory of that name, write ./ before it"))
}

/// The path without symbolic links, as far as it exists, and the device that it is on.
fn resolved(path: &Path) -> Option<(PathBuf, u64)> {
    let path = std::path::absolute(path).ok()?;
    path.ancestors().find_map(|existing| {
        let real = existing.canonicalize().ok()?;
        let device = real.metadata().ok()?.dev();
        Some((real.join(path.strip_prefix(existing).ok()?), device))
    })
}

/// Whether `path` is lost together with `directory`. Another file system that is mounted inside it is not.
pub(super) fn is_inside(path: &Path, directory: &Path) -> bool {
    resolved(path).zip(resolved(directory)).is_some_and(|((path, device), (directory, other_device))| {
        path.starts_with(directory) && device == other_device
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slips_get_the_likely_spelling() {
        for (text, advice) in [
            ("s3:/bucket/x", "s3://bucket/x?"),
            ("S3:bucket", "s3://bucket?"),
            ("s3//bucket/x", "s3://bucket/x?"),
            ("s3:/me:secret@bucket", "s3://bucket?"),
            ("gcs:\\\\bucket", "gs://bucket?"),
            ("az;//container", "az://container?"),
            ("file:/var/backups", "file:///var/backups?"),
            ("nas:/export/etcd", "mount"),
            ("~/backups", "expanded ~"),
            ("$BACKUPS/etcd", "expanded $BACKUPS"),
            (" /var/backups", "mean /var/backups?"),
        ] {
            assert!(slip(text).is_some_and(|said| said.contains(advice)), "{text}: {:?}", slip(text));
        }
        for meant in ["/var/backups", "backups", "s3/etcd", "s3", "./s3:/bucket", "/mnt/s3:/x", "at-12:30/x"]
        {
            assert_eq!(slip(meant), None, "{meant}");
        }
    }

    #[test]
    fn a_link_does_not_hide_the_data_directory() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let link = dir.path().join("link");
        assert!(is_inside(&data.join("backup"), &data), "neither exists yet");
        std::fs::create_dir(&data).unwrap();
        std::os::unix::fs::symlink(&data, &link).unwrap();
        assert!(is_inside(&link.join("backup"), &data) && is_inside(&data, &link));
        assert!(!is_inside(&dir.path().join("data-backup"), &data) && !is_inside(&data.join("../b"), &data));
    }
}
