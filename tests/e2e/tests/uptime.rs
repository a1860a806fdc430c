//! Moves the clocks of every long-running program by an hour, a month and a year. Afterwards each must be as idle
//! as before, and the cluster must still serve.
#![cfg(target_os = "linux")]

use std::{
    env, fs,
    os::unix::{fs::FileExt, process::CommandExt},
    path::PathBuf,
    process::Command,
    thread,
    time::{Duration, SystemTime},
};

use e2e::{
    TIMEOUT, binary,
    cluster::{Cluster, OWN_URL},
    server::poll,
};
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest};
use serde_json::json;
use starter::{Process, usage::cpu_time};
use tempfile::TempDir;

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;
/// CPU time is measured for this long.
const WINDOW: Duration = Duration::from_secs(1);
/// The noise of a measurement. A thread that spins takes more, even on a busy machine.
const NOISE: Duration = Duration::from_millis(30);
/// The leases of locks and elections outlast the test, so that their programs keep running.
const TTL: i64 = 500 * DAY;
const LEASE: i64 = 0x10;

/// The clock that all programs of the test share.
struct Clock {
    dir: TempDir,
}

impl Clock {
    fn new() -> Clock {
        let clock = Clock { dir: TempDir::new().unwrap() };
        let mut rustc = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
        rustc.args(["--edition=2024", "--crate-type=cdylib", "-O", "-o"]).arg(clock.path("clock.so"));
        let compiled = rustc.arg(e2e::root().join("tests/e2e/examples/moved_clock.rs")).output().unwrap();
        assert!(compiled.status.success(), "{}", String::from_utf8_lossy(&compiled.stderr));
        fs::write(clock.path("seconds"), [0; size_of::<[i64; 2]>()]).unwrap();
        clock
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn environment(&self) -> [(&'static str, String); 2] {
        [("LD_PRELOAD", "clock.so"), ("MOVED_CLOCK_FILE", "seconds")]
            .map(|(variable, name)| (variable, self.path(name).display().to_string()))
    }

    fn set_ahead(&self, seconds: i64) {
        let file = fs::OpenOptions::new().write(true).open(self.path("seconds")).unwrap();
        file.write_all_at(&seconds.to_ne_bytes(), 0).unwrap();
    }
}

/// A process and its command line.
struct Program {
    line: String,
    process: Process,
}

impl Program {
    /// Starts a command line, and waits until its output contains `ready`.
    fn start(clock: &Clock, line: &str, ready: &str) -> Program {
        let mut words = line.split(' ');
        let mut command = Command::new(binary::mainstay());
        command.arg0(words.next().unwrap()).args(words).envs(clock.environment());
        command.env("TMPDIR", clock.dir.path()).current_dir(clock.dir.path());
        let process = Process::start(&mut command).unwrap();
        assert!(process.logs(TIMEOUT, ready), "{line} has not printed {ready:?}");
        Program { line: line.to_owned(), process }
    }
}

/// The CPU time that each process takes in the next [`WINDOW`].
fn measure(processes: &[(String, u32)]) -> Vec<Duration> {
    let before: Vec<Duration> = processes.iter().map(|(_, pid)| cpu_time(*pid).unwrap()).collect();
    thread::sleep(WINDOW);
    processes.iter().zip(before).map(|((_, pid), before)| cpu_time(*pid).unwrap() - before).collect()
}

/// The least CPU time of each process in two windows, since one may contain the end of its start.
fn measure_idle(processes: &[(String, u32)]) -> Vec<Duration> {
    measure(processes).into_iter().zip(measure(processes)).map(|(first, second)| first.min(second)).collect()
}

/// The processes that did not become as idle as they were. Work that the move has made due may take a while.
fn still_busy(processes: &[(String, u32)], idle: &[Duration]) -> Vec<String> {
    let mut busy: Vec<usize> = (0..processes.len()).collect();
    // The programs notice the move within a part of this window, which therefore proves nothing.
    measure(processes);
    poll(|| {
        let now = measure(processes);
        busy.retain(|index| now[*index] > idle[*index] * 3 / 2 + NOISE);
        busy.is_empty().then_some(())
    });
    busy.into_iter().map(|index| processes[index].0.clone()).collect()
}

fn start_cluster(clock: &Clock) -> Cluster {
    fs::write(clock.path("key"), "ab".repeat(32)).unwrap();
    let flags = [
        format!("--listen-client-urls={OWN_URL}"),
        format!("--advertise-client-urls={OWN_URL}"),
        format!("--backup-to={}", clock.path("backup").display()),
        format!("--encryption-key-file={}", clock.path("key").display()),
        "--backup-encrypt-to=none".to_owned(),
        "--encryption-rotate-every=240h".to_owned(),
        "--auto-compaction-retention=1h".to_owned(),
        "--corrupt-check-time=10m".to_owned(),
        "--auto-maintenance".to_owned(),
        "--ui".to_owned(),
    ];
    Cluster::start_with(3, &flags.each_ref().map(String::as_str), &clock.environment())
}

fn start_programs(clock: &Clock, endpoint: &str) -> Vec<Program> {
    let fleet = json!({"clusters": [{"name": "one", "endpoints": endpoint, "backup": "backup"}]});
    fs::write(clock.path("fleet.json"), fleet.to_string()).unwrap();
    let serve = "--secure-port=0 --bind-address=127.0.0.1";
    let at = format!("--endpoints={endpoint}");
    let leasing = "--experimental-leasing-prefix=leasing/";
    let peer = starter::ports::free(1).unwrap()[0];
    let programs = [
        (format!("mainstay apiserver {serve} --data-dir=own-store"), "https://"),
        (format!("kube-apiserver {serve} --etcd-servers=http://{endpoint} --cert-dir=certs"), "https://"),
        (format!("mainstay grpc-proxy start {at} --listen-addr=127.0.0.1:0"), "127.0.0.1:"),
        (format!("mainstay grpc-proxy start {at} --listen-addr=127.0.0.1:0 {leasing}"), "127.0.0.1:"),
        (format!("mainstay gateway start {at} --listen-addr=127.0.0.1:0"), "127.0.0.1:"),
        (format!("mainstay backup run {at} --to=second-backup"), ""),
        ("mainstay fleet fleet.json --listen=127.0.0.1:0".to_owned(), "http://"),
        (format!("mainstay ui {at}"), "http://"),
        (format!("mainstay watch key --rev=1 {at}"), "key"),
        (format!("etcdctl watch key --rev=1 {at}"), "key"),
        (format!("mainstay lock lock --ttl={TTL} {at}"), "lock"),
        (format!("mainstay elect election value --ttl={TTL} {at}"), "election"),
        (format!("mainstay lease keep-alive {LEASE:x} {at}"), ""),
        (
            format!(
                "mainstay trial --join={endpoint} --data-dir=trial --listen-peer-urls=http://{peer} --yes"
            ),
            "equals",
        ),
        ("mainstay demo --stay".to_owned(), "Ctrl-C"),
    ];
    programs.iter().map(|(line, ready)| Program::start(clock, line, ready)).collect()
}

#[test]
fn programs_are_idle_after_an_hour_a_month_and_a_year() {
    let clock = Clock::new();
    let cluster = start_cluster(&clock);
    let member = &cluster.members[0];
    let put = || member.client().call(PutRequest { key: b"key".to_vec().into(), ..Default::default() });
    put().unwrap();
    member.client().ok(LeaseGrantRequest { id: LEASE, ttl: TTL });
    let mut programs = start_programs(&clock, &member.address().to_string());
    let members = cluster.members.iter().map(|member| ("a member".to_owned(), member.pid()));
    let others = programs.iter().map(|program| (program.line.clone(), program.process.pid()));
    let processes: Vec<(String, u32)> = members.chain(others).collect();
    let idle = measure_idle(&processes);

    for seconds in [HOUR + 60, 31 * DAY, 366 * DAY] {
        clock.set_ahead(seconds);
        assert_eq!(still_busy(&processes, &idle), [""; 0], "busy after {seconds} s");
        for program in &mut programs {
            assert_eq!(program.process.status(), None, "{} has ended after {seconds} s", program.line);
        }
        assert!(poll(|| put().ok()).is_some(), "no write after {seconds} s");
    }

    // A binary that is linked statically ignores the library, and would pass without this check.
    let real = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    let checked = || member.metrics().value("mainstay_backup_newest_timestamp_seconds", &[]);
    let is_moved = poll(|| (checked() > real + (365 * DAY) as f64).then_some(())).is_some();
    assert!(is_moved, "the backup ends at {}, which is not a year ahead", checked());
}
