//! The records of the benchmarks, and the pages that show them.

use std::{fs, path::Path};

use anyhow::{Context, Result};
use serde_json::Value;

use super::{headline, tables, wide};
use crate::report;

const FIGURES: &str = "docs/performance/figures.json";
const FAILOVER: &str = "docs/performance/failover.json";
const README: &str = "README.md";
const PERFORMANCE: &str = "docs/performance.md";
const BENCHMARKS: &str = "tests/bench/README.md";

fn read(root: &Path, record: &'static str) -> Result<Value> {
    serde_json::from_slice(&fs::read(root.join(record)).context(record)?).context(record)
}

/// The page, the name and the text of each generated block.
fn blocks(root: &Path) -> Result<Vec<(&'static str, &'static str, String)>> {
    let figures = read(root, FIGURES)?;
    let mut blocks = vec![
        (README, "figures", headline::readme(&figures, &read(root, FAILOVER)?)),
        (PERFORMANCE, "summary", headline::summary(&figures)),
    ];
    blocks.extend(tables::all(&figures).map(|(name, table)| {
        (if name == tables::COMPARISON { PERFORMANCE } else { BENCHMARKS }, name, table)
    }));
    blocks.extend(figures.get(wide::PART).map(|part| (PERFORMANCE, wide::PART, wide::tables(part))));
    Ok(blocks)
}

/// Replaces the figures of one part.
pub(super) fn store(root: &Path, part: &str, figures: Value) -> Result<()> {
    let mut all = read(root, FIGURES)?;
    all[part] = figures;
    fs::write(root.join(FIGURES), format!("{all:#}\n"))?;
    write(root)
}

/// Writes the pages from the records.
pub(super) fn write(root: &Path) -> Result<()> {
    blocks(root)?.iter().try_for_each(|(page, name, text)| {
        report::replace(&root.join(page), &tables::begin(name), tables::END, text)
    })
}

/// Copies all that a run changes.
pub(super) fn copy(root: &Path, to: &Path) -> Result<()> {
    for directory in ["docs/performance", "tests/bench"] {
        fs::create_dir_all(to.join(directory))?;
    }
    for file in [FIGURES, FAILOVER, README, PERFORMANCE, BENCHMARKS] {
        fs::copy(root.join(file), to.join(file)).context(file)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outdated(root: &Path) -> Vec<&'static str> {
        let is_shown = |page, name, text: &str| {
            assert!(!text.contains("NaN") && !text.contains("unknown"), "the record is incomplete: {text}");
            let block = format!("{}\n{text}\n{}", tables::begin(name), tables::END);
            fs::read_to_string(root.join(page)).unwrap().contains(&block)
        };
        blocks(root)
            .unwrap()
            .into_iter()
            .filter_map(|(page, name, text)| (!is_shown(page, name, &text)).then_some(name))
            .collect()
    }

    #[test]
    fn the_pages_are_short_and_show_the_records() {
        let root = crate::root().unwrap();
        assert_eq!(outdated(&root), [""; 0], "`cargo xtask bench pages` writes them");
        // The tables of faults have a row for each figure, and do not count.
        let page = fs::read_to_string(root.join(PERFORMANCE)).unwrap();
        assert!(page.split("<!-- failover:").next().unwrap().lines().count() <= 100);
    }

    #[test]
    fn a_changed_record_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        copy(&crate::root().unwrap(), dir.path()).unwrap();
        let mut record = read(dir.path(), FAILOVER).unwrap();
        record["kills"]["mainstay"]["figures"]["longest wait of a reader there, ms"] = 99_000.into();
        fs::write(dir.path().join(FAILOVER), record.to_string()).unwrap();
        assert_eq!(outdated(dir.path()), ["figures"]);
        write(dir.path()).unwrap();
        assert_eq!(outdated(dir.path()), [""; 0]);
    }
}
