//! The tables of `top`, in the order and with the filter that the user has chosen.

use std::ops::ControlFlow;

use super::{Busy, Rate};
use crate::{
    fail::{Done, Failed},
    output::{self, shown},
    table::{self, Row, Screen},
};

/// The values of `--sort`. All but the last are indexes of [`Line::figures`].
pub(crate) const ORDERS: &[&str] = &["rate", "writes", "latency", "name"];
/// The calls of monitors, and of `top` itself. They come last, so that they do not fill a short table.
const MONITORING: [&str; 4] = ["Status", "Check", "MemberList", "Alarm"];
const HELP: &str = "
s      sort by rate, writes, latency or name
/      show only rows with a text; Enter keeps the filter
Esc    clear the filter
?      show or hide this help
q      quit

Rates are those of all members together. Keys and clients are from a sample.
";

pub(super) struct View {
    /// An index of [`ORDERS`].
    order: usize,
    filter: String,
    is_typing: bool,
    shows_help: bool,
}

struct Line {
    cells: Vec<String>,
    figures: [f64; 3],
}

impl View {
    pub(super) fn new(order: &str, filter: &str) -> Done<View> {
        let unknown = || Failed::misused(format!("--sort does not accept {order:?}")).next(ORDERS.join(", "));
        let order = ORDERS.iter().position(|name| *name == order).ok_or_else(unknown)?;
        Ok(View { order, filter: filter.to_owned(), is_typing: false, shows_help: false })
    }

    /// Breaks if the user quits.
    pub(super) fn press(&mut self, keys: &str) -> ControlFlow<()> {
        let is_arrow = keys.starts_with("\x1b[") || keys.starts_with("\x1bO");
        for key in keys.chars().filter(|_| !is_arrow) {
            match key {
                '\x1b' => (self.filter, self.is_typing, self.shows_help) = (String::new(), false, false),
                '\n' | '\r' => self.is_typing = false,
                '\x7f' | '\x08' if self.is_typing => _ = self.filter.pop(),
                _ if self.is_typing && !key.is_control() => self.filter.push(key),
                '/' => self.is_typing = true,
                's' => self.order = (self.order + 1) % ORDERS.len(),
                '?' | 'h' => self.shows_help = !self.shows_help,
                'q' | 'Q' => return ControlFlow::Break(()),
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }

    pub(super) fn footer(&self) -> String {
        let filter = shown(self.filter.as_bytes());
        if self.is_typing {
            return format!("filter: {filter}_   Enter keep   Esc clear");
        }
        let colon = if filter.is_empty() { "" } else { ": " };
        format!("q quit   s sort: {}   / filter{colon}{filter}   ? help", ORDERS[self.order])
    }

    pub(super) fn shows(&self, name: &str) -> bool {
        name.to_lowercase().contains(&self.filter.to_lowercase())
    }

    /// The tables, which share `height` lines.
    pub(super) fn text(&self, busy: &Busy, screen: Screen, height: usize) -> String {
        if self.shows_help {
            return HELP.to_owned();
        }
        let mut end = format!("\n{}, {} slow\n", output::count(busy.watchers, "watcher"), busy.slow);
        if busy.prefixes.is_none() {
            end.push_str("keys and clients: shown only by Mainstay, to users who may read every key\n");
        }
        let mut tables = Vec::from(tables(busy).map(|(heads, lines)| (heads, self.rows(lines))));
        tables.retain(|(_, rows)| !rows.is_empty());
        let needed = |max: usize| {
            tables.iter().map(|(_, rows)| rows.len().min(max) + 2).sum::<usize>() + end.lines().count()
        };
        let longest = tables.iter().map(|(_, rows)| rows.len()).max().unwrap_or(0);
        let max = (1..=longest).rfind(|max| needed(*max) <= height).unwrap_or(1);
        let written = tables
            .iter()
            .map(|(heads, rows)| format!("\n{}", table::write(heads, &rows[..rows.len().min(max)], screen)));
        written.collect::<String>() + &end
    }

    fn rows(&self, mut lines: Vec<Line>) -> Vec<Row> {
        lines.retain(|line| self.shows(&line.cells[0]));
        lines.sort_by(|a, b| match a.figures.get(self.order).zip(b.figures.get(self.order)) {
            Some((first, second)) => second.total_cmp(first).then(b.figures[0].total_cmp(&a.figures[0])),
            None => a.cells[0].cmp(&b.cells[0]),
        });
        lines.sort_by_key(|line| MONITORING.contains(&line.cells[0].as_str()));
        lines.into_iter().map(|line| Row::new([], line.cells)).collect()
    }
}

fn tables(busy: &Busy) -> [(&'static [&'static str], Vec<Line>); 4] {
    let time = |seconds: f64| if seconds > 0.0 { format!("{:.1} ms", seconds * 1e3) } else { String::new() };
    let methods = busy.methods.iter().map(|(name, method)| {
        let mean = if method.rate > 0.0 { method.busy_seconds / method.rate } else { 0.0 };
        let writes = if ["Put", "DeleteRange", "Txn"].contains(&name.as_str()) { method.rate } else { 0.0 };
        let cells =
            vec![name.clone(), format!("{:.1}", method.rate), time(mean), time(method.slowest_of_100)];
        Line { cells, figures: [method.rate, writes, mean] }
    });
    let rated = |name: &[u8], Rate { all, writes }| Line {
        cells: vec![shown(name), format!("{all:.1}"), format!("{writes:.1}")],
        figures: [all, writes, 0.0],
    };
    let prefixes = busy.prefixes.iter().flatten().map(|(prefix, rate)| rated(prefix, *rate));
    let clients = busy.clients.iter().flatten().map(|(client, rate)| rated(client.as_bytes(), *rate));
    let slowest = busy.slowest.iter().map(|one| Line {
        cells: vec![shown(one.client.as_bytes()), one.keys.clone(), one.behind.to_string()],
        figures: [one.behind as f64; 3],
    });
    [
        (&["CALL", "PER SECOND", "MEAN", "99 % WITHIN"], methods.collect()),
        (&["KEYS BELOW", "PER SECOND", "WRITES"], prefixes.collect()),
        (&["CLIENT", "PER SECOND", "WRITES"], clients.collect()),
        (&["SLOW WATCHER", "KEYS", "REVISIONS BEHIND"], slowest.collect()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_and_filter() {
        let rates = [("app/", 1.0, 0.5), ("jobs/", 9.0, 0.0), ("queue/", 5.0, 5.0)];
        let busy = Busy {
            prefixes: Some(rates.map(|(name, all, writes)| (name.into(), Rate { all, writes })).into()),
            ..Busy::default()
        };
        let mut view = View::new("rate", "").unwrap();
        for (keys, expected) in [
            ("", "jobs/queue/app/"),
            ("s", "queue/app/jobs/"),
            ("ss", "app/jobs/queue/"),
            ("/Qx\x7f\n", "queue/"),
            ("\x1b[A", "queue/"),
            ("\x1b", "app/jobs/queue/"),
        ] {
            assert!(view.press(keys).is_continue());
            let text = view.text(&busy, Screen::NONE, 24);
            assert_eq!(
                text.split_whitespace().filter(|word| word.ends_with('/')).collect::<String>(),
                expected,
                "{keys:?}"
            );
        }
        assert_eq!(view.text(&busy, Screen::NONE, 6).lines().count(), 6);
        assert!(view.press("q").is_break() && View::new("size", "").is_err());
    }
}
