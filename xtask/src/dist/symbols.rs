//! Reduces the symbol table of a binary to what backtraces and profiles show: the names of functions.
//!
//! The rest is a tenth of the file. Hashes do not compress, and without them all instances of a generic function share
//! one name. The code is not touched.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use object::{Endianness, Object, ObjectSymbol, read::elf::ElfFile64};

use super::{objcopy, output};

/// How the compiler's labels of exception tables and of unnamed constants begin.
const LABELS: [&str; 2] = ["GCC_except_table", "anon."];

/// Returns the path of the reduced binary, which is made in `folder`. A binary that has nothing to lose stays as it is.
pub(super) fn reduce(binary: &Path, folder: &Path) -> Result<PathBuf> {
    let content = fs::read(binary).with_context(|| format!("reading {}", binary.display()))?;
    let file = ElfFile64::<Endianness>::parse(content.as_slice())
        .with_context(|| format!("reading the symbols of {}", binary.display()))?;
    let names: BTreeSet<&str> = file.symbols().filter_map(|symbol| symbol.name().ok()).collect();
    let renamed: String =
        names.iter().filter_map(|name| Some(format!("{name} {}\n", without_hashes(name)?))).collect();
    if renamed.is_empty() {
        return Ok(binary.to_owned());
    }
    let (list, reduced) = (folder.join("renamed"), folder.join("reduced"));
    fs::write(&list, renamed)?;
    output(
        objcopy()?
            .arg("--wildcard")
            .args(LABELS.map(|label| format!("--strip-symbol={label}*")))
            .arg("--redefine-syms")
            .args([&list, binary, &reduced]),
    )?;
    Ok(reduced)
}

/// Takes the hashes out of `_ZN…17hHASHE`, which may be followed by `.llvm.HASH` and by a suffix such as `.cold`.
/// Returns `None` for any other name.
fn without_hashes(name: &str) -> Option<String> {
    const MARK: &str = "17h";
    const DIGITS: usize = 16;
    let (path, suffix) = name.strip_prefix("_ZN")?.rsplit_once('E')?;
    let (path, hash) = path.split_at_checked(path.len().checked_sub(MARK.len() + DIGITS)?)?;
    if !hash.strip_prefix(MARK)?.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    let (before, after) = suffix.split_once(".llvm.").unwrap_or((suffix, ""));
    Some(format!("_ZN{path}E{before}{}", after.trim_start_matches(|digit: char| digit.is_ascii_digit())))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::{super::rustc, *};

    #[test]
    fn only_hashes_leave_a_name() {
        for (name, expected) in [
            ("_ZN3wal5Entry17h0123456789abcdefE", Some("_ZN3wal5EntryE")),
            ("_ZN3wal4sync17h0123456789abcdefE.llvm.1000219", Some("_ZN3wal4syncE")),
            ("_ZN3wal4sync17h0123456789abcdefE.llvm.1000219.cold", Some("_ZN3wal4syncE.cold")),
            ("_ZN3wal4sync17h0123456789abcdefE.7.llvm.1000219", Some("_ZN3wal4syncE.7")),
            ("_ZN3wal17handle_the_recordE", None),
            ("_ZN3wal4syncE", None),
            ("_RNvCs1234_3wal4sync", None),
            ("memcpy", None),
        ] {
            assert_eq!(without_hashes(name).as_deref(), expected, "{name}");
        }
    }

    #[test]
    fn a_backtrace_still_names_its_functions() {
        let folder = tempfile::tempdir().unwrap();
        let (source, whole) = (folder.path().join("program.rs"), folder.path().join("program"));
        fs::write(
            &source,
            "fn give_up(why: String) { panic!(\"{why}\") } fn main() { give_up(1.to_string()) }",
        )
        .unwrap();
        rustc(&["-Cstrip=debuginfo", source.to_str().unwrap(), "-o", whole.to_str().unwrap()]).unwrap();

        let reduced = reduce(&whole, folder.path()).unwrap();
        let has = |binary: &Path, part: &str| {
            fs::read(binary).unwrap().windows(part.len()).any(|window| window == part.as_bytes())
        };
        for part in ["give_up17h", "GCC_except_table"] {
            assert!(has(&whole, part) && !has(&reduced, part), "{part}");
        }
        let printed = Command::new(&reduced).env("RUST_BACKTRACE", "1").output().unwrap().stderr;
        let printed = String::from_utf8(printed).unwrap();
        assert!(printed.contains(": program::give_up\n"), "{printed}");

        // A release that is packed again has the same bytes.
        assert_eq!(reduce(&reduced, tempfile::tempdir().unwrap().path()).unwrap(), reduced);
    }
}
