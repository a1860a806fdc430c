//! Tables without borders, so that other tools can process them. On a terminal, they are coloured and fitted to its
//! width.

use std::{
    borrow::Cow,
    io::{self, IsTerminal},
};

use cmdline::text::shown;
use serde_json::{Map, Value};

/// A colour, named by its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Good,
    Warn,
    Bad,
}

/// The properties of standard output.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Screen {
    /// Its width in columns; `None` if the length of lines is unlimited.
    width: Option<usize>,
    colours: bool,
}

/// Minimum width to which columns are reduced.
const CELL_MIN: usize = 10;
/// Number of spaces between two columns.
const GAP: usize = 2;
/// In a pipe, a wider cell does not widen its column, so that the output grows only with the data.
const PADDED_MAX: usize = 120;

impl Screen {
    /// A file, or a pipe to another program.
    pub(crate) const NONE: Screen = Screen { width: None, colours: false };

    pub(crate) fn of_stdout() -> Screen {
        let out = io::stdout();
        if !out.is_terminal() {
            return Screen::NONE;
        }
        let size = rustix::termios::tcgetwinsize(&out).ok();
        let width = size.map(|size| usize::from(size.ws_col)).filter(|width| *width > 0);
        let set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let dumb = std::env::var_os("TERM").is_none_or(|name| name == "dumb");
        Screen { width, colours: !dumb && !set("NO_COLOR") }
    }

    pub(crate) fn paint(self, text: &str, tone: Tone) -> String {
        let colour = match tone {
            Tone::Good => 32,
            Tone::Warn => 33,
            Tone::Bad => 31,
        };
        if self.colours { format!("\x1b[{colour}m{text}\x1b[0m") } else { text.to_owned() }
    }
}

/// Wraps the lines of a help page at 80 columns, keeping their indentation. A flag and its default stay on one line.
#[must_use]
pub fn wrap_help(page: &str) -> String {
    let wrap = |line: &str| {
        let (indent, text) = line.split_at(line.len() - line.trim_start().len());
        Screen { width: (!line.starts_with("  --")).then_some(80), ..Screen::NONE }.hang(indent, text) + "\n"
    };
    page.lines().map(wrap).collect()
}

impl Screen {
    /// Wraps `text` after `head`, with a hanging indent: later lines are aligned with the start of the text.
    pub(crate) fn hang(self, head: &str, text: &str) -> String {
        let indent = head.chars().count();
        let room = self.width.unwrap_or(usize::MAX).max(indent + 2 * CELL_MIN);
        let mut lines = head.to_owned();
        let mut column = indent;
        for (index, word) in text.split(' ').enumerate() {
            let length = word.chars().count();
            if index > 0 && column.saturating_add(1 + length) > room {
                lines.push('\n');
                lines.extend(std::iter::repeat_n(' ', indent));
                column = indent;
            } else if index > 0 {
                lines.push(' ');
                column += 1;
            }
            lines.push_str(word);
            column += length;
        }
        lines
    }
}

/// Formats a table. Columns are as wide as their widest cell, unless the screen is too narrow.
pub(crate) fn write(heads: &[&str], rows: &[Row], screen: Screen) -> String {
    write_part(heads, rows, screen, &mut Vec::new())
}

/// Like [`write`], for the next rows of a long table. `widths` contains the widths of the columns so far, and is empty for the
/// first part, which includes the headers.
pub(crate) fn write_part(heads: &[&str], rows: &[Row], screen: Screen, widths: &mut Vec<usize>) -> String {
    let width = |text: &str| text.chars().count();
    let is_first = widths.is_empty();
    widths.resize(heads.len(), 0);
    for (column, (head, widest)) in heads.iter().zip(widths.iter_mut()).enumerate() {
        let cells = rows
            .iter()
            .filter_map(|row| row.cells.get(column))
            .map(|cell| width(cell))
            .filter(|width| screen.width.is_some() || *width <= PADDED_MAX);
        *widest = cells.chain([width(head), *widest]).max().unwrap_or(0);
    }
    if let Some(room) = screen.width {
        fit(widths, room);
    }
    let mut text = String::new();
    let mut add = |cells: &[&str], tone: Option<(usize, Tone)>| {
        let last = cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1);
        for (at, (cell, width)) in cells[..last].iter().zip(widths.iter()).enumerate() {
            let cell = if screen.width.is_some() { cut(cell, *width) } else { Cow::Borrowed(*cell) };
            let blanks = if at + 1 == last { 0 } else { width.saturating_sub(cell.chars().count()) + GAP };
            match tone {
                Some((column, tone)) if column == at => text.push_str(&screen.paint(&cell, tone)),
                _ => text.push_str(&cell),
            }
            text.extend(std::iter::repeat_n(' ', blanks));
        }
        text.push('\n');
    };
    if is_first {
        add(heads, None);
    }
    for row in rows {
        let cells: Vec<_> = row.cells.iter().map(String::as_str).collect();
        add(&cells, row.tone);
    }
    text
}

/// Reduces the widest columns until a line fits into `room`.
fn fit(widths: &mut [usize], room: usize) {
    widths.iter_mut().for_each(|width| *width = (*width).min(room));
    let gaps = GAP * widths.len().saturating_sub(1);
    while widths.iter().sum::<usize>() + gaps > room {
        match widths.iter_mut().max() {
            Some(widest) if *widest > CELL_MIN => *widest -= 1,
            _ => return,
        }
    }
}

fn cut(cell: &str, width: usize) -> Cow<'_, str> {
    if cell.chars().count() <= width {
        return cell.into();
    }
    cell.chars().take(width.saturating_sub(1)).chain(['\u{2026}']).collect()
}

/// A row: its fields for JSON and YAML, and its cells for tables. Control characters in cells are escaped.
#[derive(Clone, Debug, Default)]
pub(crate) struct Row {
    pub(crate) fields: Map<String, Value>,
    pub(crate) cells: Vec<String>,
    /// The column and colour of a cell that is coloured on terminals.
    pub(crate) tone: Option<(usize, Tone)>,
}

impl Row {
    pub(crate) fn new<const N: usize>(fields: [(&str, Value); N], cells: Vec<String>) -> Row {
        let fields = fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        let cells = cells.iter().map(|cell| shown(cell.as_bytes())).collect();
        Row { fields, cells, tone: None }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn row(a: &str, b: &str) -> Row {
        Row::new([("a", json!(a))], vec![a.into(), b.into()])
    }

    #[test]
    fn columns_stand_below_their_heads() {
        let text = write(&["KEY", "VALUE"], &[row("a", "1"), row("longer", "")], Screen::NONE);
        assert_eq!(text, "KEY     VALUE\na       1\nlonger\n");
    }

    #[test]
    fn in_a_pipe_one_wide_cell_pads_no_other_row() {
        let wide = "x".repeat(1000);
        let text = write(&["KEY", "VALUE"], &[row("a", "1"), row(&wide, "2")], Screen::NONE);
        assert_eq!(text, format!("KEY  VALUE\na    1\n{wide}  2\n"));
    }

    #[test]
    fn long_tables_are_written_in_parts() {
        let mut widths = Vec::new();
        let mut part = |rows: &[Row]| write_part(&["KEY", "VALUE"], rows, Screen::NONE, &mut widths);
        assert_eq!(part(&[row("longer", "1")]), "KEY     VALUE\nlonger  1\n");
        assert_eq!(part(&[row("a", "2")]), "a       2\n");
        assert_eq!(part(&[]), "");
    }

    #[test]
    fn sentences_are_broken_between_words() {
        let screen = Screen { width: Some(30), colours: false };
        let text = screen.hang("  do: ", "read its log and start it again");
        assert_eq!(text, "  do: read its log and start\n      it again");
        assert_eq!(Screen::NONE.hang("a ", &"b ".repeat(99)).lines().count(), 1);
    }

    #[test]
    fn a_terminal_gets_lines_that_fit_and_colours() {
        let screen = Screen { width: Some(20), colours: true };
        let long = Row { tone: Some((0, Tone::Bad)), ..row("down", &"x".repeat(100)) };
        let text = write(&["KEY", "VALUE"], &[long], screen);
        assert_eq!(text, format!("KEY   VALUE\n\x1b[31mdown\x1b[0m  {}\u{2026}\n", "x".repeat(13)));
        // Columns keep their minimum width on very narrow screens.
        let text = write(&["KEY"], &[row(&"x".repeat(100), "")], Screen { width: Some(3), colours: false });
        assert_eq!(text, "KEY\nxx\u{2026}\n");
    }
}
