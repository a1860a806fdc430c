use std::{fs, path::Path, time::Duration};

use node::Caller;
use prost::Message as _;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse, watch_request::RequestUnion};

use super::*;
use crate::{method::Method, port::Summary};

fn lines(path: &Path) -> Vec<String> {
    fs::read_to_string(path).unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Waits for an effect of the writer thread, with a timeout.
fn until(what: impl Fn() -> bool) {
    for _ in 0..1000 {
        if what() {
            return;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    panic!("timed out");
}

#[test]
fn a_renamed_file_is_reopened() {
    let dir = tempfile::tempdir().unwrap();
    let (path, moved) = (dir.path().join("audit"), dir.path().join("audit.1"));
    let log = AuditLog::start(AuditOutput::File(path.clone()), false).unwrap();
    log.write("one\n".into());
    until(|| lines(&path) == ["one"]);
    fs::rename(&path, &moved).unwrap();
    // For up to a second, lines may still go to the old file, which log rotation keeps.
    until(|| {
        log.write("more\n".into());
        path.exists()
    });
    log.close();
    assert_eq!(lines(&moved)[0], "one");
    assert!(lines(&path).iter().all(|line| line == "more"));
    use std::os::unix::fs::PermissionsExt;
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn half_a_line_does_not_spoil_the_next() {
    struct Disk {
        text: Vec<u8>,
        free: usize,
    }
    impl io::Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let count = bytes.len().min(self.free);
            self.free -= count;
            self.text.extend(&bytes[..count]);
            if count == 0 { Err(io::Error::other("full")) } else { Ok(count) }
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let (mut disk, mut is_cut) = (Disk { text: vec![], free: 2 }, false);
    writer::append(&mut disk, b"one\n", &mut is_cut).unwrap_err();
    writer::append(&mut disk, b"two\n", &mut is_cut).unwrap_err();
    disk.free = 100;
    for line in ["three\n", "four\n"] {
        writer::append(&mut disk, line.as_bytes(), &mut is_cut).unwrap();
    }
    assert_eq!(String::from_utf8(disk.text).unwrap(), "on\nthree\nfour\n");

    // The same after a restart.
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("audit");
    for (before, after) in [("on", "on\nnext\n"), ("one\n", "one\nnext\n"), ("", "next\n")] {
        fs::write(&path, before).unwrap();
        let log = AuditLog::start(AuditOutput::File(path.clone()), false).unwrap();
        log.write("next\n".into());
        log.close();
        assert_eq!(fs::read_to_string(&path).unwrap(), after);
    }
}

#[test]
fn lines_are_dropped_and_counted_when_the_writer_is_blocked() {
    // A pipe that is not read blocks the writer on its first line.
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("pipe");
    rustix::fs::mknodat(rustix::fs::CWD, &path, rustix::fs::FileType::Fifo, rustix::fs::Mode::from(0o600), 0)
        .unwrap();
    // A pipe must be open for reading, or opening it for writing would wait.
    let reader = fs::File::options().read(true).write(true).open(&path).unwrap();
    let log = AuditLog::start(AuditOutput::File(path), false).unwrap();
    let line = "x".repeat(1 << 20);
    for _ in 0..2 * QUEUE_BYTES / line.len() {
        log.write(line.clone());
    }
    let dropped = log.shared.dropped.load(Relaxed);
    assert!((10..=2 * QUEUE_BYTES as u64).contains(&dropped), "{dropped}");
    assert!(log.shared.waiting.load(Relaxed) <= QUEUE_BYTES);
    assert!(telemetry::page().lines().any(|line| line.starts_with("mainstay_audit_lines_dropped_total ")));
    // Once the pipe is read, the log reports how many lines are missing.
    let read = std::thread::spawn(move || {
        use std::io::{BufRead, BufReader};
        let mut text = BufReader::new(reader).lines();
        text.find(|line| line.as_ref().is_ok_and(|line| line.contains("\"dropped\""))).unwrap().unwrap()
    });
    until(|| log.shared.waiting.load(Relaxed) == 0);
    until(|| {
        log.write("last\n".into());
        read.is_finished()
    });
    let told = read.join().unwrap();
    assert!(told.contains(&format!("\"dropped\":{dropped}")), "{told}");
}

#[test]
fn redacted_keys_are_shown_as_hashes() {
    let dir = tempfile::tempdir().unwrap();
    let open = || AuditLog::start(AuditOutput::File(dir.path().join("audit")), true).unwrap();
    let show = |log: &AuditLog, key: &[u8]| {
        let mut out = Vec::new();
        log.show_key(key, &mut out);
        String::from_utf8(out).unwrap()
    };
    let log = open();
    let shown = show(&log, b"key");
    assert!(shown.starts_with("\"#") && shown.len() == 2 + 16 + 1, "{shown}");
    assert_eq!(shown, show(&log, b"key"));
    assert_ne!(shown, show(&log, b"kez"));
    assert_ne!(shown, show(&open(), b"key"), "a key cannot be found by hashing candidates");
}

/// A client may create thousands of watchers before it reads the first answer.
#[test]
fn each_watcher_is_logged_with_its_own_request() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("audit");
    let log = Arc::new(AuditLog::start(AuditOutput::File(path.clone()), false).unwrap());
    let record = Record::new(&log, Method::Watch, &Caller::default(), "client", false).unwrap();
    let create = |key: &'static str| {
        let create = WatchCreateRequest { key: key.into(), ..WatchCreateRequest::default() };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        record.asked("etcdserverpb.WatchRequest", &request.encode_to_vec());
    };
    let answer = WatchResponse { created: true, ..WatchResponse::default() }.encode_to_vec();
    let answer = || record.watch_answered(&Summary::Member(Arc::default()), &answer);
    (0..2000).for_each(|_| create("early"));
    (0..1500).for_each(|_| answer());
    create("late");
    (0..501).for_each(|_| answer());
    log.close();
    let found: Vec<usize> =
        lines(&path).iter().enumerate().filter(|(_, line)| line.contains("late")).map(|(i, _)| i).collect();
    assert_eq!(found, [2000]);
}
