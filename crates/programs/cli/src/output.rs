//! Prints rows in the selected format.

mod long_list;

use std::io::{self, Write};

use cmdline::words;
use serde_json::Value;

use crate::{
    fail::{CLOSED_PIPE, Done, Failed},
    table::{self, Row},
};

pub(crate) use self::long_list::LongList;
pub(crate) use cmdline::text::{shown, size};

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
    let text = match format {
        Format::Plain | Format::Table => return table_part(format, heads, &rows, &mut Vec::new()),
        Format::Json => {
            let all = rows.into_iter().map(|row| Value::Object(row.fields)).collect();
            document(&Value::Array(all))
        }
        Format::Yaml => golang::yaml::write(
            &rows.into_iter().map(|row| Value::Object(row.fields)).collect(),
            golang::yaml::Style::Commands,
        ),
        Format::Jsonl | Format::Name => rows.iter().map(|row| line(format, row)).collect(),
    };
    say(text)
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
    match format {
        Format::Plain | Format::Table => say(plain),
        Format::Json => say(document(&Value::Object(row.fields))),
        Format::Yaml => say(format!(
            "---\n{}",
            golang::yaml::write(&Value::Object(row.fields), golang::yaml::Style::Commands)
        )),
        Format::Jsonl | Format::Name => say(line(format, &row)),
    }
}

fn line(format: Format, row: &Row) -> String {
    match format {
        Format::Name => format!("{}\n", row.cells.first().map_or("", String::as_str)),
        _ => usertext::escape::controls(format!("{}\n", Value::Object(row.fields.clone()))),
    }
}

/// An indented JSON document.
pub(crate) fn document(value: &Value) -> String {
    usertext::escape::controls(format!("{value:#}\n"))
}

/// The lines of a text, each after four spaces.
pub(crate) fn indented(text: &str) -> String {
    text.lines().map(|line| format!("    {line}\n")).collect()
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
    let mut out = io::stdout().lock();
    out.write_all(&crate::secrets::filtered(text.as_ref())).and_then(|()| out.flush()).map_err(|error| {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Failed::quietly(CLOSED_PIPE),
            _ => Failed::new(format!("cannot write to standard output: {error}")),
        }
    })
}

/// Writes to standard error, and ignores errors.
pub(crate) fn eprint_text(text: &str) {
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
