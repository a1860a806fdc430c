//! Runs every target with its seeds and some mutations of them. `cargo xtask fuzz` does the same for longer,
//! and guided by code coverage.

use std::{
    env,
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

use fuzz::{
    TARGETS, Target, check,
    mutate::{Random, mutated},
};

/// Number of mutations for each target, unless `FUZZ_RUNS` overrides it. `FUZZ_TARGET` chooses the
/// targets by name prefix.
const RUNS: u64 = 300;
/// Deeply nested messages need a large stack.
const STACK_BYTES: usize = 64 << 20;

fn findings(target: &Target) -> Vec<String> {
    let seeds = (target.seeds)();
    assert!(!seeds.is_empty(), "{} has no seeds", target.name);
    // Warm up: the first run allocates memory that is never freed.
    for seed in &seeds {
        let _ = check::run(target, seed);
    }
    let mut found: Vec<String> = Vec::new();
    let mut judge = |input: &[u8]| {
        if let Err(finding) = check::run(target, input) {
            let shown: String = input.iter().take(300).map(|byte| format!("{byte:02x}")).collect();
            found.push(format!("{}: {finding}\n  {} bytes: {shown}", target.name, input.len()));
        }
        found.len() < 5
    };
    for seed in &seeds {
        judge(seed);
    }
    for number in 0..env::var("FUZZ_RUNS").map_or(RUNS, |runs| runs.parse().expect("FUZZ_RUNS is a number")) {
        if !judge(&mutated(&seeds, &mut Random::new(number + 1), target.len_max)) {
            break;
        }
    }
    found
}

#[test]
fn all_targets_pass() {
    let prefix = env::var("FUZZ_TARGET").unwrap_or_default();
    let targets: Vec<&Target> = TARGETS.iter().filter(|target| target.name.starts_with(&prefix)).collect();
    assert!(!targets.is_empty(), "no target begins with {prefix:?}");
    let next = AtomicUsize::new(0);
    let mut found = Vec::new();
    thread::scope(|scope| {
        let work = || {
            let mut found = Vec::new();
            while let Some(target) = targets.get(next.fetch_add(1, Ordering::Relaxed)) {
                found.extend(findings(target));
            }
            found
        };
        let workers: Vec<_> = (0..2)
            .map(|_| thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work).unwrap())
            .collect();
        found.extend(workers.into_iter().flat_map(|worker| worker.join().unwrap()));
    });
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn panics_and_excessive_memory_are_findings() {
    fn run(input: &[u8]) {
        match input {
            [0] => panic!("intended"),
            [1] => drop(vec![0u8; 1 << 20]),
            _ => {}
        }
    }
    let target = Target { name: "t", what: "", run, seeds: Vec::new, memory: fuzz::twice, len_max: 1 };
    assert!(matches!(check::run(&target, &[0]), Err(check::Finding::Panic(text)) if text == "intended"));
    assert!(matches!(check::run(&target, &[1]), Err(check::Finding::Memory(used, _)) if used >= 1 << 20));
    assert_eq!(check::run(&target, &[3]), Ok(()));
}

/// The memory that the server reserves for a request with many operations is enough for them, but not
/// excessive.
#[test]
fn the_reservation_for_operations_is_enough() {
    use prost::Message;
    let bytes = bytes::Bytes::from([0x12, 0].repeat(1 << 20));
    let weight = proto::weight("etcdserverpb.TxnRequest", &bytes);
    fuzz::meter::start();
    let txn = proto::decode::<proto::etcdserverpb::TxnRequest>(bytes.clone()).unwrap();
    let used = fuzz::meter::peak();
    println!(
        "{} operations in {} bytes use {used}, and {weight} are reserved",
        txn.success.len(),
        txn.encoded_len()
    );
    assert!(used > 50 * bytes.len(), "{used}: no reservation would be necessary");
    assert!(used <= weight && weight < 6 * used, "{used} {weight}");
}
