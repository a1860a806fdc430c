//! The program under test.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
    sync::OnceLock,
};

/// The path of the `mainstay` binary.
///
/// `MAINSTAY_BIN` can name another binary. Otherwise the binary is in Cargo's target directory, above the running
/// test's directory. Cargo builds binaries only for tests of their own package, so this function builds it, once
/// per test process. The build is quick if nothing has changed, and ensures that no test runs an outdated binary.
///
/// # Panics
/// Panics if the build fails.
pub fn mainstay() -> &'static Path {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| match env::var_os("MAINSTAY_BIN") {
        Some(path) => crate::root().join(path),
        None => build(),
    })
}

/// Whether `MAINSTAY_BIN` names etcd itself, which is used to verify the tests.
pub fn is_etcd() -> bool {
    mainstay().file_name().is_some_and(|name| name.to_string_lossy().starts_with("etcd"))
}

fn build() -> PathBuf {
    // target/PROFILE/deps/main-HASH
    let test = env::current_exe().expect("a test has a path");
    let profile_dir = test.ancestors().nth(2).expect("target/PROFILE/deps/TEST");
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["build", "--quiet", "--package", "mainstay", "--bin", "mainstay"]).current_dir(crate::root());
    // These variables describe the test's package. Build scripts watch them, so passing them on would cause rebuilds.
    for (name, _) in env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            cargo.env_remove(name);
        }
    }
    if profile_dir.ends_with("release") {
        cargo.arg("--release");
    }
    let status = cargo.status().expect("cargo runs");
    assert!(status.success(), "the binary cannot be built: {status}");
    profile_dir.join("mainstay")
}
