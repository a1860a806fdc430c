//! `cargo xtask kube-tables`: derives the tables of Kubernetes' built-in API from the release that
//! `tests/interop/kube-apiserver/go.mod` names. It reads the release's published types, discovery documents,
//! OpenAPI documents and default roles, and compiles nothing.

mod discovery;
mod go;
mod older;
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

pub(crate) const DATA: &str = "crates/kubernetes/model/data";
const OPENAPI: &str = "api/openapi-spec/swagger.json";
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
    let (version, modules) = download(&root, &MODULES)?;
    let mut releases = Vec::new();
    for older in read(&root.join(DATA).join("older-releases.txt"))?.lines() {
        let (_, source) = download(&root, &[&format!("{KUBERNETES}@{older}")])?;
        releases.push(older::Release::new(older, go::Source::new(source).directory(KUBERNETES)?)?);
    }
    let mut current = true;
    for (name, text) in tables(&version, modules, releases)? {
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

/// Writes the descriptions of types and fields that released binaries contain, and returns the path of that table.
pub(crate) fn write_descriptions(root: &Path) -> Result<PathBuf> {
    let (_, modules) = download(root, &MODULES)?;
    let document = read_json(&go::Source::new(modules).directory(KUBERNETES)?.join(OPENAPI))?;
    let served = read(&root.join(DATA).join("fields.tsv"))?;
    let mut table = row(&["type", "field", "description"]);
    for (definition, schema) in document["definitions"].as_object().into_iter().flatten() {
        let name = type_name(definition);
        if !served.contains(&format!("\n{name}\t")) {
            continue;
        }
        let fields = schema["properties"].as_object().into_iter().flatten();
        let parts = [("", schema)].into_iter().chain(fields.map(|(field, schema)| (field.as_str(), schema)));
        for (field, schema) in parts.filter(|(_, schema)| schema["description"].is_string()) {
            table += &row(&[name, field, &schema["description"].to_string()]);
        }
    }
    let file = crate::target(root).join("kube-descriptions.tsv");
    // Writing it again would have Cargo compile everything above the model.
    if fs::read_to_string(&file).ok().as_ref() != Some(&table) {
        fs::write(&file, table).with_context(|| format!("writing {}", file.display()))?;
    }
    Ok(file)
}

/// The tables name a type by the last three parts of its name in OpenAPI.
fn type_name(definition: &str) -> &str {
    definition.rmatch_indices('.').nth(2).map_or(definition, |(index, _)| &definition[index + 1..])
}

fn tables(
    version: &str,
    modules: Vec<(String, PathBuf)>,
    mut releases: Vec<older::Release>,
) -> Result<Vec<(&'static str, String)>> {
    let mut source = go::Source::new(modules);
    let kubernetes = source.directory(KUBERNETES)?;
    let groups = discovery::groups(&kubernetes)?;
    let types = types::Types::read(&mut source, &groups)?;
    let [schemas, unions, returned] = schemas::tables(&kubernetes, &groups, &types)?;
    let stored = types.stored(&mut source, &read(&crate::root()?.join(DATA).join("stored-versions.tsv"))?)?;
    let roles = roles::lines(&kubernetes)?;
    let older_roles = older::roles_table(&releases, &roles)?;
    releases.push(older::Release::new(version, kubernetes.clone())?);
    Ok(vec![
        ("release.txt", format!("{version}\n")),
        ("groups.tsv", discovery::groups_table(&groups)),
        ("resources.tsv", discovery::resources_table(&kubernetes, &groups)?),
        ("kinds.tsv", types.kinds_table()),
        ("fields.tsv", types.fields_table()),
        ("stored-kinds.tsv", stored.kinds_table()),
        ("stored-fields.tsv", stored.fields_table()),
        ("atomic-types.txt", types.atomic_list()),
        ("schemas.tsv", schemas),
        ("unions.tsv", unions),
        ("returned-types.txt", returned),
        ("default-rbac.jsonl", roles),
        ("older-rbac.tsv", older_roles),
        ("gates.tsv", older::gates_table(&releases)?),
        ("gated-fields.tsv", types.gated_table()),
        ("arrivals.tsv", older::arrivals_table(&releases, &groups, &types)?),
    ])
}

/// Returns the version of Kubernetes, and the directory of each module.
fn download(root: &Path, wanted: &[&str]) -> Result<(String, Vec<(String, PathBuf)>)> {
    let output = Command::new("go")
        .args(["mod", "download", "-json"])
        .args(wanted)
        // Inside a module, Go would note a version that is named here in its `go.sum`.
        .current_dir(if wanted == MODULES {
            root.join("tests/interop/kube-apiserver")
        } else {
            root.to_owned()
        })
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
