//! `/version`: the release of Kubernetes that this server corresponds to.

use serde_json::{Value, json};

/// The release of Kubernetes whose behaviour and kinds this server implements.
pub const KUBERNETES_VERSION: &str = "v1.37.2";

pub fn version() -> Value {
    let (major, minor) = ("1", "37");
    json!({
        "major": major, "minor": minor, "emulationMajor": major, "emulationMinor": minor,
        "minCompatibilityMajor": major, "minCompatibilityMinor": "36",
        "gitVersion": format!("{KUBERNETES_VERSION}+mainstay"),
        "gitCommit": option_env!("GIT_SHA").unwrap_or_default(), "gitTreeState": "clean",
        "buildDate": "", "goVersion": "", "compiler": "rustc",
        "platform": format!("{}/{}", std::env::consts::OS, std::env::consts::ARCH),
    })
}
