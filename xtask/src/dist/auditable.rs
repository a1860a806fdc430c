//! Embeds the list of crates in the binary, in the format of cargo-auditable, which vulnerability scanners read.
//!
//! That tool wraps the compiler, which changes the names of symbols, so that the recorded profile would not apply. Here
//! the section is added after linking. It is not loaded into memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::Write,
    path::Path,
};

use anyhow::{Context, Result, ensure};
use flate2::{Compression, write::ZlibEncoder};
use serde_json::{Value, json};

use super::{arch::Arch, objcopy, output};

const SECTION: &str = ".dep-v0";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Crate {
    name: String,
    version: String,
    is_ours: bool,
}

/// Each crate with its direct dependencies.
type Graph = BTreeMap<Crate, BTreeSet<Crate>>;

/// Returns the content of the binary with the list. A binary that has the list already stays as it is.
pub(super) fn embed(root: &Path, arch: Arch, binary: &Path) -> Result<Vec<u8>> {
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(list(root, arch)?.to_string().as_bytes())?;
    let list = encoder.finish()?;
    let folder = tempfile::tempdir()?;
    let (section, copy) = (folder.path().join("section"), folder.path().join("copy"));
    let objcopy = |action: &str| {
        output(objcopy()?.arg(format!("{action}={SECTION}={}", section.display())).arg(binary).arg(&copy))
    };
    if objcopy("--dump-section").is_ok() {
        ensure!(
            fs::read(&section)? == list,
            "{} lists other crates than this checkout: pack it in the checkout that has built it",
            binary.display()
        );
        return Ok(fs::read(binary)?);
    }
    fs::write(&section, list)?;
    objcopy("--add-section")?;
    Ok(fs::read(&copy)?)
}

pub(super) fn list(root: &Path, arch: Arch) -> Result<Value> {
    let all = graph(root, arch, "normal,build")?;
    let linked = graph(root, arch, "normal,no-proc-macro")?;
    let indexes: BTreeMap<&Crate, usize> = all.keys().zip(0..).collect();
    let package = |(part, dependencies): (&Crate, &BTreeSet<Crate>)| {
        json!({
            "name": part.name,
            "version": part.version,
            // deny.toml allows no other source.
            "source": if part.is_ours { "local" } else { "crates.io" },
            "kind": if linked.contains_key(part) { "runtime" } else { "build" },
            "dependencies": dependencies.iter().map(|other| indexes[other]).collect::<Vec<_>>(),
            "root": part.name == "mainstay",
        })
    };
    Ok(json!({"format": 1, "packages": all.iter().map(package).collect::<Vec<_>>()}))
}

/// Asks `cargo tree`, because `cargo metadata` also has optional crates that the binary does not use.
fn graph(root: &Path, arch: Arch, edges: &str) -> Result<Graph> {
    let tree = output(
        crate::cargo()
            .args(["tree", "--locked", "--package", "mainstay", "--target", arch.target(), "--edges", edges])
            .args(["--prefix", "depth", "--format", " {p}", "--color", "never"])
            // If features are unified across the workspace, Cargo prints the trees of all its packages.
            .env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION")
            .current_dir(root),
    )?;
    let mut graph = Graph::new();
    let mut above: Vec<Crate> = Vec::new();
    for line in tree.lines() {
        let (depth, part) = parse(line).with_context(|| format!("cargo tree has another form: {line:?}"))?;
        above.truncate(depth);
        if let Some(parent) = above.last() {
            graph.entry(parent.clone()).or_default().insert(part.clone());
        }
        graph.entry(part.clone()).or_default();
        above.push(part);
    }
    Ok(graph)
}

/// Reads `DEPTH NAME vVERSION`, after which a crate of the workspace has its directory in parentheses.
fn parse(line: &str) -> Option<(usize, Crate)> {
    let mut words = line.split(' ');
    let depth = words.next()?.parse().ok()?;
    let name = words.next()?.to_owned();
    let version = words.next()?.strip_prefix('v')?.to_owned();
    Some((depth, Crate { name, version, is_ours: words.any(|word| word.starts_with("(/")) }))
}
