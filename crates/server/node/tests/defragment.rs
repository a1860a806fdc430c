//! A defragmentation returns the space that the preceding compaction frees. This is how an operator recovers
//! from a full quota.

use std::{path::Path, sync::Arc, time::Duration};

use node::{Caller, Config, Port};
use proto::etcdserverpb::{DefragmentRequest, StatusRequest};
use vfs::SimDisk;

use crate::support::{compact, config, get, put, run, start_with};

fn db_size(port: &Port) -> i64 {
    run(port, port.status(Caller::default(), StatusRequest {})).unwrap().db_size
}

fn defragment(port: &Port) {
    run(port, port.defragment(Caller::default(), DefragmentRequest {})).unwrap();
}

#[test]
fn space_of_a_running_compaction_is_returned() {
    let member = start_with(config(Path::new("/data")), Arc::new(SimDisk::new()));
    let port = member.handle().port();
    let value = "v".repeat(200_000);
    for round in 0..4 {
        let newest = (0..12).fold(None, |_, _| put(&port, "k", &value).ok()).unwrap();
        compact(&port, newest.header.unwrap().revision, false).unwrap();
        defragment(&port);
        assert!(db_size(&port) < 700_000, "{} bytes in round {round}", db_size(&port));
        assert_eq!(get(&port, "k").unwrap().len(), value.len());
    }
    member.stop().unwrap();
}

/// A compaction may pause for a long time, but not while a defragmentation waits for it.
#[test]
fn a_slow_compaction_speeds_up() {
    let config = Config {
        compaction_sleep: Duration::from_secs(3600),
        compaction_batch_limit: 100,
        ..config(Path::new("/data"))
    };
    let member = start_with(config, Arc::new(SimDisk::new()));
    let port = member.handle().port();
    let value = "v".repeat(500);
    let newest = (0..3000).fold(None, |_, _| put(&port, "k", &value).ok()).unwrap();
    defragment(&port);
    let before = db_size(&port);
    compact(&port, newest.header.unwrap().revision, false).unwrap();
    defragment(&port);
    assert!(before > 1_500_000 && db_size(&port) < 200_000, "{before} bytes, then {}", db_size(&port));
    member.stop().unwrap();
}
