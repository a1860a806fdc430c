//! `bench disk`: measures how long a disk takes to sync small writes.

use std::{
    fs::OpenOptions,
    io::Write,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use serde_json::json;

use super::bench::Times;
use crate::{
    context::Context,
    fail::{Done, Failed, UNHEALTHY},
    flag, output,
    progress::Progress,
    table::Row,
};

/// etcd's recommended maximum for the 99th percentile of log syncs.
const GOOD: Duration = Duration::from_millis(10);
/// With slower disks, members lose their leader under etcd's default timeouts as soon as other programs use
/// the disk.
const BAD: Duration = Duration::from_millis(25);

pub(crate) async fn run(context: Context) -> Done {
    let folder = if context.args.is_empty() { ".".into() } else { cmdline::words::to_os(context.arg(0)) };
    let count = super::bench::positive(&context, flag::REQUESTS)?;
    let bytes = super::bench::positive(&context, flag::VALUE_SIZE)?;
    let file = Scratch(Path::new(&folder).join(format!(".mainstay-bench-{}", std::process::id())));
    let failed = |error: std::io::Error| {
        Failed::new(format!("{} cannot be written: {error}", file.0.display()))
            .next("a writable directory, on the disk to be measured")
    };
    let mut log = OpenOptions::new().write(true).create_new(true).open(&file.0).map_err(failed)?;
    // The file is allocated first, like etcd's log, so that only data is synced.
    let block = vec![b'm'; bytes];
    for _ in 0..count {
        log.write_all(&block).map_err(failed)?;
    }
    log.sync_all().map_err(failed)?;
    std::io::Seek::rewind(&mut log).map_err(failed)?;
    let mut times = Times::default();
    let mut progress = Progress::new(count);
    let begun = Instant::now();
    for _ in 0..count {
        let one = Instant::now();
        log.write_all(&block).and_then(|()| log.sync_data()).map_err(failed)?;
        times.add(one.elapsed());
        progress.add(1);
    }
    drop(progress);
    let rate = count as f64 / begun.elapsed().as_secs_f64();
    let p99 = times.at(0.99);
    let (verdict, why) = match p99 {
        p99 if p99 <= GOOD => ("good", "fast enough for etcd's default timers"),
        p99 if p99 <= BAD => {
            ("slow", "watch etcd_disk_wal_fsync_duration_seconds; nothing else should use this disk")
        }
        _ => (
            "too slow",
            "the leader will change often: use a local SSD, or a longer --heartbeat-interval and --election-timeout",
        ),
    };
    let row = Row::new(
        [
            ("verdict", json!(verdict)),
            ("syncs_per_second", json!(rate.round())),
            ("p50_ms", json!(Times::ms(times.at(0.5)))),
            ("p99_ms", json!(Times::ms(p99))),
            ("max_ms", json!(Times::ms(times.at(1.0)))),
        ],
        vec![verdict.to_owned()],
    );
    let plain = format!(
        "{count} writes of {bytes} bytes, each synced: {rate:.0}/s, p50 {:.2} ms, p99 {:.2} ms, longest {:.2} ms\n{verdict}: {why}\n",
        Times::ms(times.at(0.5)),
        Times::ms(p99),
        Times::ms(times.at(1.0))
    );
    output::one(context.format, row, plain)?;
    if p99 > BAD { Err(Failed::quietly(UNHEALTHY)) } else { Ok(()) }
}

/// A temporary file that is deleted on drop.
struct Scratch(PathBuf);

impl Drop for Scratch {
    fn drop(&mut self) {
        // If this fails, the name of the file shows which program left it behind.
        let _ = std::fs::remove_file(&self.0);
    }
}
