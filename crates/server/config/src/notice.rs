//! Messages that are logged as soon as the log is available.

use std::panic::Location;

use serde_json::Value;

/// The severity of a notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Normal events.
    Info,
    /// Events that may need attention.
    Warn,
    /// The reason why the process exits.
    Fatal,
}

/// A line for the log. The configuration is read before the log is started, so lines are collected first.
#[derive(Clone, Debug, PartialEq)]
pub struct Notice {
    /// The source location.
    pub caller: &'static Location<'static>,
    /// The severity.
    pub severity: Severity,
    /// The message. Messages that operators may search for have the same text as in etcd.
    pub message: String,
    /// The fields.
    pub fields: Vec<(&'static str, Value)>,
    /// Whether it says that a setting is ignored. A member starts anyway, but the check of a configuration fails.
    pub is_ignored_setting: bool,
}

impl Notice {
    /// Creates a notice about a normal event.
    #[track_caller]
    pub fn info(message: impl Into<String>) -> Notice {
        Notice::new(Severity::Info, message.into())
    }

    /// Creates a notice about an event that may need attention.
    #[track_caller]
    pub fn warn(message: impl Into<String>) -> Notice {
        Notice::new(Severity::Warn, message.into())
    }

    /// Creates a warning about a setting that is ignored.
    #[track_caller]
    pub(crate) fn ignored(message: impl Into<String>) -> Notice {
        Notice { is_ignored_setting: true, ..Notice::warn(message) }
    }

    /// Creates a notice with the reason why the process exits.
    #[track_caller]
    pub fn fatal(message: impl Into<String>) -> Notice {
        Notice::new(Severity::Fatal, message.into())
    }

    #[track_caller]
    fn new(severity: Severity, message: String) -> Notice {
        Notice {
            caller: Location::caller(),
            severity,
            message,
            fields: Vec::new(),
            is_ignored_setting: false,
        }
    }

    /// Its error, or else its message and its fields, for a terminal.
    pub fn line(&self) -> String {
        let error =
            self.fields.iter().find(|(name, _)| *name == "error").and_then(|(_, value)| value.as_str());
        let fields: String = self.fields.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        error.map_or_else(|| format!("{}{fields}", self.message), str::to_owned)
    }

    /// The key of the configuration file that it reports as ignored.
    pub(crate) fn ignored_key(&self) -> Option<&str> {
        let (_, key) = self.fields.iter().find(|(name, _)| self.is_ignored_setting && *name == "key")?;
        key.as_str()
    }

    /// Adds a field.
    pub fn with(mut self, key: &'static str, value: impl Into<Value>) -> Notice {
        self.fields.push((key, value.into()));
        self
    }
}
