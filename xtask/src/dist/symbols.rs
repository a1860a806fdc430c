//! Reduces the symbol table of a binary to what backtraces and profiles show: the names of functions.
//! The code is not touched.

use std::{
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
    let is_label = |name: &str| LABELS.iter().any(|label| name.starts_with(label));
    if !file.symbols().any(|symbol| symbol.name().is_ok_and(is_label)) {
        return Ok(binary.to_owned());
    }
    let reduced = folder.join("reduced");
    output(
        objcopy()?
            .arg("--wildcard")
            .args(LABELS.map(|label| format!("--strip-symbol={label}*")))
            .args([binary, &reduced]),
    )?;
    Ok(reduced)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::{super::rustc, *};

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
        assert!(has(&whole, LABELS[0]) && !has(&reduced, LABELS[0]));
        let printed = Command::new(&reduced).env("RUST_BACKTRACE", "1").output().unwrap().stderr;
        let printed = String::from_utf8(printed).unwrap();
        assert!(printed.contains(": program::give_up\n"), "{printed}");

        // A release that is packed again has the same bytes.
        assert_eq!(reduce(&reduced, tempfile::tempdir().unwrap().path()).unwrap(), reduced);
    }
}
