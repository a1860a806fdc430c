//! Log rotation as in lumberjack, the library that etcd and kube-apiserver use: how old files are named, when a file is
//! replaced, and which files are deleted or compressed.

use std::{
    ffi::OsStr,
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown},
    path::{Path, PathBuf},
    sync::mpsc::{SyncSender, sync_channel},
    thread,
    time::{Duration, SystemTime},
};

use flate2::{Compression, write::GzEncoder};

use super::zone::file_timestamp;

/// The maximum size if the configuration contains 0.
const MEGABYTES_DEFAULT: u64 = 100;
/// Permissions of new files.
const NEW_FILE_MODE: u32 = 0o600;
/// The suffix of compressed files.
const COMPRESSED: &str = ".gz";
/// The format of the time in names. Zeros represent digits.
const MOMENT: &str = "0000-00-00T00-00-00.000";

/// The rotation settings of a log file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rotation {
    /// Maximum size of a file, in MiB; 0 for 100.
    pub megabytes_max: u64,
    /// Maximum age of old files, in days; 0 for no limit.
    pub days_max: u64,
    /// Maximum number of old files; 0 for no limit.
    pub backups_max: u64,
    /// Whether the names of old files contain the local time instead of UTC.
    pub local_time: bool,
    /// Whether old files are compressed.
    pub compress: bool,
}

/// A log file that is replaced with a new one when it is full.
#[derive(Debug)]
pub struct RotatingFile {
    path: PathBuf,
    rotation: Rotation,
    bytes_max: u64,
    file: File,
    /// Length of `file`.
    len: u64,
    /// Tells a separate thread to clean up old files, because compressing them takes seconds.
    cleaner: SyncSender<()>,
}

impl RotatingFile {
    /// Opens the file. Creates it and its directory if they are missing.
    ///
    /// # Errors
    /// Returns I/O errors.
    pub fn open(path: &Path, rotation: Rotation) -> io::Result<RotatingFile> {
        let megabytes = if rotation.megabytes_max == 0 { MEGABYTES_DEFAULT } else { rotation.megabytes_max };
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        let file = OpenOptions::new().create(true).append(true).mode(NEW_FILE_MODE).open(path)?;
        let (cleaner, wanted) = sync_channel(1);
        let old_files = OldFiles::new(path, rotation);
        let work = move || wanted.iter().for_each(|()| old_files.clean(SystemTime::now()));
        thread::Builder::new().name("log-rotation".into()).spawn(work)?;
        let opened = RotatingFile {
            path: path.to_owned(),
            rotation,
            bytes_max: megabytes.saturating_mul(1 << 20),
            len: file.metadata()?.len(),
            file,
            cleaner,
        };
        opened.clean();
        Ok(opened)
    }

    /// Starts a new file if a line of this length does not fit. Each write also does this, but ignores errors.
    ///
    /// # Errors
    /// Returns I/O errors. Lines are then still written to the old file.
    pub fn make_room(&mut self, bytes: usize) -> io::Result<()> {
        if self.len > 0 && self.len + bytes as u64 > self.bytes_max { self.rotate() } else { Ok(()) }
    }

    /// Renames the file and creates a new one with the same owner and permissions.
    fn rotate(&mut self) -> io::Result<()> {
        let facts = self.file.metadata()?;
        let backup = backup_path(&self.path, SystemTime::now(), self.rotation.local_time);
        match fs::rename(&self.path, backup) {
            // An operator may have moved or deleted the file, but a new one is needed anyway.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            renamed => renamed?,
        }
        let mode = facts.permissions().mode();
        // If this fails, lines are still written to the renamed file.
        self.file = OpenOptions::new().create(true).append(true).mode(mode).open(&self.path)?;
        self.len = 0;
        // Only root may change owners. Logging works even if this fails.
        let _ = chown(&self.path, Some(facts.uid()), Some(facts.gid()));
        self.clean();
        Ok(())
    }

    fn clean(&self) {
        // If a cleanup is already queued, it will cover the new files too.
        let _ = self.cleaner.try_send(());
    }
}

impl Write for RotatingFile {
    /// Writes a line. If it does not fit, a new file is created first.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // A file that is too long is better than lost lines.
        let _ = self.make_room(line.len());
        let written = self.file.write(line)?;
        self.len += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// The path `dir/name-2006-01-02T15-04-05.000.ext` for `dir/name.ext`.
fn backup_path(path: &Path, time: SystemTime, local: bool) -> PathBuf {
    let (prefix, ending) = prefix_and_ending(path);
    path.with_file_name(format!("{prefix}{}{ending}", file_timestamp(time, local)))
}

/// The texts before and after the time in names of old files. The suffix starts at the last dot, even if that
/// is the first character.
fn prefix_and_ending(path: &Path) -> (String, String) {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let (stem, ending) = name.split_at(name.rfind('.').unwrap_or(name.len()));
    (format!("{stem}-"), ending.to_owned())
}

/// The renamed files of a log.
struct OldFiles {
    folder: PathBuf,
    prefix: String,
    ending: String,
    rotation: Rotation,
}

impl OldFiles {
    fn new(path: &Path, rotation: Rotation) -> OldFiles {
        let (prefix, ending) = prefix_and_ending(path);
        let folder = match path.parent() {
            Some(folder) if folder != Path::new("") => folder.to_owned(),
            _ => PathBuf::from("."),
        };
        OldFiles { folder, prefix, ending, rotation }
    }

    /// The time in the name of an old file, and whether it is compressed; `None` for other files.
    fn moment<'a>(&self, name: &'a str) -> Option<(&'a str, bool)> {
        let rest = name.strip_prefix(&self.prefix)?;
        let (rest, compressed) = match rest.strip_suffix(COMPRESSED) {
            // The log's own name may end with this suffix: `etcd.gz`.
            Some(shorter) if is_moment(shorter, &self.ending) => (shorter, true),
            _ => (rest, false),
        };
        let moment = rest.strip_suffix(&self.ending)?;
        is_moment(rest, &self.ending).then_some((moment, compressed))
    }

    /// Deletes files that exceed the maximum number or age, and compresses the others if that is enabled.
    /// Failed operations are repeated after the next rotation.
    fn clean(&self, now: SystemTime) {
        let Rotation { days_max, backups_max, compress, local_time, .. } = self.rotation;
        if days_max == 0 && backups_max == 0 && !compress {
            return;
        }
        let Ok(entries) = fs::read_dir(&self.folder) else { return };
        let names = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_dir()));
        let names: Vec<String> = names.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        let mut old: Vec<_> = names
            .iter()
            .filter_map(|name| self.moment(name).map(|(moment, packed)| (moment, packed, name)))
            .collect();
        // All times have the same length, so sorting their texts sorts them by time.
        old.sort_by(|a, b| b.cmp(a));
        let age_max = Duration::from_secs(days_max.saturating_mul(86_400));
        let oldest =
            now.checked_sub(age_max).filter(|_| days_max > 0).map(|time| file_timestamp(time, local_time));
        let mut moments: Vec<&str> = Vec::new();
        for (moment, compressed, name) in old {
            if moments.last() != Some(&moment) {
                moments.push(moment);
            }
            let too_many = backups_max > 0 && moments.len() as u64 > backups_max;
            let too_old = oldest.as_ref().is_some_and(|oldest| moment < oldest.as_str());
            let path = self.folder.join(name);
            if too_many || too_old {
                let _ = fs::remove_file(path);
            } else if compress && !compressed {
                let _ = compress_file(&path);
            }
        }
    }
}

fn is_moment(name: &str, ending: &str) -> bool {
    let Some(text) = name.strip_suffix(ending) else { return false };
    text.len() == MOMENT.len()
        && text
            .chars()
            .zip(MOMENT.chars())
            .all(|(c, form)| if form == '0' { c.is_ascii_digit() } else { c == form })
}

/// Replaces `path` with `path.gz`.
fn compress_file(path: &Path) -> io::Result<()> {
    let mut target = path.as_os_str().to_owned();
    target.push(OsStr::new(COMPRESSED));
    let target = PathBuf::from(target);
    let mut source = File::open(path)?;
    let facts = source.metadata()?;
    let mut options = OpenOptions::new();
    let file =
        options.write(true).create(true).truncate(true).mode(facts.permissions().mode()).open(&target)?;
    let _ = chown(&target, Some(facts.uid()), Some(facts.gid()));
    let mut encoder = GzEncoder::new(file, Compression::default());
    let packed = io::copy(&mut source, &mut encoder).and_then(|_| encoder.finish());
    match packed {
        Ok(_) => fs::remove_file(path),
        Err(error) => {
            let _ = fs::remove_file(&target);
            Err(error)
        }
    }
}

#[cfg(test)]
mod tests;
