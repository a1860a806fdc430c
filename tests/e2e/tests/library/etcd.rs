//! Runs the same tests with etcd.

use std::{
    env,
    path::PathBuf,
    process::Command,
    sync::{Mutex, PoisonError},
};

/// Tests with clusters are slow, so they run with one version only.
const NO_CLUSTERS: [&str; 2] = ["--skip", "a_leader"];

/// The path of one of etcd's programs; `None` if it is missing outside of CI.
pub(super) fn upstream(name: &str) -> Option<PathBuf> {
    let path = env::var_os("MAINSTAY_ETCD").map(|folder| PathBuf::from(folder).join(name));
    path.filter(|path| path.exists()).or_else(|| {
        assert!(env::var_os("CI").is_none(), "{name} is missing in MAINSTAY_ETCD");
        println!("skipped: {name} is missing in MAINSTAY_ETCD");
        None
    })
}

/// Runs all tests of the libraries again, with another server.
fn again_with(name: &str, skip: &[&str]) {
    if env::var_os("MAINSTAY_BIN").is_some_and(|path| path.to_string_lossy().contains("/etcd-")) {
        return;
    }
    let Some(binary) = upstream(name) else { return };
    // Three runs at once start so many servers that tests exceed their time limit.
    static RUNNING: Mutex<()> = Mutex::new(());
    let _running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    let ran = Command::new(env::current_exe().unwrap())
        // More threads than CPUs, because the tests mostly wait for servers.
        .args(["library::", "--skip", "etcd::", "--test-threads", "8"])
        .args(if crate::library::has_clusters() { &[] } else { skip })
        .env("MAINSTAY_BIN", binary)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&ran.stdout);
    assert!(ran.status.success(), "with {name}:\n{text}\n{}", String::from_utf8_lossy(&ran.stderr));
    assert!(text.contains("test library::calls::") && !text.contains(" 0 passed"), "{text}");
}

#[test]
fn with_3_7() {
    again_with("etcd-3.7", &[]);
}

#[test]
#[ignore = "repeats all tests of the libraries: .ci/long rust"]
fn with_3_6() {
    again_with("etcd-3.6", &NO_CLUSTERS);
}

#[test]
#[ignore = "repeats all tests of the libraries: .ci/long rust"]
fn with_3_5() {
    again_with("etcd-3.5", &NO_CLUSTERS);
}
