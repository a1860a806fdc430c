//! Writes log lines to standard error. As in etcdutl, they have the format of zap's console encoder.

use std::{
    io::{self, Write},
    panic::Location,
    time::SystemTime,
};

use serde_json::Value;
use telemetry::log::caller;

/// The destination of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Log {
    /// To standard error.
    Stderr,
    /// Log lines are discarded.
    Silent,
}

/// Names and values at the end of a line, in this order.
type Fields<'a> = &'a [(&'a str, Value)];

impl Log {
    /// Logs information for operators.
    #[track_caller]
    pub fn info(self, message: &str, fields: Fields<'_>) {
        self.write("info", message, fields);
    }

    /// Logs a warning.
    #[track_caller]
    pub fn warn(self, message: &str, fields: Fields<'_>) {
        self.write("warn", message, fields);
    }

    /// Logs an error.
    #[track_caller]
    pub fn error(self, message: &str, fields: Fields<'_>) {
        self.write("error", message, fields);
    }

    #[track_caller]
    fn write(self, level: &str, message: &str, fields: Fields<'_>) {
        if self != Log::Stderr {
            return;
        }
        let location = Location::caller();
        let line = line(SystemTime::now(), level, &caller(location.file(), location.line()), message, fields);
        // Errors are ignored, because standard error may be closed.
        let _ = io::stderr().write_all(usertext::secret::scrub(&line).as_bytes());
    }
}

fn line(now: SystemTime, level: &str, caller: &str, message: &str, fields: Fields<'_>) -> String {
    let stamp = telemetry::log::timestamp(now);
    // The time without fractions of a second.
    let stamp = stamp.split('.').next().unwrap_or_default();
    let mut line = format!("{stamp}Z\t{level}\t{caller}\t{message}");
    if !fields.is_empty() {
        let fields: Vec<String> =
            fields.iter().map(|(name, value)| format!("{}: {}", Value::from(*name), spaced(value))).collect();
        line.push_str(&format!("\t{{{}}}", fields.join(", ")));
    }
    line.push('\n');
    line
}

/// JSON with a space after each comma.
fn spaced(value: &Value) -> String {
    match value {
        Value::Array(values) => {
            format!("[{}]", values.iter().map(spaced).collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_have_zaps_layout() {
        let at = SystemTime::UNIX_EPOCH + std::time::Duration::from_millis(951_782_400_500);
        let fields = [("path", "s.db".into()), ("urls", vec!["a", "b"].into()), ("n", 5.into())];
        assert_eq!(
            line(at, "info", "etcdutl/restore.rs:7", "restoring snapshot", &fields),
            "2000-02-29T00:00:00Z\tinfo\tetcdutl/restore.rs:7\trestoring snapshot\t\
             {\"path\": \"s.db\", \"urls\": [\"a\", \"b\"], \"n\": 5}\n"
        );
        assert_eq!(line(at, "warn", "x:1", "m", &[]), "2000-02-29T00:00:00Z\twarn\tx:1\tm\n");
        assert_eq!(caller("crates/programs/etcdutl/src/restore/build.rs", 3), "restore/build.rs:3");
    }
}
