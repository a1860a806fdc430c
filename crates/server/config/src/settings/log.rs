//! The settings of the log.

use golang::quote_list;
use serde_json::{Map, Value as Json, error::Category};

use super::Problem;
use crate::{file::child, flag::describe, values::Values};

/// The settings of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// The minimum level.
    pub level: LogLevel,
    /// The format of lines.
    pub format: LogFormat,
    /// The destinations, at least one.
    pub outputs: Vec<LogOutput>,
    /// The rotation of the log file, which must be the only file among the destinations.
    pub rotation: Option<Rotation>,
}

/// The severity of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Details for debugging.
    Debug,
    /// Normal events.
    Info,
    /// Events that may need attention.
    Warn,
    /// An operation failed.
    Error,
    /// The process panics.
    Panic,
    /// The process exits.
    Fatal,
}

/// The format of lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// One JSON object per line.
    Json,
    /// Columns separated by tabs.
    Console,
}

/// A destination of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogOutput {
    /// Standard error.
    Stderr,
    /// Standard output.
    Stdout,
    /// The systemd journal.
    Journal,
    /// A file, to which lines are appended.
    File(String),
}

/// The rotation of a log file. Zero means no limit, except for the size, where it means 100 megabytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rotation {
    /// Maximum size of a file, in megabytes.
    pub megabytes_max: u64,
    /// Maximum age of old files, in days.
    pub days_max: u64,
    /// Maximum number of old files.
    pub backups_max: u64,
    /// Whether the names of old files contain the local time.
    pub local_time: bool,
    /// Whether old files are compressed.
    pub compress: bool,
}

impl LogLevel {
    /// The level with this name, like in zap.
    pub fn from_name(name: &str) -> Option<LogLevel> {
        Some(match name {
            "debug" | "DEBUG" => LogLevel::Debug,
            "info" | "INFO" | "" => LogLevel::Info,
            "warn" | "WARN" | "warning" | "WARNING" => LogLevel::Warn,
            "error" | "ERROR" => LogLevel::Error,
            "panic" | "PANIC" | "dpanic" | "DPANIC" => LogLevel::Panic,
            "fatal" | "FATAL" => LogLevel::Fatal,
            _ => return None,
        })
    }

    /// The name of the level.
    pub fn name(self) -> &'static str {
        match self {
            LogLevel::Debug => "debug",
            LogLevel::Info => "info",
            LogLevel::Warn => "warn",
            LogLevel::Error => "error",
            LogLevel::Panic => "panic",
            LogLevel::Fatal => "fatal",
        }
    }
}

/// # Errors
/// Returns the violated rule with etcd's error text.
pub(super) fn build(values: &Values) -> Result<Log, Problem> {
    match values.text("logger").as_str() {
        "zap" => {}
        "capnslog" => return Err(Problem::Flags("--logger=capnslog is removed in v3.5".into())),
        other => {
            return Err(Problem::Flags(format!("unknown logger option {}", golang::quote(other))));
        }
    }
    let names = values.list("log-outputs");
    let rotation = rotation(&names, values)?;
    let outputs = outputs(&names)?;
    let level = values.text("log-level");
    let level = LogLevel::from_name(&level)
        .ok_or_else(|| Problem::Flags(format!("unrecognized level: {}", golang::quote(&level))))?;
    let format = match values.text("log-format").as_str() {
        "json" | "" => LogFormat::Json,
        "console" => LogFormat::Console,
        other => {
            let text = format!("unknown log format: {other}, supported values json, console");
            return Err(Problem::Flags(text));
        }
    };
    Ok(Log { level, format, outputs, rotation })
}

fn outputs(names: &[String]) -> Result<Vec<LogOutput>, Problem> {
    if names.len() > 1 && names.iter().any(|name| name == "default") {
        return Err(Problem::Flags(r#"multi logoutput for "default" is not supported yet"#.into()));
    }
    if names.len() > 1 && names.iter().any(|name| name == "systemd/journal") {
        return Err(Problem::Flags(format!(
            "running with systemd/journal but other '--log-outputs' values ({}) are configured with 'default'; \
             override 'default' value with something else",
            quote_list(names)
        )));
    }
    let mut outputs = Vec::new();
    for name in names {
        outputs.push(match name.as_str() {
            "default" | "stderr" => LogOutput::Stderr,
            "stdout" => LogOutput::Stdout,
            "systemd/journal" => LogOutput::Journal,
            "" => return Err(Problem::Flags("open : no such file or directory".into())),
            path => LogOutput::File(path.into()),
        });
    }
    if outputs.is_empty() {
        outputs.push(LogOutput::Stderr);
    }
    Ok(outputs)
}

fn rotation(names: &[String], values: &Values) -> Result<Option<Rotation>, Problem> {
    if !values.bool("enable-log-rotation") {
        return Ok(None);
    }
    let files = names.iter().filter(|name| !matches!(name.as_str(), "default" | "stderr" | "stdout")).count();
    if files > 1 || (files == 0 && names.len() <= 1) {
        return Err(Problem::Flags(
            "--log-outputs requires a single file path when --log-rotate-config-json is defined".into(),
        ));
    }
    let json: Json = serde_json::from_str(&values.text("log-rotation-config-json")).map_err(|error| {
        let reason = match error.classify() {
            Category::Eof => "unexpected end of JSON input".into(),
            Category::Io | Category::Syntax | Category::Data => error.to_string(),
        };
        Problem::Flags(format!("improperly formatted log rotation config: {reason}"))
    })?;
    let none = Map::new();
    let root = match &json {
        Json::Object(root) => root,
        Json::Null => &none,
        other => return Err(wrong_type(other, "value of type embed.logRotationConfig")),
    };
    Ok(Some(Rotation {
        megabytes_max: limit(root, "maxsize")?,
        days_max: limit(root, "maxage")?,
        backups_max: limit(root, "maxbackups")?,
        local_time: switch(root, "localtime")?,
        compress: switch(root, "compress")?,
    }))
}

/// An integer limit. Negative values also mean no limit.
fn limit(root: &Map<String, Json>, key: &str) -> Result<u64, Problem> {
    match child(root, key) {
        None | Some(Json::Null) => Ok(0),
        Some(Json::Number(number)) if number.is_i64() || number.is_u64() => Ok(number.as_u64().unwrap_or(0)),
        Some(other) => {
            Err(wrong_type(other, &format!("struct field logRotationConfig.Logger.{key} of type int")))
        }
    }
}

fn switch(root: &Map<String, Json>, key: &str) -> Result<bool, Problem> {
    match child(root, key) {
        None | Some(Json::Null) => Ok(false),
        Some(Json::Bool(on)) => Ok(*on),
        Some(other) => {
            Err(wrong_type(other, &format!("struct field logRotationConfig.Logger.{key} of type bool")))
        }
    }
}

/// The error text of Go's JSON decoder.
fn wrong_type(json: &Json, location: &str) -> Problem {
    let found = describe(json, location.ends_with("int"));
    Problem::Flags(format!("invalid log rotation config: json: cannot unmarshal {found} into Go {location}"))
}
