//! `kubernetes_build_info`, by which alerts notice components of different releases.

use kube_model::{object::text, release::Release};
use telemetry::Declared;

pub(super) fn write(page: &mut String) {
    const LABELS: &[&str] = &[
        "build_date",
        "compiler",
        "git_commit",
        "git_tree_state",
        "git_version",
        "go_version",
        "major",
        "minor",
        "platform",
    ];
    let fields = [
        "buildDate",
        "compiler",
        "gitCommit",
        "gitTreeState",
        "gitVersion",
        "goVersion",
        "major",
        "minor",
        "platform",
    ];
    let version = Release::current().page();
    let metric = Declared::gauge("kubernetes_build_info", LABELS, "The fields of /version.");
    metric.with(&fields.map(|field| text(&version, field))).add(1);
    metric.write(page);
}
