//! Compares the manual's references of commands and metrics with the binary. `UPDATE_DOCS=1` rewrites them.

mod commands;
pub(crate) mod metrics;

use std::{
    env, fs,
    path::{Path, PathBuf},
};

const MARK: &str =
    "<!-- The rest is written by UPDATE_DOCS=1 cargo test -p mainstay --test main reference -->\n";

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

/// A page with an introduction before [`MARK`], and generated text after it.
struct Page {
    name: &'static str,
    introduction: String,
    generated: String,
}

impl Page {
    fn read(name: &'static str) -> Page {
        let text = fs::read_to_string(in_repository(name)).unwrap();
        let (introduction, generated) =
            text.split_once(MARK).unwrap_or_else(|| panic!("{name} lacks {MARK}"));
        Page { name, introduction: introduction.to_owned(), generated: generated.to_owned() }
    }

    fn assert_current(&self, expected: &str) {
        if env::var_os("UPDATE_DOCS").is_some() {
            fs::write(in_repository(self.name), [&self.introduction, MARK, expected].concat()).unwrap();
            return;
        }
        let difference = self.generated.lines().zip(expected.lines()).find(|(old, new)| old != new);
        assert!(self.generated == expected, "{} is outdated: {difference:#?}\n{MARK}", self.name);
    }
}

/// A help text as Markdown. Only its code spans are markup.
fn escaped(text: &str) -> String {
    let mut markdown = String::new();
    let mut is_code = false;
    for character in text.chars() {
        is_code ^= character == '`';
        if !is_code && "\\<*[$~".contains(character) {
            markdown.push('\\');
        }
        markdown.push(character);
    }
    markdown
}

fn table_row(cells: &[&str]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    format!("| {} |\n", cells.join(" | "))
}
