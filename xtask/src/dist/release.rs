//! `cargo xtask release`: builds the files of a release twice, and signs and pushes them if both builds are equal.
//!
//! Nothing is sent anywhere but to the registry that is given.

mod build;
mod registry;
mod signer;

use std::{fs, path::PathBuf};

use anyhow::{Context, Result, ensure};

use super::{SUMS, VERSION};
use build::Build;
use registry::Registry;
use signer::Signer;

/// The options from the command line.
#[derive(Default)]
pub(crate) struct Options {
    /// Folders that `cargo xtask dist` has filled. Each takes the place of a build.
    built: Vec<PathBuf>,
    /// Options for `cargo xtask dist`.
    dist: Vec<String>,
    key: Option<String>,
    registry: Option<String>,
    out: Option<PathBuf>,
}

impl Options {
    /// Parses the options. Returns `None` if they are invalid.
    pub(crate) fn parse(words: &[String]) -> Option<Options> {
        let mut options = Options::default();
        for pair in words.chunks(2) {
            let [name, value] = pair else { return None };
            match name.as_str() {
                // An unset variable must not lead to a release without signatures.
                _ if value.is_empty() => return None,
                "--built" if options.built.len() < 2 => options.built.push(value.into()),
                "--arch" | "--profile" | "--url" => options.dist.extend_from_slice(pair),
                "--key" => options.key = Some(value.clone()),
                "--registry" => options.registry = Some(value.clone()),
                "--out" => options.out = Some(value.into()),
                _ => return None,
            }
        }
        super::Options::parse(&options.dist).map(|_| options)
    }
}

pub(crate) fn run(options: Options) -> Result<bool> {
    // All that can be checked is checked before the builds, which take long.
    let root = crate::root()?;
    ensure!(
        options.registry.is_none() || options.key.is_some(),
        "--registry needs --key: nothing is pushed without a signature"
    );
    ensure!(
        options.built.len() < 2 || options.dist.is_empty(),
        "--arch, --profile and --url have no effect if both builds are given: give them to cargo xtask dist"
    );
    let out = options.out.unwrap_or_else(|| crate::target(&root).join(format!("mainstay-{VERSION}")));
    fs::create_dir_all(&out).with_context(|| format!("creating {}", out.display()))?;
    ensure!(
        fs::read_dir(&out)?.next().is_none(),
        "{} is not empty: remove it, or name another folder with --out",
        out.display()
    );
    let registry = options.registry.as_deref().map(Registry::new).transpose()?;
    let signer = options.key.map(Signer::new).transpose()?;
    let mut given = options.built.iter().map(|folder| Build::read(folder));

    let first = given.next().unwrap_or_else(|| Build::in_checkout(&root, &options.dist))?;
    let second = given.next().unwrap_or_else(|| Build::in_clone(&root, &options.dist))?;
    first.compare(&second)?;
    println!("{} and {} are equal", first.folder.display(), second.folder.display());
    first.copy_to(&out)?;
    let Some(signer) = signer else {
        println!("the files are in {}, and are not signed: --key is not given", out.display());
        return Ok(true);
    };
    signer.sign_file(&out.join(SUMS))?;
    if let Some(registry) = registry {
        registry.publish(&out, &signer).with_context(|| {
            let [out, first, second] = [&out, &first.folder, &second.folder].map(|folder| folder.display());
            format!("the push is not complete; to repeat it, remove {out} and give --built {first} --built {second}")
        })?;
    }
    println!("the signed files are in {}", out.display());
    Ok(true)
}
