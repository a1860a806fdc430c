//! Prints a list that may not fit into memory.

use serde_json::Value;

use super::{Format, document, line, say, table_part, yaml};
use crate::{fail::Done, table::Row};

/// A part is printed when it has this many rows, or this many bytes in its cells or its text.
const PART_ROWS: usize = 10_000;
const PART_BYTES: usize = 8 << 20;
/// The end of an array that has elements.
const JSON_END: &str = "\n]\n";

/// Prints rows in parts. The columns of a table grow from part to part.
pub(crate) struct LongList<'a> {
    format: Format,
    heads: &'a [&'a str],
    /// The part of a table, whose rows wait for the widths of the columns.
    part: Vec<Row>,
    bytes: usize,
    widths: Vec<usize>,
    /// The part in another format.
    text: String,
    /// The number of rows in the part.
    rows: usize,
    is_empty: bool,
}

impl<'a> LongList<'a> {
    pub(crate) fn new(format: Format, heads: &'a [&'a str]) -> LongList<'a> {
        let (part, widths, text) = Default::default();
        LongList { format, heads, part, bytes: 0, widths, text, rows: 0, is_empty: true }
    }

    pub(crate) fn add(&mut self, row: Row) -> Done {
        // Before the row is added, so that the last part is never empty.
        if self.rows >= PART_ROWS || self.bytes + self.text.len() >= PART_BYTES {
            self.print()?;
        }
        let alone = |row: Row| Value::Array(vec![Value::Object(row.fields)]);
        match self.format {
            Format::Plain | Format::Table => {
                self.bytes += row.cells.iter().map(String::len).sum::<usize>();
                self.part.push(row);
            }
            Format::Json => {
                let array = document(&alone(row));
                self.text.push(if self.is_empty { '[' } else { ',' });
                self.text.push_str(&array["[".len()..array.len() - JSON_END.len()]);
            }
            Format::Yaml => self.text.push_str(&yaml(&alone(row))),
            Format::Jsonl | Format::Name => self.text.push_str(&line(self.format, row)),
        }
        (self.rows, self.is_empty) = (self.rows + 1, false);
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Done {
        self.close();
        self.print()
    }

    fn close(&mut self) {
        self.text.push_str(match self.format {
            Format::Json | Format::Yaml if self.is_empty => "[]\n",
            Format::Json => JSON_END,
            _ => "",
        });
    }

    fn print(&mut self) -> Done {
        let printed = match self.format {
            Format::Plain | Format::Table => {
                table_part(self.format, self.heads, &self.part, &mut self.widths)
            }
            _ => say(&self.text),
        };
        self.part.clear();
        self.text.clear();
        (self.rows, self.bytes) = (0, 0);
        printed
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_rows_make_the_whole_document() {
        let values = ["one", "two\n\n", "]\n"];
        for values in [&values[..0], &values[..1], &values] {
            let all = values.iter().map(|value| json!({"key": "k", "value": value})).collect();
            for (format, whole) in [(Format::Json, document(&all)), (Format::Yaml, yaml(&all))] {
                let mut list = LongList::new(format, &[]);
                for value in values {
                    list.add(Row::new([("key", json!("k")), ("value", json!(value))], Vec::new())).unwrap();
                }
                list.close();
                assert_eq!(list.text, whole);
            }
        }
    }
}
