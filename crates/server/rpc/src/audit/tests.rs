use std::{fs, path::Path, time::Duration};

use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
    WatchResponse, request_op::Request,
};
use serde_json::{Value, json};

use super::*;
use crate::{method::Method, origin::Origin, port::Summary};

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
    let path = dir.path().join("audit");
    let moved = dir.path().join("audit.1");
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
    let mut disk = Disk { text: vec![], free: 2 };
    let mut is_cut = false;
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
    let logged = read.join().unwrap();
    assert!(logged.contains(&format!("\"dropped\":{dropped}")), "{logged}");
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

/// A client may create many watchers before it reads the first answer.
#[test]
fn each_watcher_is_logged_with_its_own_request() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("audit");
    let log = Arc::new(AuditLog::start(AuditOutput::File(path.clone()), false).unwrap());
    let origin = Origin {
        remote: "client".into(),
        local: "",
        common_name: None,
        gateway: false,
        traceparent: None,
        open_requests: 1,
    };
    let record = Record::new(&log, &Summary::Member(Arc::default()), Method::Watch, None, &origin).unwrap();
    let create = |key: &'static str| {
        record.watch_create(&WatchCreateRequest { key: key.into(), ..Default::default() });
    };
    let answer = || record.watch_answered(&WatchResponse { created: true, ..WatchResponse::default() });
    (0..2000).for_each(|_| create("early"));
    (0..1500).for_each(|_| answer());
    create("late");
    (0..501).for_each(|_| answer());
    create("unanswered");
    drop(record);
    log.close();
    let lines = lines(&path);
    let found: Vec<usize> = (0..lines.len()).filter(|i| lines[*i].contains("late")).collect();
    assert_eq!(found, [2000]);
    assert!(lines[2001].contains(r#""unanswered"}},"code":"Canceled""#), "{}", lines[2001]);
}

fn shown(txn: &TxnRequest) -> Value {
    let dir = tempfile::tempdir().unwrap();
    let log = AuditLog::start(AuditOutput::File(dir.path().join("audit")), false).unwrap();
    let mut out = Vec::new();
    log.show_txn(txn, &mut out);
    assert!(out.len() < 16 << 10, "{} bytes", out.len());
    serde_json::from_slice(&out).unwrap()
}

fn operation(request: Request) -> RequestOp {
    RequestOp { request: Some(request) }
}

fn deletion(key: &str, range_end: &str) -> RequestOp {
    let key = key.to_owned().into();
    let range_end = range_end.to_owned().into();
    operation(Request::RequestDeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false }))
}

#[test]
fn a_short_transaction_is_shown_in_full() {
    let inner = TxnRequest { failure: vec![deletion("b", "")], ..Default::default() };
    let txn = TxnRequest {
        compare: vec![Compare { key: "c".into(), ..Default::default() }],
        success: vec![deletion("a", "z"), operation(Request::RequestTxn(inner))],
        failure: vec![operation(Request::RequestTxn(TxnRequest::default()))],
    };
    let expected = json!({
        "compare": [{ "key": "c" }],
        "success": [
            { "request_delete_range": { "key": "a", "range_end": "z" } },
            { "request_txn": { "failure": [{ "request_delete_range": { "key": "b" } }] } },
        ],
        "failure": [{ "request_txn": {} }],
    });
    assert_eq!(shown(&txn), expected);
}

#[test]
fn nothing_pushes_a_deletion_out_of_the_line() {
    for key in ["k".to_owned(), "k".repeat(600), "\u{1}".repeat(200)] {
        let compare = Compare { key: key.clone().into(), ..Default::default() };
        let read =
            operation(Request::RequestRange(RangeRequest { key: key.clone().into(), ..Default::default() }));
        let put =
            operation(Request::RequestPut(PutRequest { key: key.clone().into(), ..Default::default() }));
        let empty = operation(Request::RequestTxn(TxnRequest::default()));
        for padding in [read, put, empty] {
            for depth in [0, 1, DEPTH_DEEP] {
                let mut failure = vec![padding.clone(); 127];
                failure.push(deletion("team/", "team0"));
                for _ in 0..depth {
                    failure =
                        vec![operation(Request::RequestTxn(TxnRequest { failure, ..Default::default() }))];
                }
                let success = vec![deletion(&key, ""); 128];
                let text =
                    shown(&TxnRequest { compare: vec![compare.clone(); 128], success, failure }).to_string();
                assert!(text.contains(r#"{"key":"team/","range_end":"team0"}"#), "{text}");
                assert!(text.contains(r#""cut":true"#) && !text.contains("null"), "{text}");
            }
        }
    }
}

/// Deeper than JSON parsers follow.
const DEPTH_DEEP: usize = 60;

#[test]
fn writes_that_do_not_fit_are_summed_up() {
    let mut success = vec![deletion(&"m".repeat(500), ""); 4];
    success.extend([deletion("c", "d"), deletion("x", ""), deletion("b", "")]);
    let mut txn = TxnRequest { success, ..Default::default() };
    assert_eq!(shown(&txn)["omitted_writes"], json!({ "count": 3, "from": "b", "to": "x" }));
    txn.success.insert(4, deletion("e", "\0"));
    assert_eq!(shown(&txn)["omitted_writes"], json!({ "count": 4, "from": "b", "to": "\0" }));
}
