//! A progress bar, which is only shown on terminals.

use std::io::{self, IsTerminal};

use indicatif::{ProgressBar, ProgressStyle};

/// The progress of a task. Dropping it removes the bar.
pub(crate) struct Progress(ProgressBar);

impl Progress {
    pub(crate) fn new(total: usize) -> Progress {
        let style = ProgressStyle::with_template("[{bar:30}] {pos} of {len}").expect("the template is valid");
        Progress(ProgressBar::new(total as u64).with_style(style.progress_chars("= ")))
    }

    /// Shows no bar if standard output is also a terminal, because the bar would mix with the output.
    pub(crate) fn beside_output(total: usize) -> Progress {
        if io::stdout().is_terminal() { Progress(ProgressBar::hidden()) } else { Progress::new(total) }
    }

    pub(crate) fn add(&mut self, done: usize) {
        self.0.inc(done as u64);
    }

    /// Removes the bar for good, so that other text can follow.
    pub(crate) fn wipe(&mut self) {
        self.0.finish_and_clear();
    }
}
