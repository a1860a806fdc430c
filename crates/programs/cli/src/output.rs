//! Prints rows in the selected format.

mod long_list;

use std::{
    cell::RefCell,
    io::{self, BufWriter, IsTerminal, Stdout, Write},
};

use cmdline::words;
use serde_json::Value;

use crate::{
    fail::{CLOSED_PIPE, Done, Failed},
    table::{self, Row},
};

pub(crate) use self::long_list::LongList;
pub(crate) use cmdline::text::{shown, size};
pub(crate) use golang::printed::document;

/// How much a file or a pipe gets in one write.
const QUEUED_MAX: usize = 64 << 10;

thread_local! {
    /// A terminal gets each text at once.
    static OUT: RefCell<BufWriter<Stdout>> =
        RefCell::new(BufWriter::with_capacity(if io::stdout().is_terminal() { 0 } else { QUEUED_MAX }, io::stdout()));
}

/// An output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// Text that suits the command and the terminal.
    Plain,
    Table,
    /// One JSON document.
    Json,
    /// One JSON document per line.
    Jsonl,
    Yaml,
    /// Only the first column.
    Name,
}

impl Format {
    /// What `get` also takes: plain text, in which a value is exactly its bytes.
    pub(crate) const RAW: &str = "raw";
    /// The names of the formats, for completion and errors.
    pub(crate) const NAMES: &[&str] = &["table", "json", "jsonl", "yaml", "name"];

    pub(crate) fn from_name(name: &str) -> Option<Format> {
        Some(match name {
            "" => Format::Plain,
            "table" => Format::Table,
            "json" => Format::Json,
            "jsonl" => Format::Jsonl,
            "yaml" => Format::Yaml,
            "name" => Format::Name,
            _ => return None,
        })
    }
}

/// Prints rows with their column headers.
///
/// # Errors
/// See [`say`].
pub(crate) fn rows(format: Format, heads: &[&str], rows: Vec<Row>) -> Done {
    match format {
        Format::Plain | Format::Table => table_part(format, heads, &rows, &mut Vec::new()),
        _ => {
            let mut list = LongList::new(format, heads);
            rows.into_iter().try_for_each(|row| list.add(row))?;
            list.finish()
        }
    }
}

/// Prints the next rows of a long table; see [`table::write_part`].
///
/// # Errors
/// See [`say`].
pub(crate) fn table_part(format: Format, heads: &[&str], rows: &[Row], widths: &mut Vec<usize>) -> Done {
    let screen = if format == Format::Plain { table::Screen::of_stdout() } else { table::Screen::NONE };
    say(table::write_part(heads, rows, screen, widths))
}

/// Prints one row immediately. In JSON and YAML, each row is a separate document.
///
/// # Errors
/// See [`say`].
pub(crate) fn one(format: Format, row: Row, plain: impl AsRef<[u8]>) -> Done {
    queue_one(format, row, plain).and_then(|()| flush())
}

/// Like [`one`], for one of many rows; see [`queue`].
///
/// # Errors
/// See [`say`].
pub(crate) fn queue_one(format: Format, row: Row, plain: impl AsRef<[u8]>) -> Done {
    match format {
        Format::Plain | Format::Table => queue(plain),
        Format::Json => queue(document(&Value::Object(row.fields))),
        Format::Yaml => queue(format!("---\n{}", yaml(&Value::Object(row.fields)))),
        Format::Jsonl | Format::Name => queue(line(format, row)),
    }
}

fn line(format: Format, row: Row) -> String {
    match format {
        Format::Name => format!("{}\n", row.cells.first().map_or("", String::as_str)),
        _ => golang::printed::line(&Value::Object(row.fields)),
    }
}

fn yaml(value: &Value) -> String {
    golang::yaml::write(value, golang::yaml::Style::Commands)
}

/// The lines of a text, each after four spaces.
pub(crate) fn indented(text: &str) -> String {
    let mut lines = String::with_capacity(text.len() + "    \n".len());
    text.lines().for_each(|line| lines.extend(["    ", line, "\n"]));
    lines
}

/// An argument as one word of a command that the user may paste into a shell.
pub(crate) fn quoted(word: &str) -> String {
    usertext::escape::shell_word(&words::to_bytes(word)).into_owned()
}

/// Writes to standard output.
///
/// # Errors
/// When standard output cannot be written. The error has no text if it is a closed pipe.
pub(crate) fn say(text: impl AsRef<[u8]>) -> Done {
    queue(text).and_then(|()| flush())
}

/// Like [`say`], for one of many texts. It may be held back until [`flush`], other output, or the end of the command.
///
/// # Errors
/// See [`say`].
pub(crate) fn queue(text: impl AsRef<[u8]>) -> Done {
    OUT.with_borrow_mut(|out| out.write_all(&crate::secrets::filtered(text.as_ref()))).map_err(unwritten)
}

/// Writes what is queued. A command must call this before it waits for something that may never happen.
///
/// # Errors
/// See [`say`].
pub(crate) fn flush() -> Done {
    OUT.with_borrow_mut(Write::flush).map_err(unwritten)
}

fn unwritten(error: io::Error) -> Failed {
    match error.kind() {
        io::ErrorKind::BrokenPipe => Failed::quietly(CLOSED_PIPE),
        _ => Failed::new(format!("cannot write to standard output: {error}")),
    }
}

/// Writes to standard error, and ignores errors.
pub(crate) fn eprint_text(text: &str) {
    // Both may lead to the same file. After an error the texts stay queued, so the next flush reports it.
    if OUT.with_borrow(|out| !out.buffer().is_empty()) {
        let _ = flush();
    }
    let _ = io::stderr().write_all(&words::to_bytes(&usertext::secret::scrub(text)));
}

/// A number with a noun, such as `1 key` or `2 keys`.
pub(crate) fn count(number: i64, what: &str) -> String {
    format!("{number} {what}{}", if number == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_cannot_control_a_terminal() {
        let name = "m\u{1b}[2J";
        let row = Row::new([("name", Value::from(name))], vec![name.to_owned()]);
        assert_eq!((row.cells[0].as_str(), row.fields["name"].as_str()), ("m\\x1b[2J", Some(name)));
    }
}
