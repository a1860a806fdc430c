//! A progress bar for long tasks. It is only shown on terminals, and never in scripts or logs.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

/// Time before the bar is shown for the first time.
const QUIET: Duration = Duration::from_millis(300);

/// The progress of one task. Dropping it clears the bar, so that log lines can follow.
#[derive(Debug)]
pub struct Progress(ProgressBar);

impl Progress {
    /// Starts a bar for `total` bytes.
    pub fn new(label: &'static str, total: u64) -> Progress {
        let style =
            ProgressStyle::with_template("{prefix} [{bar:30}] {percent:>3} % of {decimal_total_bytes}");
        let style = style.expect("the template is valid").progress_chars("= ");
        Progress(ProgressBar::new(total).with_style(style).with_prefix(label))
    }

    /// Reports how many bytes are done.
    pub fn moved_to(&mut self, done: u64) {
        if self.0.elapsed() >= QUIET {
            self.0.set_position(done);
        }
    }
}
