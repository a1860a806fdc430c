//! Writes key files. An existing key is never replaced, because the data encrypted with it would be lost.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt, fchown},
    path::Path,
};

use cipher::LocalKeys;
use zeroize::Zeroizing;

use crate::{
    local::read_file,
    parse::{self, KEY_BYTES, Secret},
};

/// A random key, and its id.
pub(crate) fn random() -> io::Result<(Secret, String)> {
    let mut key = Zeroizing::new([0; KEY_BYTES]);
    cipher::system_randomness().fill(&mut key[..])?;
    let id = LocalKeys::id_of(&key);
    Ok((key, id))
}

/// A key in hexadecimal digits, with a line break.
pub(crate) fn line(key: &Secret) -> Zeroizing<Vec<u8>> {
    let digits = key.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    let mut line = Zeroizing::new(Vec::with_capacity(2 * KEY_BYTES + 1));
    line.extend(digits.map(|digit| b"0123456789abcdef"[usize::from(digit)]).chain(*b"\n"));
    line
}

/// Creates a file with a random key, durably. Only its owner can read it. Returns the id of the key.
///
/// # Errors
/// `AlreadyExists`, or a file system error.
pub fn create_key_file(path: &Path) -> io::Result<String> {
    let (key, id) = random()?;
    write_new(path, |mut file| file.write_all(&line(&key)))?;
    sync_parent(path)?;
    Ok(id)
}

/// Atomically prepends a random key to the keys in a file. Returns its id.
///
/// # Errors
/// If the file has no valid keys, or on a file system error.
pub fn add_key(path: &Path) -> io::Result<String> {
    let path = path.canonicalize()?;
    let part = path.with_added_extension("new");
    let (key, id) = random()?;
    // The new file also acts as a lock, so that concurrent calls cannot lose a key.
    let written = write_new(&part, |mut file| {
        let about = fs::metadata(&path)?;
        let old = read_file(&path)?;
        let keys = parse::keys(&old).map_err(|why| io::Error::other(format!("it {why}")))?;
        let old = Zeroizing::new(usertext::encoding::to_utf8(&old));
        let mut text = Zeroizing::new([&line(&key)[..], &old].concat());
        // Comments are kept, unless the old key is raw bytes or spans several lines.
        if !parse::keys(&text).is_ok_and(|all| all.get(1..) == Some(&keys[..])) {
            text = line(&key);
            keys.iter().for_each(|key| text.extend_from_slice(&line(key)));
        }
        file.write_all(&text)?;
        // The member may run as a different user than this command.
        fchown(file, Some(about.uid()), Some(about.gid()))?;
        file.set_permissions(about.permissions())
    });
    written.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => io::Error::other(format!(
            "{} exists: remove it, unless another command is adding a key",
            part.display()
        )),
        _ => error,
    })?;
    fs::rename(&part, &path)?;
    sync_parent(&path)?;
    Ok(id)
}

/// Creates and syncs a file. Removes it if it is incomplete.
fn write_new(path: &Path, fill: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
    let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    fill(&file).and_then(|()| file.sync_all()).inspect_err(|_| drop(fs::remove_file(path)))
}

fn sync_parent(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    File::open(path.parent().unwrap_or(&path))?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn ids(path: &Path) -> Vec<String> {
        parse::keys(&fs::read(path).unwrap()).unwrap().iter().map(|key| LocalKeys::id_of(key)).collect()
    }

    #[test]
    fn no_key_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let first = create_key_file(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        assert_eq!(create_key_file(&path).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(ids(&path), [first]);

        let (old, old_id) = random().unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        for saved in [old.to_vec(), [&b"\xef\xbb\xbf# of May\r\n"[..], &line(&old)].concat()] {
            fs::write(&path, saved).unwrap();
            let added = add_key(&path).unwrap();
            assert_eq!(ids(&path), [added, old_id.clone()]);
        }
        assert!(fs::read_to_string(&path).unwrap().contains("# of May"));
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o640);

        fs::write(&path, "half").unwrap();
        assert!(add_key(&path).unwrap_err().to_string().contains("has no key on line 1"));
        assert_eq!((fs::read(&path).unwrap(), fs::read_dir(&dir).unwrap().count()), (b"half".to_vec(), 1));
    }
}
