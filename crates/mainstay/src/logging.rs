//! Configures the log.

use std::io;

use config::{LogFormat, LogLevel, LogOutput};
use telemetry::log::{self, Format, Level, Output, Rotation};

/// Starts the log. Only the first call in a process has an effect.
///
/// # Errors
/// Fails if an output file cannot be opened.
pub(crate) fn start(settings: &config::Log) -> io::Result<()> {
    let level = match settings.level {
        LogLevel::Debug => Level::Debug,
        LogLevel::Info => Level::Info,
        LogLevel::Warn => Level::Warn,
        LogLevel::Error => Level::Error,
        LogLevel::Panic | LogLevel::Fatal => Level::Fatal,
    };
    let format = match settings.format {
        LogFormat::Json => Format::Json,
        LogFormat::Console => Format::Console,
    };
    let outputs: Vec<_> = settings.outputs.iter().map(|named| output(named, settings.rotation)).collect();
    log::start(level, format, &outputs)
}

/// Starts the log with the default settings: JSON on standard error.
///
/// # Errors
/// Fails if the writer cannot be started.
pub(crate) fn start_default() -> io::Result<()> {
    log::start(Level::Info, Format::Json, &[Output::Stderr])
}

/// Like [`start_default`], for warnings and errors only.
///
/// # Errors
/// Fails if the writer cannot be started.
#[cfg(feature = "kubernetes")]
pub(crate) fn start_quiet() -> io::Result<()> {
    log::start(Level::Warn, Format::Json, &[Output::Stderr])
}

fn output(output: &LogOutput, rotation: Option<config::Rotation>) -> Output {
    match output {
        LogOutput::Stderr => Output::Stderr,
        LogOutput::Stdout => Output::Stdout,
        LogOutput::Journal => Output::Journal,
        LogOutput::File(path) => match rotation {
            Some(rotation) => Output::Rotated(path.clone(), rotated(rotation)),
            None => Output::File(path.clone()),
        },
    }
}

fn rotated(rotation: config::Rotation) -> Rotation {
    let config::Rotation { megabytes_max, days_max, backups_max, local_time, compress } = rotation;
    Rotation { megabytes_max, days_max, backups_max, local_time, compress }
}
