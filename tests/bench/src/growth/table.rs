//! A table that says for each column up to which size it stays constant.

use std::fmt;

/// Figures that exceed the smallest one so far by less than this factor count as equal.
const SAME: f64 = 1.25;

/// Figures by size.
pub(super) struct Table {
    /// Describes what grows.
    what: &'static str,
    columns: Vec<&'static str>,
    rows: Vec<(u64, Vec<f64>)>,
}

impl Table {
    pub(super) fn new(what: &'static str, columns: &[&'static str]) -> Table {
        Table { what, columns: columns.to_vec(), rows: Vec::new() }
    }

    /// Adds a row with one figure per column.
    pub(super) fn row(&mut self, count: u64, figures: Vec<f64>) {
        assert_eq!(figures.len(), self.columns.len(), "every column needs a figure");
        self.rows.push((count, figures));
    }

    /// Describes the growth of a column. Decreasing figures count as constant, because the decrease comes
    /// from fixed costs that are divided by a larger number.
    fn verdict(&self, column: usize) -> String {
        let mut min = f64::INFINITY;
        let mut flat_to = None;
        let mut growth: f64 = 1.0;
        for (count, figures) in &self.rows {
            let value = figures[column];
            growth = growth.max(value / min);
            min = min.min(value);
            if growth <= SAME {
                flat_to = Some(*count);
            }
        }
        let first = self.rows.first().map(|(count, _)| *count);
        match flat_to {
            _ if growth <= SAME => "flat".into(),
            Some(count) if flat_to != first => {
                format!("flat up to {}, then up to {} times as much", grouped(count), short(growth))
            }
            _ => format!("grows from the start, up to {} times", short(growth)),
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| {} | {} |\n|{}",
            self.what,
            self.columns.join(" | "),
            "---|".repeat(self.columns.len() + 1)
        )?;
        for (count, figures) in &self.rows {
            let figures: Vec<String> = figures.iter().map(|figure| short(*figure)).collect();
            writeln!(f, "| {} | {} |", grouped(*count), figures.join(" | "))?;
        }
        writeln!(f)?;
        for (number, column) in self.columns.iter().enumerate().filter(|_| !self.rows.is_empty()) {
            writeln!(f, "- {column}: {}.", self.verdict(number))?;
        }
        Ok(())
    }
}

/// Formats a number with commas between thousands.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a number with about three digits.
fn short(value: f64) -> String {
    if value >= 100.0 {
        grouped(value.round() as u64)
    } else if value >= 10.0 {
        format!("{value:.1}")
    } else {
        format!("{value:.2}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flat_range_is_reported() {
        let mut table = Table::new("keys", &["steady", "late", "shared", "growing"]);
        table.row(10, vec![1.0, 1.0, 9.0, 1.0]);
        table.row(1_000, vec![1.2, 1.1, 1.0, 2.0]);
        table.row(100_000, vec![1.0, 4.0, 1.1, 3.0]);
        let text = table.to_string();
        assert!(text.contains("| 100,000 | 1.00 | 4.00 | 1.10 | 3.00 |"), "{text}");
        assert!(text.contains("- steady: flat.\n"), "{text}");
        assert!(text.contains("- late: flat up to 1,000, then up to 4.00 times as much.\n"), "{text}");
        assert!(text.contains("- shared: flat.\n"), "{text}");
        assert!(text.contains("- growing: grows from the start, up to 3.00 times.\n"), "{text}");
    }
}
