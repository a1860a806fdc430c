//! Log lines as outputs: the core collects them, and its driver writes them.
//!
//! A line below the threshold costs only a comparison, because it is not formatted.

use std::fmt;

/// The severity of a line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Details of replication.
    Debug,
    /// Normal under load, so not worth a line by default. Etcd logs it as `INFO`.
    Routine,
    /// Elections, configurations, snapshots.
    #[default]
    Info,
    /// Unexpected conditions.
    Warn,
    /// Refused requests and violated rules.
    Error,
    /// Only as a threshold: discards all lines.
    Off,
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Level::Debug => "DEBUG",
            Level::Routine | Level::Info => "INFO",
            Level::Warn => "WARN",
            Level::Error => "ERROR",
            Level::Off => "NONE",
        })
    }
}

/// A log line, without a timestamp or a trailing newline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// The severity.
    pub level: Level,
    /// The text. As in etcd, ids are in lower-case hexadecimal.
    pub text: String,
}

/// Maximum number of lines that are kept until they are taken. Later ones are discarded.
const LINES_MAX: usize = 4096;

#[derive(Debug)]
pub(crate) struct Journal {
    threshold: Level,
    lines: Vec<LogLine>,
}

impl Journal {
    pub(crate) fn new(threshold: Level) -> Journal {
        Journal { threshold, lines: Vec::new() }
    }

    pub(crate) fn set_threshold(&mut self, threshold: Level) {
        self.threshold = threshold;
    }

    #[inline]
    pub(crate) fn wants(&self, level: Level) -> bool {
        self.threshold <= level
    }

    pub(crate) fn push(&mut self, level: Level, text: String) {
        if self.lines.len() < LINES_MAX {
            self.lines.push(LogLine { level, text });
        }
    }

    pub(crate) fn take(&mut self) -> Vec<LogLine> {
        std::mem::take(&mut self.lines)
    }
}

/// Adds a line. Formats it only if its level is enabled.
macro_rules! note {
    ($journal:expr, $level:ident, $($format:tt)+) => {
        if $journal.wants($crate::journal::Level::$level) {
            let text = format!($($format)+);
            $journal.push($crate::journal::Level::$level, text);
        }
    };
}
pub(crate) use note;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_enabled_lines_are_formatted() {
        let mut journal = Journal::new(Level::Warn);
        let mut formatted = 0;
        let mut count = || {
            formatted += 1;
            formatted
        };
        note!(journal, Info, "{}", count());
        note!(journal, Error, "{}", count());
        assert_eq!(journal.take(), [LogLine { level: Level::Error, text: "1".into() }]);
        assert!(journal.take().is_empty());
        assert_eq!(formatted, 1);
    }

    #[test]
    fn the_number_of_kept_lines_is_limited() {
        let mut journal = Journal::new(Level::Debug);
        for _ in 0..2 * LINES_MAX {
            note!(journal, Debug, "x");
        }
        assert_eq!(journal.take().len(), LINES_MAX);
    }
}
