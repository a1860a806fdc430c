//! The file of the audit log, with rotation by size.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use telemetry::log;

use kube_model::clock::Moment;

/// Default maximum size of a file, in megabytes. It applies if the setting is 0, as in Kubernetes.
const MEGABYTES: u64 = 100;

#[derive(Debug)]
pub(super) struct LogFile {
    path: PathBuf,
    bytes_max: u64,
    backups_max: usize,
    /// The file and its size. `None` for the standard output.
    open: Option<Mutex<(File, u64)>>,
}

impl LogFile {
    pub(super) fn open(path: &Path, megabytes_max: u64, backups_max: usize) -> io::Result<LogFile> {
        let open = match path.as_os_str() == "-" {
            true => None,
            false => Some(Mutex::new(append(path)?)),
        };
        let megabytes_max = if megabytes_max == 0 { MEGABYTES } else { megabytes_max };
        Ok(LogFile {
            path: path.to_owned(),
            bytes_max: megabytes_max.saturating_mul(1 << 20),
            backups_max,
            open,
        })
    }

    /// Writes a line. Returns whether it was written; an error goes to the server's own log.
    pub(super) fn write(&self, text: &str) -> bool {
        let written = match &self.open {
            None => io::stdout().write_all(text.as_bytes()),
            Some(open) => {
                let mut open = open.lock().unwrap_or_else(PoisonError::into_inner);
                self.append(&mut open, text)
            }
        };
        if let Err(error) = &written {
            log!(Error, "a request is missing in the audit log", "error" => error.to_string());
        }
        written.is_ok()
    }

    fn append(&self, open: &mut (File, u64), text: &str) -> io::Result<()> {
        let size = text.len() as u64;
        if open.1 > 0 && open.1 + size > self.bytes_max {
            // If there is no new file, the line is written to the old one.
            if let Err(error) = self.begin_anew(open) {
                log!(Error, "the audit log cannot be rotated", "error" => error.to_string());
            }
        }
        open.0.write_all(text.as_bytes())?;
        open.1 += size;
        Ok(())
    }

    fn begin_anew(&self, open: &mut (File, u64)) -> io::Result<()> {
        let (stem, end) = self.names();
        let time = Moment::now().micro_text().replace(':', "-");
        match fs::rename(&self.path, self.path.with_file_name(format!("{stem}{time}{end}"))) {
            // Another program has moved the file, or the last rotation could not open a new one.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            moved => moved?,
        }
        *open = append(&self.path)?;
        let mut old = self.backups()?;
        if self.backups_max > 0 && old.len() > self.backups_max {
            old.truncate(old.len() - self.backups_max);
            old.iter().try_for_each(fs::remove_file)?;
        }
        Ok(())
    }

    /// The parts of an old file's name before and after the time.
    fn names(&self) -> (String, String) {
        let part = |part: Option<&std::ffi::OsStr>| part.unwrap_or_default().to_string_lossy().into_owned();
        let end = part(self.path.extension());
        let end = if end.is_empty() { end } else { format!(".{end}") };
        (format!("{}-", part(self.path.file_stem())), end)
    }

    /// Old files, the oldest first.
    fn backups(&self) -> io::Result<Vec<PathBuf>> {
        let (stem, end) = self.names();
        let dir = self.path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let mut found = Vec::new();
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let time = name.strip_prefix(&stem).and_then(|rest| rest.strip_suffix(&end));
            // Unrelated files can have the same prefix.
            if time.is_some_and(|time| Moment::parse(&with_colons(time)).is_some()) {
                found.push(path);
            }
        }
        found.sort();
        Ok(found)
    }
}

/// Converts the time in a file name, such as `2026-12-21T08-30-00.5Z`, to RFC 3339.
fn with_colons(text: &str) -> String {
    match text.split_once('T') {
        Some((date, time)) => format!("{date}T{}", time.replace('-', ":")),
        None => text.to_owned(),
    }
}

fn append(path: &Path) -> io::Result<(File, u64)> {
    let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
    let size = file.metadata()?.len();
    Ok((file, size))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_files_get_another_name() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        fs::write(dir.path().join("audit-of-others.log"), "").unwrap();
        let log = LogFile { bytes_max: 10, ..LogFile::open(&path, 0, 2).unwrap() };
        for number in 0..6 {
            log.write(&format!("line {number}\n"));
        }
        assert_eq!(fs::read_to_string(&path).unwrap(), "line 5\n");
        let old = log.backups().unwrap();
        let texts: Vec<String> = old.iter().map(|path| fs::read_to_string(path).unwrap()).collect();
        assert_eq!(texts, ["line 3\n", "line 4\n"]);
        assert!(dir.path().join("audit-of-others.log").exists());

        fs::remove_file(&path).unwrap();
        log.write("line 6\n");
        assert_eq!(fs::read_to_string(&path).unwrap(), "line 6\n");
    }
}
