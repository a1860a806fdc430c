//! `/version`: the release of Kubernetes that this server corresponds to.

use serde_json::{Value, json};

/// The release of Kubernetes whose behaviour and kinds this server implements.
pub const KUBERNETES_VERSION: &str = include_str!("../data/release.txt").trim_ascii_end();

/// The major and the minor number of that release.
pub(crate) fn numbers() -> (&'static str, &'static str) {
    let mut numbers = KUBERNETES_VERSION.trim_start_matches('v').split('.');
    (numbers.next().unwrap_or_default(), numbers.next().unwrap_or_default())
}

pub fn version() -> Value {
    let (major, minor) = numbers();
    let previous = minor.parse::<u32>().unwrap_or_default().saturating_sub(1);
    json!({
        "major": major, "minor": minor, "emulationMajor": major, "emulationMinor": minor,
        "minCompatibilityMajor": major, "minCompatibilityMinor": previous.to_string(),
        "gitVersion": format!("{KUBERNETES_VERSION}+mainstay"),
        "gitCommit": option_env!("GIT_SHA").unwrap_or_default(), "gitTreeState": "clean",
        "buildDate": "", "goVersion": "", "compiler": "rustc",
        "platform": format!("{}/{}", std::env::consts::OS, std::env::consts::ARCH),
    })
}
