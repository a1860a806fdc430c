//! Updates tables in documents, and summarises libFuzzer's output as table rows.

use std::{fs, path::Path};

use anyhow::{Context, Result};

const BEGIN: &str = "<!-- fuzz: written by cargo xtask fuzz --write -->";
const END: &str = "<!-- end of fuzz -->";

/// The results of one fuzzing target.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Figures {
    pub(crate) executions: u64,
    /// Number of code edges reached.
    edges: u64,
    /// Number of inputs in the corpus.
    corpus: u64,
    /// The fault that was found, in one line.
    pub(crate) finding: Option<String>,
}

impl Figures {
    /// Parses the log of a run.
    pub(crate) fn of(log: &str, success: bool) -> Figures {
        let mut figures = Figures::default();
        for line in log.lines() {
            if let Some(count) = line.strip_prefix("stat::number_of_executed_units:") {
                figures.executions = count.trim().parse().unwrap_or(0);
            }
            if let Some(edges) = after(line, "cov: ") {
                figures.edges = edges;
                figures.corpus = after(line, "corp: ").unwrap_or(figures.corpus);
            }
        }
        if !success {
            let panic = log.lines().skip_while(|line| !line.contains("panicked at")).nth(1);
            let summary = log.lines().find(|line| line.starts_with("SUMMARY"));
            figures.finding = Some(panic.or(summary).unwrap_or("it ended").to_owned());
        }
        figures
    }
}

/// Returns the number after `word`.
fn after(line: &str, word: &str) -> Option<u64> {
    let rest = &line[line.find(word)? + word.len()..];
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

pub(crate) fn row(name: &str, what: &str, figures: &Figures) -> String {
    let finding = figures.finding.as_deref().unwrap_or("none");
    let Figures { executions, edges, corpus, .. } = figures;
    format!("| `{name}` | {what} | {executions} | {edges} | {corpus} | {finding} |")
}

/// Replaces the table in the page. Unless `whole`, the rows of other targets are kept.
pub(crate) fn write(page: &Path, seconds: u32, rows: &[String], whole: bool) -> Result<()> {
    let rows = if whole { rows.to_vec() } else { merged(&split_page(page, BEGIN, END)?.1, rows) };
    let table = format!(
        "{seconds} seconds for each target.\n\n| target | decodes | executions | edges | corpus | findings open |\n|---|---|---|---|---|---|\n{}",
        rows.join("\n")
    );
    replace(page, BEGIN, END, &table)
}

/// Splits a page into the parts before, inside and after the marks of a table.
fn split_page(page: &Path, begin: &str, end: &str) -> Result<(String, String, String)> {
    let text = fs::read_to_string(page).with_context(|| page.display().to_string())?;
    let (before, rest) = text.split_once(begin).context("the page has no place for the table")?;
    let (old, after) = rest.split_once(end).context("the place for the table has no end")?;
    Ok((before.into(), old.into(), after.into()))
}

/// Replaces the text between two marks of a page.
pub(crate) fn replace(page: &Path, begin: &str, end: &str, with: &str) -> Result<()> {
    let (before, _, after) = split_page(page, begin, end)?;
    fs::write(page, format!("{before}{begin}\n{with}\n{end}{after}"))?;
    Ok(())
}

/// Merges new rows into a table. They replace the rows of the same targets, and new targets are appended.
fn merged(old: &str, new: &[String]) -> Vec<String> {
    let target = |row: &str| row.split('`').nth(1).map(str::to_owned);
    let mut rows: Vec<String> =
        old.lines().filter(|line| line.starts_with("| `")).map(str::to_owned).collect();
    for row in new {
        match rows.iter_mut().find(|known| target(known) == target(row)) {
            Some(known) => known.clone_from(row),
            None => rows.push(row.clone()),
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_other_targets_stay() {
        let old = "60 seconds\n| target | what |\n|---|---|\n| `a` | 1 |\n| `b` | 1 |\n";
        let new = ["| `b` | 2 |".to_owned(), "| `c` | 2 |".to_owned()];
        assert_eq!(merged(old, &new), ["| `a` | 1 |", "| `b` | 2 |", "| `c` | 2 |"]);
    }

    #[test]
    fn logs_are_read() {
        let log = "#2\tINITED cov: 12 ft: 13 corp: 1/1b exec/s: 0 rss: 30Mb\n\
                   #99\tDONE   cov: 345 ft: 400 corp: 17/3Kb lim: 4 exec/s: 9\n\
                   stat::number_of_executed_units: 12345\n";
        let figures = Figures { executions: 12345, edges: 345, corpus: 17, finding: None };
        assert_eq!(Figures::of(log, true), figures);
        let log = "thread 'main' panicked at a.rs:1:2:\nindex out of bounds\n==1== ERROR\nSUMMARY: libFuzzer: deadly signal\n";
        assert_eq!(Figures::of(log, false).finding.as_deref(), Some("index out of bounds"));
        assert_eq!(Figures::of("SUMMARY: timeout\n", false).finding.as_deref(), Some("SUMMARY: timeout"));
    }
}
