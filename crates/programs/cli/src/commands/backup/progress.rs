//! Prints the events of a running backup. Important events get permanent lines. On terminals, the last line shows the
//! progress.

use std::{
    sync::Mutex,
    time::{Duration, Instant},
};

use backup::Event;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use os::IgnorePoison;

use super::bytes;
use crate::output::{self, size};

/// Time after which the same problem is printed again.
const AGAIN: Duration = Duration::from_secs(60);

/// Prints events, see the module.
pub(super) struct ProgressPrinter {
    pub(super) is_terminal: bool,
    last: Mutex<Last>,
}

#[derive(Default)]
struct Last {
    trouble: Option<(String, Instant)>,
    /// Dropping it removes its line.
    bar: Option<ProgressBar>,
}

/// Formats a duration, such as `850 ms`, `12.3 s` or `4 min 5 s`.
pub(in crate::commands) fn span(time: Duration) -> String {
    match time.as_secs() {
        0 => format!("{} ms", time.as_millis()),
        1..100 => format!("{:.1} s", time.as_secs_f64()),
        seconds => format!("{} min {} s", seconds / 60, seconds % 60),
    }
}

impl ProgressPrinter {
    pub(super) fn new() -> ProgressPrinter {
        ProgressPrinter { is_terminal: !ProgressDrawTarget::stderr().is_hidden(), last: Mutex::default() }
    }

    /// Prints a permanent line.
    pub(super) fn line(&self, text: &str) {
        self.wipe();
        output::eprint_text(&format!("{text}\n"));
    }

    /// Updates the progress. Has no effect without a terminal.
    pub(super) fn draw(&self, text: &str) {
        let style = || ProgressStyle::with_template("{msg}").expect("the template is valid");
        let mut last = self.last.lock().ignore_poison();
        last.bar
            .get_or_insert_with(|| ProgressBar::no_length().with_style(style()))
            .set_message(text.to_owned());
    }

    pub(super) fn wipe(&self) {
        self.last.lock().ignore_poison().bar = None;
    }

    pub(super) fn hear(&self, event: &Event) {
        match event {
            Event::Waits => self.line("another process writes this backup; waiting until it exits"),
            Event::Begins { lineage, revision, anew: None } => {
                self.line(&format!("resumes after revision {revision}, in {lineage}"));
            }
            Event::Begins { lineage, anew: Some(reason), .. } => {
                self.line(&format!("begins a new lineage, {lineage}: {reason}"));
            }
            Event::FullGrows { bytes: done, left } => {
                self.draw(&format!("full: {} of {}", size(bytes(*done)), size(bytes(done + left))));
            }
            Event::Full { revision, bytes: all, took } => {
                self.line(&format!(
                    "full backup of revision {revision} stored: {} in {}",
                    size(bytes(*all)),
                    span(*took)
                ));
            }
            Event::Safe { time, revision } => self.draw(&format!("safe until {time}, revision {revision}")),
            Event::Pruned(number) => {
                self.line(&format!(
                    "removed {} that are no longer needed",
                    output::count(*number as i64, "object")
                ));
            }
            Event::CaughtUp { revision } => {
                self.line(&format!(
                    "the cluster has no quorum; stored what a member has, up to revision {revision}"
                ));
            }
            Event::Trouble(what) | Event::Unfinished(what) => self.trouble(what),
            _ => {}
        }
    }

    fn trouble(&self, what: &str) {
        let is_new = {
            let mut last = self.last.lock().ignore_poison();
            let is_new =
                last.trouble.as_ref().is_none_or(|(printed, at)| printed != what || at.elapsed() >= AGAIN);
            if is_new {
                last.trouble = Some((what.to_owned(), Instant::now()));
            }
            is_new
        };
        if is_new {
            self.line(&format!("Warning: {what}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans() {
        for (millis, text) in [(850, "850 ms"), (12_340, "12.3 s"), (245_000, "4 min 5 s")] {
            assert_eq!(span(Duration::from_millis(millis)), text);
        }
    }
}
