//! Checks the dependencies between crates, and that the core is deterministic, as described in
//! ARCHITECTURE.md.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

/// The folders from the lowest to the highest, with their crates. A crate may depend on earlier crates of its
/// own folder, and on all crates of lower folders.
const FLOORS: [(&str, &[&str]); 12] = [
    (
        "crates/base",
        &[
            "types",
            "usertext",
            "golang",
            "units",
            "keyspace",
            "os",
            "vfs",
            "telemetry",
            "crypto",
            "tls",
            "signing",
            "proto",
            "cmdline",
            "advice",
        ],
    ),
    ("crates/net", &["dial", "http2", "serve", "routes"]),
    ("crates/storage", &["cipher", "wal", "bolt"]),
    ("crates/core", &["mvcc", "lease", "auth", "cluster", "consensus", "watch", "state", "quota"]),
    (
        "crates/clients",
        &[
            "mainstay-client",
            "mainstay-cache",
            "mainstay-controller",
            "mainstay-registry",
            "client",
            "load-client",
        ],
    ),
    (
        "crates/operations",
        &["discovery", "keysource", "snapshots", "batch", "backup", "incidents", "doctor", "survey"],
    ),
    ("crates/server", &["config", "node", "peer", "webpage", "rpc", "ui", "traces"]),
    (
        "crates/kubernetes",
        &[
            "kube-json",
            "kube-model",
            "kube-encryption",
            "kube-undo",
            "kube-cel",
            "kube-validation",
            "kube-storage",
            "kube-access",
            "apiserver",
        ],
    ),
    ("crates/programs", &["snapshot-commands", "etcdutl", "etcdctl", "cli", "proxy"]),
    ("crates", &["mainstay-server", "mainstay"]),
    ("tests", &["starter", "sim", "e2e", "compat"]),
    ("", &["xtask"]),
];

/// Dependencies that the folders would allow, but that are not wanted.
const FORBIDDEN: [(&str, &str); 15] = [
    ("lease", "mvcc"), // `lease` hands keys to `state`, `state` deletes them in `mvcc`
    ("mvcc", "lease"),
    ("consensus", "wal"), // the caller syncs
    ("watch", "bolt"),    // history comes through `mvcc`
    ("rpc", "mvcc"),
    ("rpc", "peer"), // the binary mounts one on the other
    ("snapshots", "cmdline"),
    ("etcdctl", "etcdutl"),
    ("cli", "ui"),              // it would bring a whole member along
    ("mainstay-server", "cli"), // the web page has its findings from `doctor`
    // The commands only decode objects, with `kube-model`. A change of a rule must not rebuild them.
    ("cli", "kube-cel"),
    ("cli", "kube-validation"),
    ("cli", "kube-storage"),
    ("cli", "kube-access"),
    ("cli", "apiserver"),
];

/// Crates that must be deterministic: the same inputs produce the same outputs.
const DETERMINISTIC: [&str; 17] = [
    "incidents",
    "types",
    "golang",
    "units",
    "keyspace",
    "http2",
    "proto",
    "wal",
    "bolt",
    "mvcc",
    "lease",
    "auth",
    "cluster",
    "consensus",
    "watch",
    "state",
    "quota",
];

/// Modules of other crates that must be deterministic.
const DETERMINISTIC_PARTS: [(&str, &str); 10] = [
    ("os", "prefetch.rs"),
    ("node", "core.rs"),
    ("backup", "decide.rs"),
    ("backup", "undo/deletions.rs"),
    ("kube-undo", "plan.rs"),
    ("mainstay-client", "decide.rs"),
    ("mainstay-cache", "history.rs"),
    ("mainstay-controller", "own.rs"),
    ("mainstay-controller", "queue.rs"),
    ("mainstay-controller", "store.rs"),
];

/// With this, clippy refuses the clocks, threads, files, sockets and randomness that `clippy.toml` lists.
const DENIAL: &str = "#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("the workspace exists")
}

/// The workspace's crates that `name` depends on, without dev-dependencies.
fn dependencies(manifest: &str, ours: &BTreeSet<&str>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut in_dependencies = false;
    for line in manifest.lines() {
        if line.starts_with('[') {
            in_dependencies = line == "[dependencies]";
        } else if in_dependencies {
            let name = line.split(['.', ' ', '=']).next().unwrap_or_default();
            if ours.contains(name) {
                found.insert(name.to_string());
            }
        }
    }
    found
}

/// The folder that contains a crate.
fn folder(name: &str) -> PathBuf {
    let (floor, _) = FLOORS.iter().find(|(_, crates)| crates.contains(&name)).expect("the crate has a floor");
    root().join(floor).join(folder_name(name))
}

/// The crates in `crates/kubernetes` have a prefix that their folders lack.
fn folder_name(name: &str) -> &str {
    name.strip_prefix("kube-").unwrap_or(name)
}

#[test]
fn dependencies_point_down_only() {
    let order: Vec<&str> = FLOORS.iter().flat_map(|(_, crates)| *crates).copied().collect();
    let ours: BTreeSet<&str> = order.iter().copied().collect();
    for (floor, crates) in FLOORS.iter().filter(|(floor, _)| floor.starts_with("crates/")) {
        let on_disk: BTreeSet<String> = fs::read_dir(root().join(floor))
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| name != "README.md")
            .collect();
        let listed: BTreeSet<String> = crates.iter().map(|name| folder_name(name).to_owned()).collect();
        assert_eq!(on_disk, listed, "FLOORS and the folder {floor} contain different crates");
    }

    let position: BTreeMap<&str, usize> = order.iter().enumerate().map(|(i, n)| (*n, i)).collect();
    let mut edges = 0;
    for name in &order {
        let manifest = fs::read_to_string(folder(name).join("Cargo.toml")).unwrap();
        for dependency in dependencies(&manifest, &ours) {
            edges += 1;
            assert!(
                position[dependency.as_str()] < position[name],
                "{name} depends on {dependency}, which stands above it"
            );
            assert!(
                !FORBIDDEN.contains(&(name, dependency.as_str())),
                "{name} depends on {dependency}: see FORBIDDEN"
            );
        }
    }
    assert!(edges > 30, "only {edges} edges found: parsing the manifests has failed");
}

fn rust_files(dir: &Path, into: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).expect("the directory is readable") {
        let path = entry.expect("the directory is readable").path();
        if path.is_dir() {
            rust_files(&path, into);
        } else if path.extension().is_some_and(|e| e == "rs") {
            into.push(path);
        }
    }
}

/// The code without comments, and without the module of tests at its end.
fn code(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let is_inline_module = |at: &usize| {
        let item =
            text[*at..].lines().find(|line| !line.is_empty() && !line.starts_with('#')).unwrap_or_default();
        item.contains("mod ") && item.ends_with('{')
    };
    let end = text.match_indices("\n#[cfg(test)]").map(|(at, _)| at).find(is_inline_module);
    let lines = text[..end.unwrap_or(text.len())].lines().enumerate();
    lines.map(|(n, line)| (n + 1, line.split("//").next().unwrap_or_default()))
}

#[test]
fn code_after_a_declaration_for_tests_is_read() {
    let text = "a\n#[cfg(test)]\nmod tests;\nb // c\n#[cfg(test)]\nmod more {\nd\n}";
    assert_eq!(code(text).last(), Some((4, "b ")));
}

/// Whether a file contains only tests.
fn is_test(file: &Path) -> bool {
    file.file_name().is_some_and(|n| n == "tests.rs") || file.iter().any(|part| part == "tests")
}

/// The top modules that a file names in paths such as `crate::a::b` and `crate::{a, c::{d}}`.
fn modules_used(text: &str, starts: &[&str]) -> BTreeSet<String> {
    let mut used = BTreeSet::new();
    for rest in starts.iter().flat_map(|start| text.split(start).skip(1)) {
        let mut depth = 0;
        let mut begins = true;
        for word in rest.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_') {
            let name = word.trim_end_matches(|c: char| !c.is_alphanumeric() && c != '_');
            if begins && !name.is_empty() {
                used.insert(name.to_owned());
                begins = false;
            }
            depth += i32::from(word.ends_with('{')) - i32::from(word.ends_with('}'));
            begins |= depth == 1 && word.ends_with(',');
            if depth <= 0 || !rest.starts_with('{') {
                break;
            }
        }
    }
    used
}

/// The module of each name that the root of a crate exports.
fn exported(src: &Path) -> BTreeMap<String, String> {
    let root = fs::read_to_string(src.join("lib.rs")).expect("the sources are readable");
    let lists = root
        .split("\npub use ")
        .skip(1)
        .map(|rest| rest.trim_start_matches("self::"))
        .filter_map(|rest| rest.split(';').next()?.split_once("::"));
    let mut homes = BTreeMap::new();
    for (module, list) in lists {
        let names = list.split(|c: char| !c.is_alphanumeric() && c != '_');
        homes.extend(
            names
                .filter(|name| !name.is_empty() && !src.join(format!("{name}.rs")).exists())
                .map(|name| (name.into(), module.into())),
        );
    }
    homes
}

/// The top modules of a crate that are part of a cycle, or depend on one.
fn modules_in_cycles(src: &Path) -> Vec<String> {
    let mut files = Vec::new();
    rust_files(src, &mut files);
    let homes = exported(src);
    let mut uses: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for file in files.iter().filter(|file| !is_test(file) && !file.ends_with("testing.rs")) {
        let inner = file.strip_prefix(src).expect("the sources are readable");
        let module = inner
            .iter()
            .next()
            .expect("the sources are readable")
            .to_string_lossy()
            .trim_end_matches(".rs")
            .to_owned();
        let starts: &[&str] = if inner.iter().count() == 1 { &["crate::", "super::"] } else { &["crate::"] };
        let text = fs::read_to_string(file).expect("the sources are readable");
        let text = code(&text).map(|(_, line)| line).collect::<Vec<_>>().join(" ");
        let home = |name: String| homes.get(&name).cloned().unwrap_or(name);
        let others = modules_used(&text, starts).into_iter().map(home).filter(|other| *other != module);
        uses.entry(module.clone()).or_default().extend(others);
    }
    // Remove modules that depend on no remaining module, until none is left or none can be removed.
    while let Some(free) = uses.iter().find(|(_, used)| used.iter().all(|other| !uses.contains_key(other))) {
        uses.remove(&free.0.clone());
    }
    uses.into_keys().collect()
}

#[test]
fn modules_form_no_cycle() {
    let used = modules_used("use crate::{a::{b, c}, d}; crate::e::f(g, h)", &["crate::"]);
    assert_eq!(Vec::from_iter(used), ["a", "d", "e"]);
    let products = FLOORS.iter().filter(|(floor, _)| floor.starts_with("crates"));
    for name in products.flat_map(|(_, crates)| *crates) {
        assert_eq!(modules_in_cycles(&folder(name).join("src")), [""; 0], "in {name}");
    }
}

#[test]
fn a_cycle_of_modules_is_found() {
    let src = tempfile::tempdir().unwrap();
    let write = |name, text| fs::write(src.path().join(name), text).unwrap();
    write(
        "lib.rs",
        "mod a;
mod b;
mod c;
pub use a::{A, f};
",
    );
    write("a.rs", "use crate::{b::B, c};");
    write("c.rs", "");
    for (b, expected) in
        [("", &[][..]), ("use crate::A;", &["a", "b"]), ("fn g() { crate::f() }", &["a", "b"])]
    {
        write("b.rs", b);
        assert_eq!(modules_in_cycles(src.path()), expected, "{b}");
    }
}

/// Messages that can contain a transaction. Only `proto::decode` limits their nesting.
const UNBOUNDED: [&str; 3] = ["TxnRequest::", "RequestOp::", "InternalRaftRequest::"];
/// Functions of `prost` that decode a message.
const READING: [&str; 4] = ["decode(", "decode_length_delimited(", "merge(", "merge_length_delimited("];

#[test]
fn transactions_are_decoded_in_one_place() {
    let mut read = 0;
    let mut files = Vec::new();
    rust_files(&root().join("crates"), &mut files);
    for file in files.iter().filter(|file| !is_test(file)) {
        let text = fs::read_to_string(file).unwrap();
        for (number, line) in code(&text) {
            read += 1;
            for message in UNBOUNDED {
                let reads =
                    line.split(message).skip(1).any(|rest| READING.iter().any(|r| rest.starts_with(r)));
                assert!(
                    !reads,
                    "{}:{number}: {message}decode is not bounded: use proto::decode",
                    file.display()
                );
            }
        }
    }
    assert!(read > 10_000, "only {read} lines read: the scan has failed");
}

#[test]
fn deterministic_code_denies_what_is_not() {
    let whole = DETERMINISTIC.iter().map(|name| folder(name).join("src/lib.rs"));
    let parts = DETERMINISTIC_PARTS.iter().map(|(name, part)| folder(name).join("src").join(part));
    for file in whole.chain(parts) {
        assert!(fs::read_to_string(&file).unwrap().contains(DENIAL), "{} lacks {DENIAL}", file.display());
    }
}
