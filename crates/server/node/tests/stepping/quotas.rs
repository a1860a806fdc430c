//! Limits of prefixes and users, and the space of prefixes.

use std::{collections::BTreeMap, pin::pin};

use node::{AuthCall, AuthRejection, Breakdown, Caller, Config, Error, Port, Rejection};
use proto::{
    authpb,
    etcdserverpb::{self as pb, request_op::Request as Op},
};
use quota::{Resource, Usage};
use vfs::SimDisk;

use crate::stepping::{FakePeers, World, config, poll};

const QUOTA_BYTES: u64 = 100_000_000;

/// A leader, and the user of the next calls.
struct Member {
    world: World,
    port: Port,
    caller: Caller,
}

fn put_of(key: &str, len: usize) -> pb::PutRequest {
    pb::PutRequest { key: key.to_owned().into(), value: vec![b'v'; len].into(), ..Default::default() }
}

fn puts(keys: &[&str], len: usize) -> Vec<pb::RequestOp> {
    keys.iter().map(|key| pb::RequestOp { request: Some(Op::RequestPut(put_of(key, len))) }).collect()
}

/// The resource that a call lacks; `None` if it succeeds.
fn lacks<T>(outcome: Result<T, Error>) -> Option<Resource> {
    match outcome {
        Ok(_) => None,
        Err(Error::QuotaExceeded(exceeded)) => Some(exceeded.resource),
        Err(error) => panic!("{error}"),
    }
}

const DENIED: Error = Error::Rejected(Rejection::Auth(AuthRejection::PermissionDenied));

impl Member {
    fn new() -> Member {
        Member::on(SimDisk::new())
    }

    fn on(disk: SimDisk) -> Member {
        Member::with(Config { quota_bytes: Some(QUOTA_BYTES), ..config() }, disk)
    }

    fn with(config: Config, disk: SimDisk) -> Member {
        let mut world = World::with(config, FakePeers::default(), disk);
        world.lead();
        let port = world.member.handle().port();
        Member { world, port, caller: Caller::default() }
    }

    fn run<T>(&mut self, call: impl AsyncFnOnce(Port, Caller) -> T) -> T {
        let mut call = pin!(call(self.port.clone(), self.caller.clone()));
        for _ in 0..1000 {
            if let Some(answer) = poll(&self.port, &mut call) {
                return answer;
            }
            self.world.settle();
            self.world.wait(1);
        }
        panic!("the call is not answered");
    }

    fn pass(&mut self, millis: u64) {
        for _ in 0..millis / 50 {
            self.world.wait(50);
            self.world.settle();
        }
    }

    fn limit(&mut self, target: &str, limit: &str) {
        let put = pb::PutRequest {
            value: limit.to_owned().into(),
            ..put_of(&format!("mainstay/quota/{target}"), 0)
        };
        self.run(async |port, caller| port.put(caller, put).await).unwrap();
    }

    fn put(&mut self, key: &str, len: usize) -> Result<pb::PutResponse, Error> {
        self.run(async |port, caller| port.put(caller, put_of(key, len)).await)
    }

    fn txn(
        &mut self,
        success: Vec<pb::RequestOp>,
        failure: Vec<pb::RequestOp>,
    ) -> Result<pb::TxnResponse, Error> {
        self.run(async |port, caller| {
            port.txn(caller, pb::TxnRequest { compare: Vec::new(), success, failure }).await
        })
    }

    fn delete(&mut self, key: &str, end: &str) -> Result<i64, Error> {
        let key = key.to_owned().into();
        let range_end = end.to_owned().into();
        let request = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
        self.run(async |port, caller| port.delete_range(caller, request).await).map(|reply| reply.deleted)
    }

    fn revision(&self) -> i64 {
        self.world.member.figures().unwrap().revision
    }

    fn compact(&mut self) {
        let request = pb::CompactionRequest { revision: self.revision(), physical: true };
        self.run(async |port, caller| port.compact(caller, request).await).unwrap();
    }

    fn usage(&mut self, prefix: &str, max: usize) -> Result<Breakdown, Error> {
        self.run(async |port, caller| port.usage(caller, prefix.as_bytes(), max).await)
    }

    /// The names of the limits that the caller sees, with the use of their first resource.
    fn report(&mut self) -> Vec<(String, u64)> {
        let report = self.run(async |port, caller| port.quotas(caller).await).unwrap();
        let rules = report.rules.into_iter();
        rules.map(|rule| (String::from_utf8(rule.target.name.0).unwrap(), rule.gauges[0].used)).collect()
    }

    /// Enables authentication. Each user may read and write one range.
    fn add_users(&mut self, users: &[(&str, &str, &str)]) {
        let mut calls = Vec::new();
        for (name, key, end) in users.iter().chain(&[("root", "\0", "\0")]) {
            let name = name.to_string();
            let options = Some(authpb::UserAddOptions { no_password: true });
            let perm = authpb::Permission {
                perm_type: authpb::permission::Type::Readwrite.into(),
                key: key.to_string().into(),
                range_end: end.to_string().into(),
            };
            calls.extend([
                AuthCall::UserAdd(pb::AuthUserAddRequest {
                    name: name.clone(),
                    options,
                    ..Default::default()
                }),
                AuthCall::RoleAdd(pb::AuthRoleAddRequest { name: name.clone() }),
                AuthCall::RoleGrantPermission(pb::AuthRoleGrantPermissionRequest {
                    name: name.clone(),
                    perm: Some(perm),
                }),
                AuthCall::UserGrantRole(pb::AuthUserGrantRoleRequest { user: name.clone(), role: name }),
            ]);
        }
        for call in calls.into_iter().chain([AuthCall::Enable(pb::AuthEnableRequest {})]) {
            self.run(async |port, caller| port.auth(caller, call).await).unwrap();
        }
        self.log_in("root");
    }

    fn log_in(&mut self, user: &str) {
        self.caller = Caller { common_name: Some(user.to_owned()), ..Caller::default() };
    }
}

#[test]
fn a_rewritten_key_fills_only_its_prefix_and_leaves_the_margin() {
    let mut member = Member::new();
    member.limit("each//t/", "bytes=1%");
    member.put("/t/a/calm", 500).unwrap();
    let written = (0..100).take_while(|_| member.put("/t/a/hot", 100_000).is_ok()).count();
    assert_eq!(written, 9);

    let revision = member.revision();
    let text = member.put("/t/a/hot", 100_000).unwrap_err().to_string();
    assert!(
        text.starts_with(
            r#"quota exceeded: "/t/a/" has 901 kB, and 100 kB more would exceed its limit of 1.0 MB"#
        ),
        "{text}"
    );
    assert!(text.ends_with("`mainstay quota set --bytes SIZE --each /t/`"), "{text}");
    assert_eq!(lacks(member.put("/t/a/new", 100_000)), Some(Resource::Bytes));
    assert_eq!(member.revision(), revision);
    assert!(member.world.member.handle().summary().alarms().is_empty());

    assert_eq!(lacks(member.put("/t/b/new", 100_000)), None);
    assert_eq!(lacks(member.put("/t/a/calm", 400_000)), Some(Resource::Bytes), "beyond the margin");
    assert_eq!(lacks(member.put("/t/a/calm", 300_000)), None, "within the margin");
    assert_eq!(lacks(member.put("/t/a/new", 1)), Some(Resource::Bytes));
    assert_eq!(member.delete("/t/a/calm", ""), Ok(1));
    assert_eq!(lacks(member.put("/t/a/new", 1)), Some(Resource::Bytes), "the history remains");
    member.compact();
    assert_eq!(lacks(member.put("/t/a/new", 100_000)), None);
}

#[test]
fn keys_are_limited_at_every_level_and_a_child_can_have_its_own_limit() {
    let mut member = Member::new();
    member.limit("each/t/", "keys=1");
    member.limit("prefix/t/", "keys=4");
    assert_eq!(
        ["t/a/1", "t/a/1", "t/a/2"].map(|key| lacks(member.put(key, 1))),
        [None, None, Some(Resource::Keys)]
    );
    member.limit("prefix/t/a/", "keys=2");
    assert_eq!(["t/a/2", "t/a/3"].map(|key| lacks(member.put(key, 1))), [None, Some(Resource::Keys)]);
    assert_eq!(
        ["t/b/1", "t/leaf", "t/c/1", "u"].map(|key| lacks(member.put(key, 1))),
        [None, None, Some(Resource::Keys), None]
    );
    assert_eq!(member.report(), [("t/".into(), 4), ("t/a/".into(), 2), ("t/".into(), 1)]);

    assert_eq!(member.delete("mainstay/quota/prefix/", "mainstay/quota/prefix0"), Ok(2));
    assert_eq!(["t/c/1", "t/a/3"].map(|key| lacks(member.put(key, 1))), [None, Some(Resource::Keys)]);
    member.limit("each/t/", "nonsense");
    assert_eq!(lacks(member.put("t/a/3", 1)), None);
    assert_eq!(member.run(async |port, caller| port.quotas(caller).await).unwrap().ignored.len(), 1);
}

#[test]
fn a_transaction_is_charged_its_larger_branch() {
    let mut member = Member::new();
    member.limit("prefix/a/", "keys=2 bytes=10kB");
    assert_eq!(lacks(member.txn(Vec::new(), puts(&["a/1", "a/2", "a/3"], 1))), Some(Resource::Keys));
    let inner = pb::TxnRequest { success: puts(&["a/2"], 6000), ..Default::default() };
    let nested =
        [puts(&["a/1"], 6000), vec![pb::RequestOp { request: Some(Op::RequestTxn(inner)) }]].concat();
    assert_eq!(lacks(member.txn(nested, Vec::new())), Some(Resource::Bytes));
    assert_eq!(lacks(member.txn(puts(&["a/1", "a/2", "b"], 4000), puts(&["a/3", "a/4"], 4000))), None);

    let kept = || pb::PutRequest { ignore_value: true, ..put_of("a/1", 0) };
    let outcomes = [0, 1].map(|_| lacks(member.run(async |port, caller| port.put(caller, kept()).await)));
    assert_eq!(outcomes, [None, Some(Resource::Bytes)], "a kept value is written again");
}

#[test]
fn writes_in_flight_count() {
    let mut member = Member::new();
    member.limit("prefix/a/", "bytes=10kB");
    let port = member.port.clone();
    let mut calls: Vec<_> =
        (0..50).map(|n| Box::pin(port.put(Caller::default(), put_of(&format!("a/{n}"), 1000)))).collect();
    assert!(calls.iter_mut().all(|call| poll(&port, &mut pin!(call)).is_none()));
    member.world.settle();
    let outcomes = calls.iter_mut().map(|call| lacks(poll(&port, &mut pin!(call)).unwrap()));
    assert_eq!(outcomes.filter(Option::is_none).count(), 9);
}

#[test]
fn a_lost_write_frees_its_reservation() {
    let mut member = Member::new();
    member.limit("prefix/a/", "keys=1");
    let port = member.port.clone();
    let mut lost = pin!(port.put(Caller::default(), put_of("a/lost", 1)));
    assert!(poll(&port, &mut lost).is_none());
    member.world.settle_with(&mut |_| None);
    assert_eq!(lacks(member.put("a/other", 1)), Some(Resource::Keys));
    // A new leader ends the wait of the first client. This member then forwards the next write instead of refusing it.
    member.world.follow(100);
    for _ in 0..400 {
        member.world.wait(50);
        member.world.settle_with(&mut |_| None);
    }
    assert!(poll(&port, &mut lost).is_some_and(|outcome| outcome.is_err()));
    let mut next = pin!(port.put(Caller::default(), put_of("a/other", 1)));
    assert!(poll(&port, &mut next).is_none());
    member.world.settle_with(&mut |_| None);
    assert!(!matches!(poll(&port, &mut next), Some(Err(Error::QuotaExceeded(_)))));
}

#[test]
fn the_write_rate_allows_a_burst_and_then_its_rate() {
    let mut member = Member::new();
    member.limit("prefix/a/", "write-rate=1kB/s");
    member.put("a/calm", 1).unwrap();
    let flood = |member: &mut Member| (0..100).take_while(|_| member.put("a/hot", 950).is_ok()).count();
    assert_eq!(flood(&mut member), 10);
    assert_eq!(lacks(member.put("a/hot", 1)), Some(Resource::WriteRate));
    assert_eq!(lacks(member.put("a/calm", 1)), None, "the margin");
    member.pass(5000);
    assert_eq!(flood(&mut member), 5);
}

#[test]
fn limits_hold_after_a_restart_and_never_lock_root_out() {
    let disk = SimDisk::new();
    let mut member = Member::on(disk.clone());
    member.limit("prefix/", "keys=2");
    member.put("a", 1).unwrap();
    member.pass(2000);
    drop(member);
    let mut member = Member::on(disk);
    assert_eq!(lacks(member.put("b", 1)), Some(Resource::Keys));
    assert_eq!(["mainstay/backup/x", "compact_rev_key"].map(|key| lacks(member.put(key, 1))), [None, None]);
    member.limit("prefix/other", "keys=1");
}

#[test]
fn only_root_changes_limits_and_users_see_only_their_own() {
    let mut member = Member::new();
    member.add_users(&[("ann", "t/a/", "t/a0"), ("wide", "\0", "\0")]);
    member.log_in("wide");
    assert_eq!(member.delete("\0", "\0"), Ok(0), "as in etcd, while there are no limits");
    member.log_in("root");
    for (target, limit) in [("prefix/t/b/", "keys=2"), ("each/t/", "keys=9"), ("user/wide", "leases=1")] {
        member.limit(target, limit);
    }
    member.txn(puts(&["t/a/1", "t/b/1", "t/b/2", "t/c/1", "t/c/2"], 1), Vec::new()).unwrap();

    member.log_in("wide");
    assert_eq!(member.put("mainstay/quota/prefix/x", 0).err(), Some(DENIED));
    assert_eq!(member.txn(puts(&["x"], 0), puts(&["mainstay/quota/each/t/"], 0)).err(), Some(DENIED));
    assert_eq!(member.delete("mainstay/quota/each/t/", ""), Err(DENIED));
    assert_eq!(member.delete("\0", "\0"), Err(DENIED));
    assert_eq!(member.delete("mainstay/quota0", "n"), Ok(0));
    member.log_in("root");
    member
        .txn(puts(&["mainstay/removed/db3", "mainstay/backup/a", "mainstay/backup/b"], 0), Vec::new())
        .unwrap();
    member.log_in("wide");
    for key in ["mainstay/removed/db3", "mainstay/removed/db1", "mainstay/backup/a"] {
        assert_eq!((member.put(key, 0).err(), member.delete(key, "")), (Some(DENIED), Err(DENIED)), "{key}");
    }
    assert_eq!(member.delete("mainstay/quota0", "n"), Err(DENIED), "it would take a mark");
    assert_eq!(member.delete("mainstay/backup/", "mainstay/backup0"), Err(DENIED));
    assert_eq!(member.delete("m", "mainstay/c"), Ok(2), "the backup's keys come back by themselves");
    assert_eq!(member.put("mainstay/restart/hold", 0).err(), None);

    member.log_in("ann");
    assert_eq!(member.put("t/b/3", 1).err(), Some(DENIED), "and not the use of another's prefix");
    assert_eq!(member.report(), [("t/".into(), 1)]);
    let seen = member.usage("t/", 10).unwrap();
    assert_eq!((seen.is_partial, seen.total.keys, seen.children.len()), (true, 1, 1));
    assert!(!member.usage("t/a/", 10).unwrap().is_partial);
    assert_eq!(member.usage("t/b/", 10).err(), Some(DENIED));
}

#[test]
fn leases_are_limited_for_each_user() {
    let disk = SimDisk::new();
    let mut member = Member::on(disk.clone());
    member.add_users(&[("ann", "a", "b")]);
    let grant =
        |member: &mut Member, id| {
            lacks(member.run(async |port, caller| {
                port.lease_grant(caller, pb::LeaseGrantRequest { id, ttl: 600 }).await
            }))
        };
    member.log_in("ann");
    assert_eq!(grant(&mut member, 1), None);
    member.log_in("root");
    member.limit("user/ann", "leases=2");
    assert_eq!([7, 8, 9].map(|id| grant(&mut member, id)), [None; 3]);
    member.log_in("ann");
    assert_eq!([2, 3].map(|id| grant(&mut member, id)), [None, Some(Resource::Leases)]);
    member
        .run(async |port, caller| port.lease_revoke(caller, pb::LeaseRevokeRequest { id: 1 }).await)
        .unwrap();
    assert_eq!([3, 4].map(|id| grant(&mut member, id)), [None, Some(Resource::Leases)]);

    // The database has all grants by then, so the start applies none of them again.
    member.pass(1000);
    let mut member = Member::on(disk.crash(vfs::CrashPlan::LoseUnsynced));
    member.log_in("ann");
    assert_eq!(grant(&mut member, 4), Some(Resource::Leases));
    member
        .run(async |port, caller| port.lease_revoke(caller, pb::LeaseRevokeRequest { id: 3 }).await)
        .unwrap();
    assert_eq!([4, 5].map(|id| grant(&mut member, id)), [None, Some(Resource::Leases)]);
}

#[test]
fn short_keys_at_the_ends_do_not_hide_long_ones() {
    let memory = node::MemoryShares::of(Some(400_000));
    let mut member = Member::with(Config { memory, ..config() }, SimDisk::new());
    member
        .run(async |port, caller| port.lease_grant(caller, pb::LeaseGrantRequest { id: 1, ttl: 600 }).await)
        .unwrap();
    let mut attach = |key: String| {
        member
            .run(async |port, caller| port.put(caller, pb::PutRequest { lease: 1, ..put_of(&key, 1) }).await)
    };
    (0..20).for_each(|n| _ = attach(format!("a{n}")).unwrap());
    (0..236).for_each(|n| _ = attach(format!("b{n:0500}")).unwrap());
    assert_eq!(attach("c".into()).err(), Some(Error::LeaseTooLarge { keys_max: 256 }));
    member.put("c", 1).unwrap();
    assert!(matches!(member.delete("a", "d"), Err(Error::DeletionTooLarge { keys: 257, .. })));
    // Values do not count.
    (0..300).for_each(|n| _ = member.put(&format!("d{n}"), 500).unwrap());
    assert_eq!(member.delete("d", "e"), Ok(300));
}

#[test]
fn deletions_and_leases_stay_within_the_memory_limit() {
    let memory = node::MemoryShares::of(Some(400_000));
    let mut member = Member::with(Config { memory, ..config() }, SimDisk::new());
    member
        .run(async |port, caller| port.lease_grant(caller, pb::LeaseGrantRequest { id: 1, ttl: 600 }).await)
        .unwrap();
    let mut attach = |n: u64| {
        member.run(async |port, caller| {
            port.put(caller, pb::PutRequest { lease: 1, ..put_of(&format!("a{n:03}"), 1) }).await
        })
    };
    let refused = (0..1000).find_map(|n| Some((n, attach(n).err()?)));
    let Some((attached, Error::LeaseTooLarge { keys_max })) = refused else { panic!("{refused:?}") };
    assert_eq!(attached, keys_max);
    assert!(attach(0).is_ok(), "a key of the lease can still be written");
    (0..100).for_each(|n| _ = member.put(&format!("b{n:03}"), 1).unwrap());

    let too_large = Error::DeletionTooLarge { keys: attached + 100, keys_max };
    assert_eq!(member.delete("a", "\0"), Err(too_large.clone()));
    let delete = |key: &'static str, end: &'static str| pb::RequestOp {
        request: Some(Op::RequestDeleteRange(pb::DeleteRangeRequest {
            key: key.into(),
            range_end: end.into(),
            prev_kv: false,
        })),
    };
    assert_eq!(member.txn(vec![delete("b", "c"), delete("a", "az")], Vec::new()).err(), Some(too_large));
    // A key counts once. The next write waits for the backend, and is then applied.
    member.txn(vec![delete("a", "b"), delete("a1", "a9")], Vec::new()).unwrap();
    assert_eq!(member.delete("a", "\0"), Ok(100));
}

/// Without the memory to detach a list, it blocks compactions until the space is needed.
#[test]
fn a_list_that_cannot_be_detached_gives_way_to_writes() {
    let mut config = Config { quota_bytes: Some(2 << 20), ..config() };
    config.memory.detached_rows = 0;
    config.work_limits.slice_rows = 2;
    let mut member = Member::with(config, SimDisk::new());
    member.txn(puts(&["a1", "a2", "a3", "a4", "a5"], 10), Vec::new()).unwrap();
    for (rounds, expected) in [(3, Ok(())), (60, Err(Error::Rejected(Rejection::Compacted)))] {
        let list = pb::RangeRequest { key: "a".into(), range_end: "b".into(), ..Default::default() };
        let mut reply = member.run(async |port, caller| port.range(caller, list).await).unwrap();
        for _ in 0..rounds {
            member.put("busy", 50_000).unwrap();
            let request = pb::CompactionRequest { revision: member.revision(), physical: false };
            member.run(async |port, caller| port.compact(caller, request).await).unwrap();
            member.pass(400);
        }
        assert_eq!(member.run(async |_, _| reply.fill(&mut Vec::new(), usize::MAX).await), expected);
    }
}

/// There are enough keys for several steps, both among single keys and within one prefix.
#[test]
fn a_scan_in_steps_adds_up_all_rows() {
    let mut member = Member::new();
    let mut expected: BTreeMap<Vec<u8>, Usage> = BTreeMap::new();
    let keys: Vec<String> = (0..5000)
        .flat_map(|n| [format!("p/{n:04}"), format!("p/big/{n}"), format!("p/{:02}/{n}", n % 90)])
        .collect();
    for (round, keys) in [&keys[..], &keys[..9000]].into_iter().enumerate() {
        // Only the second round is recent.
        member.pass(round as u64 * 310_000);
        for chunk in keys.chunks(500) {
            member.txn(puts(&chunk.iter().map(String::as_str).collect::<Vec<_>>(), 10), Vec::new()).unwrap();
            for key in chunk {
                // All numbers of these rows are below 128.
                let bytes = quota::stored_len(key.len() as u32 + 20);
                let name = quota::child_of(key.as_bytes(), 2).unwrap_or(key.as_bytes());
                *expected.entry(name.to_vec()).or_default() += match round {
                    0 => Usage { keys: 1, live_bytes: bytes, ..Usage::default() },
                    _ => Usage { history_bytes: bytes, recent_bytes: bytes, ..Usage::default() },
                };
            }
        }
    }
    let all = member.usage("p/", usize::MAX).unwrap();
    assert!(all.children.is_sorted_by(|a, b| a.usage.bytes() >= b.usage.bytes()));
    assert!(
        all.children.iter().map(|child| (child.name.0.clone(), child.usage)).collect::<BTreeMap<_, _>>()
            == expected
    );
    let few = member.usage("p/", 2).unwrap();
    assert_eq!(
        (&few.children[..], few.total, few.omitted),
        (&all.children[..2], all.total, expected.len() as u64 - 2)
    );
}
