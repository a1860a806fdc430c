//! The inputs that earlier runs of a fuzz target have found, as they are kept in the repository.
//!
//! A target has one file, with an input in Base64 on each line. Thousands of small files would slow every checkout.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use base64::{Engine, prelude::BASE64_STANDARD};

/// The size of the files of all targets together. Each target has an equal share.
const BYTES_MAX: usize = 4 << 20;
/// How the files that `FUZZ_COMMAND=seeds` writes begin. They come from the code, and need not be kept.
const SEED_PREFIX: &str = "seed-";

/// The kept inputs of one target.
pub(super) struct Corpus {
    file: PathBuf,
    bytes_max: usize,
}

impl Corpus {
    pub(super) fn new(root: &Path, target: &str, target_count: usize) -> Corpus {
        Corpus { file: root.join("tests/fuzz/corpus").join(target), bytes_max: BYTES_MAX / target_count }
    }

    /// Writes each input to a file in `dir`, as libFuzzer reads them.
    pub(super) fn unpack(&self, dir: &Path) -> Result<()> {
        let text = match fs::read_to_string(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            read => read.with_context(|| self.file.display().to_string())?,
        };
        for (number, line) in (1..).zip(text.lines()) {
            let input = BASE64_STANDARD
                .decode(line)
                .with_context(|| format!("line {number} of {} is not Base64", self.file.display()))?;
            fs::write(dir.join(format!("kept-{number}")), input)?;
        }
        Ok(())
    }

    /// Replaces the inputs by the files in `dir`, and returns how many are kept. If they do not fit, the longest
    /// are left out.
    pub(super) fn pack(&self, dir: &Path) -> Result<u64> {
        let mut lines = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if !entry.file_name().to_string_lossy().starts_with(SEED_PREFIX) {
                lines.push(BASE64_STANDARD.encode(fs::read(entry.path())?) + "\n");
            }
        }
        lines.sort_by(|a, b| (a.len(), a).cmp(&(b.len(), b)));
        lines.dedup();
        let mut text = String::new();
        let mut count = 0;
        for line in &lines {
            if text.len() + line.len() > self.bytes_max {
                break;
            }
            text.push_str(line);
            count += 1;
        }
        fs::create_dir_all(self.file.parent().context("a corpus is in a directory")?)?;
        fs::write(&self.file, text)?;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use tempfile::tempdir;

    use super::*;

    fn unpacked(corpus: &Corpus) -> Result<Vec<Vec<u8>>> {
        let dir = tempdir()?;
        corpus.unpack(dir.path())?;
        let mut inputs = Vec::new();
        for entry in fs::read_dir(dir.path())? {
            inputs.push(fs::read(entry?.path())?);
        }
        inputs.sort();
        Ok(inputs)
    }

    #[test]
    fn the_shortest_inputs_are_kept_within_the_share_of_the_target() -> Result<()> {
        let (root, found) = (tempdir()?, tempdir()?);
        let corpus = Corpus::new(root.path(), "frames", BYTES_MAX / 64);
        assert!(unpacked(&corpus)?.is_empty());
        let inputs: [(&str, &[u8]); 5] =
            [("a", &[7; 42]), ("b", b"\0\n\xff"), ("c", b"second"), ("d", b"second"), ("seed-000", b"seed")];
        for (name, input) in inputs {
            fs::write(found.path().join(name), input)?;
        }
        assert_eq!(corpus.pack(found.path())?, 2);
        assert_eq!(unpacked(&corpus)?, [&b"\0\n\xff"[..], b"second"]);

        fs::write(&corpus.file, "AAAA\n<<<<<<< HEAD\n")?;
        assert!(unpacked(&corpus).is_err_and(|error| error.to_string().starts_with("line 2 of")));
        Ok(())
    }
}
