//! Profiles under `/debug/pprof/` for `go tool pprof`: the CPU time of each thread, the list of threads, and memory
//! usage.
//!
//! The smallest unit is a thread. Each has one purpose (`core`, `log`, `backend`, ...), and the kernel counts
//! its time anyway. Stack traces would require unwinding in a signal handler, which can crash the process.

mod format;

use std::{collections::BTreeMap, time::Duration, time::Instant};

use format::{Profile, Unit};
use os::usage::{TICKS_PER_SECOND, Thread, memory, threads};

/// Default duration of `/debug/pprof/profile`, in seconds.
const SECONDS_DEFAULT: u64 = 30;
/// Maximum duration, in seconds.
const SECONDS_MAX: u64 = 600;
/// Nanoseconds per kernel clock tick.
const TICK_NANOS: i64 = 1_000_000_000 / TICKS_PER_SECOND as i64;

/// A page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The HTTP status.
    pub status: u16,
    /// The `Content-Type`.
    pub content_type: &'static str,
    /// The body.
    pub body: Vec<u8>,
}

/// The answer to a request.
#[derive(Debug)]
pub enum Answer {
    /// The page is available now.
    Page(Page),
    /// [`Measurement::page`] returns the page after this time.
    Later(Duration, Measurement),
}

/// The start of a measurement.
#[derive(Debug)]
pub struct Measurement {
    begun: Instant,
    before: BTreeMap<u64, Thread>,
}

/// Answers a request for a path under `/debug/pprof/`. `parameter` returns the parameters of the query, and
/// `command_line` is the command line of this process without passwords.
pub fn answer(path: &str, parameter: &dyn Fn(&str) -> Option<String>, command_line: &[String]) -> Answer {
    let as_text = parameter("debug").is_some_and(|level| level != "0");
    Answer::Page(match path {
        "" => Page { status: 200, content_type: "text/html; charset=utf-8", body: INDEX.into() },
        "cmdline" => text(200, command_line.join("\0")),
        "profile" => {
            let seconds =
                parameter("seconds").and_then(|text| text.parse().ok()).filter(|seconds| *seconds > 0);
            let time = Duration::from_secs(seconds.unwrap_or(SECONDS_DEFAULT).min(SECONDS_MAX));
            return Answer::Later(time, Measurement { begun: Instant::now(), before: threads() });
        }
        "goroutine" | "threadcreate" if as_text => text(200, thread_list(path)),
        "goroutine" | "threadcreate" => thread_profile(path),
        "heap" if as_text => {
            text(200, memory().map(|(name, bytes)| format!("{name}: {bytes} bytes\n")).collect())
        }
        "heap" => {
            let mut profile = Profile::new(&[Unit::new("inuse_space", "bytes")]);
            memory().for_each(|(name, bytes)| profile.add(&[name], &[bytes]));
            profile.page()
        }
        "allocs" | "block" | "mutex" | "trace" | "symbol" => text(
            404,
            format!("{path}: Mainstay is not written in Go and has no such profile; see /debug/pprof/\n"),
        ),
        _ => text(404, "Unknown profile\n".into()),
    })
}

const INDEX: &str = "<html><head><title>/debug/pprof/</title></head><body>
<p>Profiles of this process, for <code>go tool pprof</code>; with <code>?debug=1</code> some of them as text.</p>
<ul>
<li><a href=\"profile?seconds=30\">profile</a>: CPU time of each thread over <code>seconds</code></li>
<li><a href=\"goroutine?debug=1\">goroutine</a>, <a href=\"threadcreate?debug=1\">threadcreate</a>: threads</li>
<li><a href=\"heap?debug=1\">heap</a>: memory in use, by kind</li>
<li><a href=\"cmdline\">cmdline</a>: the command line</li>
</ul>
</body></html>
";

fn text(status: u16, body: String) -> Page {
    Page { status, content_type: "text/plain; charset=utf-8", body: body.into_bytes() }
}

impl Measurement {
    /// Creates a profile of the time since the start of the measurement.
    pub fn page(self) -> Page {
        let mut profile = Profile::new(&[Unit::new("samples", "count"), Unit::new("cpu", "nanoseconds")]);
        profile.measured(self.begun.elapsed(), TICK_NANOS);
        for (id, thread) in threads() {
            // If a thread started during the measurement, all of its time counts.
            let before = self.before.get(&id).map_or([0; 2], |thread| thread.ticks);
            for (side, mode) in ["program", "kernel"].into_iter().enumerate() {
                let ticks = thread.ticks[side] - before[side];
                if ticks > 0 {
                    profile.add(&[mode, &thread.name], &[ticks, ticks * TICK_NANOS]);
                }
            }
        }
        profile.page()
    }
}

fn thread_profile(path: &str) -> Page {
    let mut profile = Profile::new(&[Unit::new(path, "count")]);
    threads().values().for_each(|thread| profile.add(&[&thread.name], &[1]));
    profile.page()
}

fn thread_list(path: &str) -> String {
    let threads = threads();
    let mut list = format!("{path} profile: total {}\n", threads.len());
    for (id, Thread { name, state, ticks }) in threads {
        let millis = ticks.iter().sum::<i64>() * TICK_NANOS / 1_000_000;
        list.push_str(&format!("{id} {name}: state {state}, ran for {millis} ms\n"));
    }
    list
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;
