//! `cargo xtask kube-tables`: derives the tables of Kubernetes' built-in API from the release that
//! `tests/interop/kube-apiserver/go.mod` names. It reads the release's published types, discovery documents,
//! OpenAPI documents and default roles, and compiles nothing.

mod discovery;
mod go;
mod roles;
mod schemas;
mod types;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

const DATA: &str = "crates/kubernetes/model/data";
const KUBERNETES: &str = "k8s.io/kubernetes";
const MODULES: [&str; 5] = [
    KUBERNETES,
    "k8s.io/api",
    "k8s.io/apimachinery",
    "k8s.io/apiextensions-apiserver",
    "k8s.io/kube-aggregator",
];

/// Writes the tables. With `check` it only returns whether they are up to date.
pub(crate) fn run(check: bool) -> Result<bool> {
    let root = crate::root()?;
    let (version, modules) = download(&root)?;
    let mut current = true;
    for (name, text) in tables(&version, modules)? {
        let file = root.join(DATA).join(name);
        let old = fs::read_to_string(&file).unwrap_or_default();
        if old == text {
            continue;
        }
        if check {
            let same = old.lines().zip(text.lines()).take_while(|(old, new)| old == new).count();
            println!("{DATA}/{name} differs from line {}: run cargo xtask kube-tables", same + 1);
            current = false;
        } else {
            fs::write(&file, text).with_context(|| format!("writing {}", file.display()))?;
            println!("wrote {DATA}/{name}");
        }
    }
    Ok(current)
}

fn tables(version: &str, modules: Vec<(String, PathBuf)>) -> Result<Vec<(&'static str, String)>> {
    let mut source = go::Source::new(modules);
    let kubernetes = source.directory(KUBERNETES)?;
    let groups = discovery::groups(&kubernetes)?;
    let types = types::Types::read(&mut source, &groups)?;
    let [schemas, unions, returned] = schemas::tables(&kubernetes, &groups, &types)?;
    Ok(vec![
        ("release.txt", format!("{version}\n")),
        ("groups.tsv", discovery::groups_table(&groups)),
        ("resources.tsv", discovery::resources_table(&kubernetes, &groups)?),
        ("kinds.tsv", types.kinds_table()),
        ("fields.tsv", types.fields_table()),
        ("atomic-types.txt", types.atomic_list()),
        ("schemas.tsv", schemas),
        ("unions.tsv", unions),
        ("returned-types.txt", returned),
        ("default-rbac.jsonl", roles::lines(&kubernetes)?),
    ])
}

/// Returns the version of Kubernetes, and the directory of each module.
fn download(root: &Path) -> Result<(String, Vec<(String, PathBuf)>)> {
    let output = Command::new("go")
        .args(["mod", "download", "-json"])
        .args(MODULES)
        .current_dir(root.join("tests/interop/kube-apiserver"))
        .output()
        .context("running go, which downloads Kubernetes' modules")?;
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "go mod download failed:\n{said}");
    let mut version = String::new();
    let mut modules = Vec::new();
    for module in serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>() {
        let module = module?;
        if module["Path"] == KUBERNETES {
            text(&module["Version"]).clone_into(&mut version);
        }
        modules.push((text(&module["Path"]).to_owned(), PathBuf::from(text(&module["Dir"]))));
    }
    Ok((version, modules))
}

fn read(file: &Path) -> Result<String> {
    fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))
}

fn read_json(file: &Path) -> Result<Value> {
    serde_json::from_str(&read(file)?).with_context(|| format!("parsing {}", file.display()))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// One line of a table.
fn row(cells: &[&str]) -> String {
    cells.join("\t") + "\n"
}
