//! Disks that become full and free again repeatedly, while a cluster is in use: no member stops, no data is
//! lost, and writes resume by themselves. `MAINSTAY_EXHAUSTIVE=1` repeats this a thousand times.

use std::{env, time::Duration};

use sim::{FaultKind, Options, run_with};

#[test]
fn disks_get_full_and_free_again() {
    let wanted = if env::var_os("MAINSTAY_EXHAUSTIVE").is_some() { 1_000 } else { 20 };
    let mut freed = 0;
    let mut refused = 0;
    let mut written = 0;
    for seed in 1..1_000 {
        // There are no other faults, so a member that stops does so for lack of space.
        let options = Options {
            faults: vec![FaultKind::FullDisk],
            fault_gap: 6_000_000_000,
            think: 100_000_000,
            value_bytes_max: 20_000,
            members: if seed % 4 == 0 { 1 } else { 3 },
            ..Options::steady()
        };
        let report =
            run_with(seed, options, Duration::from_secs(300), false).unwrap_or_else(|f| panic!("{f}"));
        let count = |what: &str| report.counters.get(what).copied().unwrap_or(0);
        freed += count("disk freed");
        refused += count("refused for lack of space");
        written += count("put");
        if freed >= wanted {
            break;
        }
    }
    println!("{freed} cycles, {refused} calls refused, {written} puts");
    assert!(freed >= wanted, "{freed} cycles of {wanted}");
    assert!(refused > wanted, "disks were full: {refused}");
    assert!(written > 20 * wanted, "writes return: {written}");
}
