//! Generates code from the tables in `data/`: a typed view for each type, and for each group an enum of its writable
//! resources.

mod served;
mod views;

use std::{env, fs, io, path::Path};

const DESCRIPTIONS: &str = "MAINSTAY_KUBE_DESCRIPTIONS";

fn main() -> io::Result<()> {
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("Cargo has not set OUT_DIR"))?;
    let out = Path::new(&out);
    fs::write(out.join("api.rs"), views::generate(&rows(&read("data/fields.tsv")?)))?;
    // `cargo xtask dist` names a table of Kubernetes' own texts. They are not in this repository.
    println!("cargo::rerun-if-env-changed={DESCRIPTIONS}");
    let descriptions = env::var(DESCRIPTIONS).map_or(Ok(String::new()), |path| read(&path))?;
    fs::write(out.join("descriptions.tsv"), descriptions)?;
    fs::write(out.join("served.rs"), served::generate(&rows(&read("data/resources.tsv")?)))
}

fn read(path: &str) -> io::Result<String> {
    println!("cargo::rerun-if-changed={path}");
    fs::read_to_string(path)
}

/// The rows of a table, without the heading.
fn rows(table: &str) -> Vec<Vec<&str>> {
    table.lines().skip(1).map(|line| line.split('\t').collect()).collect()
}
