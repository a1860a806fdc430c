//! The part that `tests/interop/suite/cmd/wide` measures: the ratio of CPU time for about 200 kinds of work.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Result, ensure};
use serde_json::Value;

use super::{
    done, go_run,
    tables::{build, items, measured_with, number},
};
use crate::target;

pub(super) const PART: &str = "wide";
/// The columns of the spread, each with its highest ratio.
const BANDS: [(&str, f64); 4] =
    [("up to 0.25", 0.25), ("up to 0.5", 0.5), ("up to 1", 1.0), ("above 1", f64::INFINITY)];
/// The number of rows that the page names.
const WORST: usize = 10;

/// Runs all groups, and returns the file with their rows.
pub(super) fn measure(root: &Path, program: &Path) -> Result<PathBuf> {
    done(go_run(root, "./cmd/build").args(["etcdctl-3.7", "etcdutl-3.7"]))?;
    done(&mut Command::new(root.join("tests/interop/kubeadm/install")))?;
    let rows = target(root).join("bench/wide.jsonl");
    fs::create_dir_all(target(root).join("bench"))?;
    fs::write(&rows, "")?;
    // The figures of a run that missed the goal are stored too.
    go_run(root, "./cmd/wide").arg("-mainstay").arg(program).arg("-out").arg(&rows).status()?;
    Ok(rows)
}

/// Returns the ratios of a file of rows as JSON, the worst first.
pub(super) fn figures(root: &Path, rows: &Path) -> Result<Vec<u8>> {
    let mut go = go_run(root, "./cmd/wide");
    let json = go.args(["-json", "-table"]).arg(rows).stderr(Stdio::inherit()).output()?.stdout;
    let has_rows = serde_json::from_slice(&json).is_ok_and(|part: Value| !items(&part["rows"]).is_empty());
    ensure!(has_rows, "{} has no row with both sides", rows.display());
    Ok(json)
}

/// The spread of the ratios, the worst rows, and the rows that do not count.
pub(super) fn tables(part: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    // The record has 0 for a size that was not measured.
    let ratio = |row: &Value, size: &str| Some(number(&row[size])).filter(|ratio| *ratio > 0.0);
    let ratios =
        |row| ["small", "large"].map(|size| ratio(row, size).map_or("–".into(), |r| format!("{r:.2}")));
    let (exempt, rows): (Vec<_>, Vec<_>) =
        items(&part["rows"]).iter().partition(|row| row["exempt"].is_string());
    let bands = BANDS.map(|(name, _)| name).join(" | ");
    let mut lines = vec![format!("| input | rows | {bands} | median |\n|---|---|---|---|---|---|---|")];
    for size in ["small", "large"] {
        let mut all: Vec<f64> = rows.iter().filter_map(|row| ratio(row, size)).collect();
        all.sort_by(f64::total_cmp);
        let Some(median) = all.get(all.len() / 2) else { continue };
        let band = |ratio: f64| BANDS.iter().find(|(_, most)| ratio <= *most);
        let counts =
            BANDS.map(|own| all.iter().filter(|ratio| band(**ratio) == Some(&own)).count().to_string());
        lines.push(format!("| {size} | {} | {} | {median:.2} |", all.len(), counts.join(" | ")));
    }
    lines.push(
        "\n| the worst rows | size | ratio, small input | ratio, large input |\n|---|---|---|---|".into(),
    );
    for row in rows.into_iter().take(WORST) {
        lines.push(format!(
            "| {} | {} | {} |",
            text(&row["work"]),
            text(&row["size"]),
            ratios(row).join(" | ")
        ));
    }
    lines.push(String::new());
    for row in exempt {
        let [work, reason] = ["work", "exempt"].map(|name| text(&row[name]));
        lines.push(format!("Not counted: {work} ({}), because {reason}.", ratios(row).join(" and ")));
    }
    // The rest of a failure is the output of a program.
    let failed = items(&part["failures"]).iter().filter_map(|failure| failure.as_str()?.split_once("): "));
    lines.extend(failed.map(|(row, _)| format!("Failed: {row}).")));
    lines.push(measured_with([build(part).to_owned()]));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_ratio_is_in_one_band_unless_it_is_exempt_or_missing() {
        let text = tables(&json!({"failures": ["d (ours: true): refused"], "rows": [
            {"work": "login", "small": 3, "large": 3, "exempt": "it is bcrypt"},
            {"work": "a", "size": "1k", "small": 0, "large": 1.001},
            {"work": "b", "small": 0.5, "large": 1},
            {"work": "c", "small": 0.25, "large": 0.501},
        ]}));
        for part in [
            "| small | 2 | 1 | 1 | 0 | 0 | 0.50 |\n| large | 3 | 0 | 0 | 2 | 1 | 1.00 |",
            "|---|\n| a | 1k | – | 1.00 |",
            "login (3.00 and 3.00), because it is bcrypt.\nFailed: d (ours: true).",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
