//! `cargo xtask dist`: creates all files of a release from one static binary.
//!
//! The same sources always produce the same files. Therefore all files get the time of the last commit and
//! the owner root, and names are sorted.

mod archive;
mod chart;
mod completion;
mod deb;
mod files;
mod image;
mod parts;
#[cfg(test)]
mod tests;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, bail, ensure};
use sha2::{Digest, Sha256};

use files::Files;

/// The target of releases, in the notation of Rust. It is the only one so far.
const TARGET: &str = "x86_64-unknown-linux-gnu";
const ARCHITECTURE: &str = "amd64";

/// The options from the command line.
#[derive(Default)]
pub(crate) struct Options {
    /// An existing binary. Without it, a new one is built.
    binary: Option<PathBuf>,
    /// The output directory. The default is `target/packages`.
    out: Option<PathBuf>,
}

impl Options {
    /// Parses the options. Returns `None` if they are invalid.
    pub(crate) fn parse(words: &[String]) -> Option<Options> {
        let mut options = Options::default();
        for pair in words.chunks(2) {
            match pair {
                [name, value] if name == "--binary" => options.binary = Some(value.into()),
                [name, value] if name == "--out" => options.out = Some(value.into()),
                _ => return None,
            }
        }
        Some(options)
    }
}

/// Data that all files of a release use.
pub(crate) struct Release {
    /// The root of the repository.
    root: PathBuf,
    version: String,
    /// The version of etcd with which this release is compatible.
    etcd: String,
    /// The modification time of all files in archives, in seconds since 1970.
    time: u64,
}

/// Creates all files, and prints their names and sizes.
pub(crate) fn run(options: Options) -> Result<bool> {
    let root = crate::root()?;
    let out = options.out.unwrap_or_else(|| crate::target(&root).join("packages"));
    fs::create_dir_all(&out).with_context(|| format!("creating {}", out.display()))?;
    let binary = match options.binary {
        Some(binary) => binary,
        None => build(&root)?,
    };
    let release = Release {
        etcd: etcd_version(&binary)?,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        time: commit_time(&root)?,
        root,
    };
    let written = make(&release, &binary, &out)?;
    for path in &written {
        println!("{:>12} {}", fs::metadata(path)?.len(), path.display());
    }
    Ok(true)
}

fn make(release: &Release, binary: &Path, out: &Path) -> Result<Vec<PathBuf>> {
    let Release { version, .. } = release;
    let files = Files::collect(binary)?;
    let mut written = vec![
        (format!("mainstay-{version}-linux-{ARCHITECTURE}.tar.gz"), archive::tarball(release, &files)?),
        (format!("mainstay_{version}_{ARCHITECTURE}.deb"), deb::mainstay(release, &files)?),
        (format!("mainstay-etcd_{version}_all.deb"), deb::etcd(release)?),
        (format!("mainstay-{version}-linux-{ARCHITECTURE}.image.tar"), image::archive(release, &files)?),
        (format!("mainstay-chart-{version}.tgz"), chart::package(release)?),
        (format!("mainstay-{version}.cdx.json"), parts::list(release)?),
    ];
    let mut sums = String::new();
    for (name, content) in &written {
        sums.push_str(&format!("{}  {name}\n", hex(&Sha256::digest(content))));
    }
    written.push(("SHA256SUMS".to_owned(), sums.into_bytes()));
    let mut paths = Vec::new();
    for (name, content) in written {
        let path = out.join(name);
        fs::write(&path, content).with_context(|| format!("writing {}", path.display()))?;
        paths.push(path);
    }
    Ok(paths)
}

/// Builds the static binary without the paths of this machine in it.
pub(crate) fn build(root: &Path) -> Result<PathBuf> {
    let home = env::var("CARGO_HOME").or_else(|_| env::var("HOME").map(|home| format!("{home}/.cargo")))?;
    let flags = [
        "-Ctarget-feature=+crt-static".to_owned(),
        format!("--remap-path-prefix={}=mainstay", root.display()),
        format!("--remap-path-prefix={home}=cargo"),
    ];
    // The flags apply only to this target, so build scripts and macros are built as usual.
    let status = crate::cargo()
        .args(["rustc", "--locked", "--profile", "dist", "--package", "mainstay", "--target", TARGET])
        // Generic functions often have the same code for several types. The linker keeps one of each.
        .args(["--bin", "mainstay", "--", "-Clink-arg=-Wl,--icf=all"])
        .env("CARGO_ENCODED_RUSTFLAGS", flags.join("\u{1f}"))
        .current_dir(root)
        .status()?;
    ensure!(status.success(), "the binary cannot be built: {status}");
    Ok(crate::target(root).join(TARGET).join("dist/mainstay"))
}

/// Returns `SOURCE_DATE_EPOCH` if it is set, as packaging tools do, and otherwise the time of the last
/// commit.
fn commit_time(root: &Path) -> Result<u64> {
    if let Ok(time) = env::var("SOURCE_DATE_EPOCH") {
        return time.parse().context("SOURCE_DATE_EPOCH is not a number of seconds");
    }
    let output = Command::new("git").args(["log", "-1", "--format=%ct"]).current_dir(root).output()?;
    let time = String::from_utf8(output.stdout)?;
    time.trim().parse().context("no commit tells the time of this release: set SOURCE_DATE_EPOCH")
}

/// The etcd version that the binary prints.
fn etcd_version(binary: &Path) -> Result<String> {
    let text = printed(binary, &["server", "--version"])?;
    let Some(version) = text.lines().find_map(|line| line.strip_prefix("etcd Version: ")) else {
        bail!("{} does not say which version of etcd it is: {text:?}", binary.display())
    };
    Ok(version.to_owned())
}

/// Runs the binary and returns its standard output.
fn printed(binary: &Path, words: &[&str]) -> Result<String> {
    let output = Command::new(binary).args(words).output().with_context(|| binary.display().to_string())?;
    ensure!(output.status.success(), "{} {}: {}", binary.display(), words.join(" "), output.status);
    Ok(String::from_utf8(output.stdout)?)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
