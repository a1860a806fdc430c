//! The log lines at server startup and shutdown. They match etcd's, because operators and tests read the settings from
//! them.

use std::thread::available_parallelism;

use config::{Notice, Settings, Severity};
use telemetry::{
    log,
    log::{Field, Level},
};
use vfs::RealDisk;

/// Minimum memory of a member with few keys under load, in bytes.
const MEMBER_BYTES: u64 = 256 << 20;
/// A member keeps the keys and recently used pages of the database in memory. They take about the file size divided by
/// this number.
const FILE_PART: u64 = 4;

/// Logs all settings. `config` contains the members that discovery has found.
pub(crate) fn announce(settings: &Settings, config: &node::Config) {
    log!(Info, "configuring peer listeners", "listen-peer-urls" => texts(&settings.listeners.peer));
    log!(Info, "configuring client listeners", "listen-client-urls" => texts(&settings.listeners.client));
    // The start itself reports an unreadable directory.
    let is_new = node::is_new(config, &RealDisk).unwrap_or(true);
    let processors = available_parallelism().map_or(1, usize::from);
    let mut fields: Vec<(&str, Field)> = vec![
        ("etcd-version", config.release.text().into()),
        ("mainstay-version", env!("CARGO_PKG_VERSION").into()),
        ("git-sha", option_env!("GIT_SHA").unwrap_or("Not provided").into()),
        ("max-cpu-set", processors.into()),
        ("max-cpu-available", processors.into()),
        ("member-initialized", (!is_new).into()),
    ];
    fields.extend(settings.in_force(is_new.then_some(config.initial_cluster.as_str())));
    if log::enabled(Level::Info) {
        log::write(Level::Info, file!(), line!(), "starting an etcd server", &fields);
    }
    look_at_memory(config);
}

/// Warns if the memory limit of the process is low for its database.
fn look_at_memory(config: &node::Config) {
    let Some(limit) = os::memory::limit() else { return };
    let file_len = std::fs::metadata(config.snap_dir().join("db")).map_or(0, |facts| facts.len());
    let needed = MEMBER_BYTES + file_len / FILE_PART;
    if limit < needed {
        log!(Warn, "the memory limit is low for this member, which may be killed under load; raise it",
            "memory-limit" => log::size(limit), "memory-needed" => log::size(needed));
    }
}

fn texts(urls: &[config::Url]) -> Field {
    urls.iter().map(|url| Field::from(url.to_string())).collect()
}

/// Logs that the server is closing or has closed.
pub(crate) fn closes(settings: &Settings, message: &str) {
    if log::enabled(Level::Info) {
        let fields = [
            ("name", settings.member.name.as_str().into()),
            ("data-dir", settings.member.data_dir.display().to_string().into()),
            ("advertise-peer-urls", texts(&settings.cluster.advertise_peer)),
            ("advertise-client-urls", texts(&settings.cluster.advertise_client)),
        ];
        log::write(Level::Info, file!(), line!(), message, &fields);
    }
}

/// Logs notices in order.
pub fn log_notices(notices: &[Notice]) {
    for notice in notices {
        let level = match notice.severity {
            Severity::Info => Level::Info,
            Severity::Warn => Level::Warn,
            Severity::Fatal => Level::Fatal,
        };
        if log::enabled(level) {
            log::write(level, notice.caller.file(), notice.caller.line(), &notice.message, &notice.fields);
        }
    }
}
