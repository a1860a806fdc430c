//! Prints a list that may not fit into memory.

use serde_json::Value;

use super::{Format, document, rows, say, table_part};
use crate::{fail::Done, table::Row};

/// A part is printed when it has this many rows, or this many bytes in its cells.
const PART_ROWS: usize = 10_000;
const PART_BYTES: usize = 8 << 20;

/// Prints what [`rows`] would, in parts. Only the columns of a table may differ: they grow from part to part.
pub(crate) struct LongList {
    format: Format,
    heads: &'static [&'static str],
    part: Vec<Row>,
    bytes: usize,
    widths: Vec<usize>,
    has_begun: bool,
}

impl LongList {
    pub(crate) fn new(format: Format, heads: &'static [&'static str]) -> LongList {
        LongList { format, heads, part: Vec::new(), bytes: 0, widths: Vec::new(), has_begun: false }
    }

    pub(crate) fn add(&mut self, row: Row) -> Done {
        // Before the row is added, so that the last part is never empty.
        if self.part.len() >= PART_ROWS || self.bytes >= PART_BYTES {
            self.print(false)?;
        }
        self.bytes += row.cells.iter().map(String::len).sum::<usize>();
        self.part.push(row);
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Done {
        self.print(true)
    }

    fn print(&mut self, is_last: bool) -> Done {
        let part = std::mem::take(&mut self.part);
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        self.bytes = 0;
        match self.format {
            Format::Plain | Format::Table => table_part(self.format, self.heads, &part, &mut self.widths),
            Format::Json => say(json_part(
                &part.into_iter().map(|row| Value::Object(row.fields)).collect(),
                is_first,
                is_last,
            )),
            Format::Yaml | Format::Jsonl | Format::Name => rows(self.format, self.heads, part),
        }
    }
}

/// Some elements of an array, as they stand in its document.
fn json_part(elements: &Value, is_first: bool, is_last: bool) -> String {
    let mut text = document(elements);
    if !is_first {
        text.replace_range(..1, ",");
    }
    if !is_last {
        text.truncate(text.len() - "\n]\n".len());
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_parts_make_the_whole_document() {
        let all = ["one", "two\n\n", "]\n"].map(|value| json!({"key": "k", "value": value}));
        let parts = all.iter().enumerate().map(|(at, one)| json_part(&json!([one]), at == 0, at == 2));
        assert_eq!(parts.collect::<String>(), document(&json!(all)));
        let yaml = |list: Value| golang::yaml::write(&list, golang::yaml::Style::Commands);
        assert_eq!(all.iter().map(|one| yaml(json!([one]))).collect::<String>(), yaml(json!(all)));
    }
}
