//! Simple tokens: their two forms, the calls that wait for them, and the watches that end with a password.

use std::{
    path::Path,
    rc::Rc,
    sync::{Arc, OnceLock},
    time::Duration,
};

use node::{AuthCall, Caller, Config, Error, Login, Port, RunningMember, TokenKind, WatchInput, WatchOutput};
use proto::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthUserAddRequest, AuthUserChangePasswordRequest,
    AuthUserDeleteRequest, AuthUserGrantRoleRequest, PutRequest, RangeRequest, SnapshotRequest,
    WatchCreateRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
};
use vfs::SimDisk;

use crate::{
    members::{Network, leader, member_config, start_cluster_with, wait_for},
    support::{config, run, start_with},
};

/// Stand-ins for salted hashes, in base64.
const FIRST_HASH: &str = "AAAA";
const SECOND_HASH: &str = "BBBB";

fn change(port: &Port, call: AuthCall) {
    run(port, port.auth(Caller::internal(), call)).unwrap();
}

fn add_admin(port: &Port, name: &str, hash: &str) {
    let add = AuthUserAddRequest { name: name.into(), hashed_password: hash.into(), ..Default::default() };
    change(port, AuthCall::UserAdd(add));
    change(
        port,
        AuthCall::UserGrantRole(AuthUserGrantRoleRequest { user: name.into(), role: "root".into() }),
    );
}

fn enable_auth(port: &Port) {
    add_admin(port, "root", FIRST_HASH);
    add_admin(port, "ann", FIRST_HASH);
    change(port, AuthCall::Enable(AuthEnableRequest {}));
}

fn start(config: Config) -> (RunningMember, Port) {
    let member = start_with(config, Arc::new(SimDisk::new()));
    let port = member.handle().port();
    enable_auth(&port);
    (member, port)
}

fn single() -> Config {
    config(Path::new("/data"))
}

fn log_in(port: &Port, user: &str, prefix: &str) -> String {
    let login = Login { user: user.into(), token_prefix: prefix.into() };
    run(port, port.authenticate(Caller::internal(), login)).unwrap().token.unwrap()
}

fn with_token(token: impl Into<String>) -> Caller {
    Caller { token: Some(token.into()), ..Caller::default() }
}

fn read(port: &Port, caller: Caller) -> impl Future<Output = Result<(), Error>> {
    let reply = port.range(caller, RangeRequest { key: "k".into(), ..Default::default() });
    async { reply.await.map(drop) }
}

fn put(port: &Port) {
    run(port, port.put(Caller::internal(), PutRequest { key: "k".into(), ..Default::default() })).unwrap();
}

/// The index of the last entry.
fn applied(port: &Port) -> u64 {
    run(port, port.status(Caller::internal(), Default::default())).unwrap().raft_applied_index
}

fn create(input: &WatchInput) {
    let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
    input.send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
}

fn watch(port: &Port, caller: Caller) -> WatchOutput {
    let (input, mut output) = port.open_watch(caller);
    create(&input);
    let created = next(port, &mut output);
    assert!(created.created && !created.canceled, "{created:?}");
    output
}

fn next(port: &Port, output: &mut WatchOutput) -> WatchResponse {
    let frame = run(port, output.next()).unwrap().unwrap();
    prost::Message::decode(&[frame.head(), frame.body()].concat()[..]).unwrap()
}

#[test]
fn a_token_names_the_entry_before_its_login_and_is_accepted_in_both_forms() {
    let (member, port) = start(single());
    let before = applied(&port);
    assert_eq!(log_in(&port, "ann", "abc"), format!("abc.{before}"));
    (0..2).for_each(|_| put(&port));
    for (index, is_valid) in [(before - 1, false), (before, true), (before + 1, true), (before + 2, false)] {
        let token = format!("abc.{index}");
        let expected = if is_valid { Ok(()) } else { Err(Error::InvalidToken) };
        assert_eq!(run(&port, read(&port, with_token(&token))), expected, "{token}");
        assert_eq!(member.handle().summary().user_of_token(&token).is_some(), is_valid, "{token}");
    }
    member.stop().unwrap();
}

/// Another member may hand out a token before this one has applied its login.
#[test]
fn a_call_waits_for_the_login_of_its_token() {
    let (member, port) = start(single());
    for ahead in [0, 1] {
        let prefix = format!("abc{ahead}");
        let early = read(&port, with_token(format!("{prefix}.{}", applied(&port) + ahead)));
        log_in(&port, "ann", &prefix);
        assert_eq!(run(&port, early), Ok(()), "{ahead}");
    }
    member.stop().unwrap();
}

#[test]
fn the_expired_token_of_the_last_entry_does_not_wait_for_another() {
    // With this tick, the request timeout is longer than the timeout of the test.
    let tick = Duration::from_secs(1);
    let (member, port) =
        start(Config { tokens: TokenKind::Simple { ttl: Duration::ZERO }, tick, ..single() });
    log_in(&port, "ann", "abc");
    let legacy = with_token(format!("abc.{}", applied(&port)));
    assert_eq!(run(&port, read(&port, legacy)), Err(Error::InvalidToken));
    member.stop().unwrap();
}

#[test]
fn the_user_of_a_call_is_known_after_the_call_has_ended_its_token() {
    let (member, port) = start(single());
    let judged_as = Arc::new(OnceLock::new());
    let caller =
        Caller { judged_as: Some(Arc::clone(&judged_as)), ..with_token(log_in(&port, "ann", "abc")) };
    run(&port, port.auth(caller, AuthCall::Disable(AuthDisableRequest {}))).unwrap();
    assert_eq!(judged_as.get().unwrap(), "ann");
    member.stop().unwrap();
}

#[test]
fn the_memory_of_an_abandoned_call_is_kept_until_the_core_has_answered() {
    let (member, port) = start(single());
    assert!(!port.has_abandoned_calls());
    drop(read(&port, with_token(format!("invented.{}", applied(&port) + 1))));
    assert!(port.has_abandoned_calls());
    let memory = Rc::new(());
    port.keep_until_answered(Rc::clone(&memory));
    assert!(!port.has_abandoned_calls());
    applied(&port);
    assert_eq!(Rc::strong_count(&memory), 2, "the request waits for its token");
    (0..2).for_each(|_| put(&port));
    applied(&port);
    assert_eq!(Rc::strong_count(&memory), 1);
    member.stop().unwrap();
}

#[test]
fn a_watcher_without_memory_is_refused_in_its_turn() {
    let (member, port) = start(single());
    let (input, mut output) = port.open_watch(with_token(format!("abc.{}", applied(&port))));
    create(&input);
    input.send_over_budget();
    create(&input);
    log_in(&port, "ann", "abc");
    let reasons = [(); 3].map(|()| next(&port, &mut output).cancel_reason);
    assert_eq!(reasons, ["", "rpc error: code = ResourceExhausted desc = etcdserver: too many requests", ""]);
    member.stop().unwrap();
}

#[test]
fn a_new_password_ends_the_watches_of_its_tokens_if_that_is_enabled() {
    for end_revoked_watches in [false, true] {
        let (member, port) = start(Config { end_revoked_watches, ..single() });
        let mut by_password = watch(&port, with_token(log_in(&port, "ann", "abc")));
        let mut by_certificate =
            watch(&port, Caller { common_name: Some("ann".into()), ..Caller::default() });
        let mut other = watch(&port, with_token(log_in(&port, "root", "def")));
        let hashed_password = SECOND_HASH.into();
        let request =
            AuthUserChangePasswordRequest { name: "ann".into(), hashed_password, ..Default::default() };
        change(&port, AuthCall::UserChangePassword(request));
        put(&port);
        assert_eq!(next(&port, &mut by_password).canceled, end_revoked_watches);
        assert_eq!(next(&port, &mut by_certificate).events.len(), 1);
        assert_eq!(next(&port, &mut other).events.len(), 1);
        member.stop().unwrap();
    }
}

#[test]
fn a_snapshot_ends_the_watches_of_a_user_that_was_added_again() {
    const NAMES: [&str; 3] = ["a", "b", "c"];
    let network = Network::default();
    let mut members = start_cluster_with(&network, &NAMES, |name| Config {
        snapshot_count: 30,
        snapshot_catchup_entries: 10,
        end_revoked_watches: true,
        ..member_config(name, &NAMES)
    });
    let first = leader(&members);
    let ahead = members[first].port.clone();
    let follower = &members[(first + 1) % 3];
    let behind = follower.port.clone();
    enable_auth(&ahead);
    let mut ann = watch(&behind, with_token(log_in(&behind, "ann", "abc")));
    let mut root = watch(&behind, with_token(log_in(&behind, "root", "def")));
    network.cut(follower.id);
    change(&ahead, AuthCall::UserDelete(AuthUserDeleteRequest { name: "ann".into() }));
    add_admin(&ahead, "ann", SECOND_HASH);
    (0..250).for_each(|_| put(&ahead));
    // A member drops only those entries that are in its file, and a client's snapshot writes them all.
    run(&ahead, ahead.snapshot(Caller::internal(), SnapshotRequest {})).unwrap();
    network.mend(follower.id);
    wait_for("the snapshot", || (network.snapshots() > 0).then_some(()));
    let ended = next(&behind, &mut ann);
    assert!(ended.canceled && ended.events.is_empty(), "{ended:?}");
    assert!(!next(&behind, &mut root).events.is_empty());
    members.iter_mut().for_each(|member| member.stop(&network));
}
