//! `cargo xtask dist`: creates all files of a release from one static binary for each architecture.
//!
//! The same sources always produce the same files. Therefore all files get the time of the last commit and
//! the owner root, and names are sorted.

mod arch;
mod archive;
mod chart;
mod completion;
mod deb;
mod files;
mod image;
mod parts;
#[cfg(test)]
mod tests;
mod toolchain;

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, bail, ensure};
use sha2::{Digest, Sha256};

use arch::Arch;
use files::{Files, Manuals};
use image::Image;
use toolchain::Toolchain;

/// Cargo's profile for releases.
const PROFILE: &str = "dist";
/// What `cargo xtask train` has recorded.
pub(crate) const TRAINING: &str = "packaging/mainstay.profdata";

/// A build's role in profile-guided optimisation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Guidance {
    /// The binary is instrumented to record a profile.
    Record,
    /// A release for amd64 is optimised with [`TRAINING`].
    Use,
}

/// The options from the command line.
#[derive(Default)]
pub(crate) struct Options {
    /// The architectures to package. The default is those of `binaries`, or else all that this machine can build.
    arches: Option<BTreeSet<Arch>>,
    /// Prebuilt binaries. Binaries for the other architectures are built.
    binaries: Vec<PathBuf>,
    /// Cargo's profile for what is built. The default is `dist`.
    profile: Option<String>,
    /// The output directory. The default is `target/packages`.
    out: Option<PathBuf>,
}

impl Options {
    /// Parses the options. Returns `None` if they are invalid.
    pub(crate) fn parse(words: &[String]) -> Option<Options> {
        let mut options = Options::default();
        for pair in words.chunks(2) {
            match pair {
                [name, value] if name == "--arch" => {
                    for arch in value.split(',') {
                        options.arches.get_or_insert_default().insert(Arch::named(arch)?);
                    }
                }
                [name, value] if name == "--binary" => options.binaries.push(value.into()),
                [name, value] if name == "--profile" => options.profile = Some(value.clone()),
                [name, value] if name == "--out" => options.out = Some(value.into()),
                _ => return None,
            }
        }
        Some(options)
    }

    /// The given binaries by the architecture in their headers.
    fn given_binaries(&self) -> Result<BTreeMap<Arch, PathBuf>> {
        let mut given = BTreeMap::new();
        for path in &self.binaries {
            let arch = Arch::of_binary(path)?;
            ensure!(
                self.arches.as_ref().is_none_or(|wanted| wanted.contains(&arch)),
                "{} is for {arch}, which --arch does not name",
                path.display()
            );
            if let Some(other) = given.insert(arch, path.clone()) {
                bail!("{} and {} are both for {arch}: give one of them", other.display(), path.display());
            }
        }
        Ok(given)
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
    let host = Arch::of_host()?;
    let mut binaries = options.given_binaries()?;
    let arches = match options.arches {
        Some(arches) => arches,
        None if binaries.is_empty() => buildable(host),
        None => binaries.keys().copied().collect(),
    };
    // Manual pages and completions are printed by a binary that runs here, even if it is not packed.
    let missing: BTreeSet<Arch> =
        arches.iter().copied().chain([host]).filter(|arch| !binaries.contains_key(arch)).collect();
    // A missing tool is reported before the first build, which takes minutes.
    let toolchains: Vec<Toolchain> = missing.into_iter().map(Toolchain::find).collect::<Result<_>>()?;
    let out = options.out.unwrap_or_else(|| crate::target(&root).join("packages"));
    fs::create_dir_all(&out).with_context(|| format!("creating {}", out.display()))?;
    for toolchain in toolchains {
        if !arches.contains(&toolchain.arch) {
            eprintln!("a binary for {host} is built, too: it prints the manual pages");
        }
        binaries.insert(
            toolchain.arch,
            toolchain.build(&root, options.profile.as_deref().unwrap_or(PROFILE), Guidance::Use)?,
        );
    }
    let release = Release {
        etcd: etcd_version(&binaries[&host])?,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        time: commit_time(&root)?,
        root,
    };
    let manuals = Manuals::printed_by(&binaries[&host])?;
    let mut all = Vec::new();
    for arch in arches {
        let binary = fs::read(&binaries[&arch]).with_context(|| binaries[&arch].display().to_string())?;
        all.push(Files { arch, binary, manuals: manuals.clone() });
    }
    for path in &make(&release, &all, &out)? {
        println!("{:>12} {}", fs::metadata(path)?.len(), path.display());
    }
    Ok(true)
}

/// The machine's own architecture, and the others whose tools are installed.
fn buildable(host: Arch) -> BTreeSet<Arch> {
    let has_tools = |arch| Toolchain::find(arch).inspect_err(|why| eprintln!("skipped: {why}")).is_ok();
    Arch::ALL.into_iter().filter(|arch| *arch == host || has_tools(*arch)).collect()
}

/// Builds the binary of a release for this machine.
pub(crate) fn build(root: &Path) -> Result<PathBuf> {
    build_with(root, Guidance::Use)
}

pub(crate) fn build_with(root: &Path, guidance: Guidance) -> Result<PathBuf> {
    Toolchain::find(Arch::of_host()?)?.build(root, PROFILE, guidance)
}

fn make(release: &Release, all: &[Files], out: &Path) -> Result<Vec<PathBuf>> {
    let Release { version, .. } = release;
    let (mut written, mut images) = (Vec::new(), Vec::new());
    for files in all {
        let (arch, image) = (files.arch, Image::new(release, files)?);
        written.extend([
            (format!("mainstay-{version}-linux-{arch}.tar.gz"), archive::tarball(release, files)?),
            (format!("mainstay_{version}_{arch}.deb"), deb::mainstay(release, files)?),
            (format!("mainstay-{version}-linux-{arch}.image.tar"), image.archive(release)?),
        ]);
        images.push(image);
    }
    if images.len() > 1 {
        written.push((format!("mainstay-{version}-linux.oci.tar"), image::multi_arch(release, &images)?));
    }
    let arches: Vec<Arch> = all.iter().map(|files| files.arch).collect();
    written.extend([
        (format!("mainstay-etcd_{version}_all.deb"), deb::etcd(release)?),
        (format!("mainstay-chart-{version}.tgz"), chart::package(release)?),
        (format!("mainstay-{version}.cdx.json"), parts::list(release, &arches)?),
    ]);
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
