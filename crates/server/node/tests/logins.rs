//! Tokens: the calls that wait for them, and what ends with a password.

use std::{
    path::Path,
    rc::Rc,
    sync::{Arc, OnceLock},
    time::Duration,
};

use node::{
    AuthCall, AuthRejection, Caller, Claims, Config, Error, Login, LoginClaim, PasswordDigest, Port,
    Rejection, RunningMember, Subject, TokenKind, WatchInput, WatchOutput,
};
use proto::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthUserAddRequest, AuthUserChangePasswordRequest,
    AuthUserDeleteRequest, AuthUserGrantRoleRequest, AuthUserListRequest, LeaseGrantRequest, PutRequest,
    RangeRequest, SnapshotRequest, StatusRequest, WatchCreateRequest, WatchRequest, WatchResponse,
    watch_request::RequestUnion,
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

fn new_password(hash: &str) -> AuthCall {
    let hashed_password = hash.into();
    AuthCall::UserChangePassword(AuthUserChangePasswordRequest {
        name: "ann".into(),
        hashed_password,
        ..Default::default()
    })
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
fn a_token_names_the_entry_before_its_login() {
    let (member, port) = start(single());
    let before = applied(&port);
    assert_eq!(log_in(&port, "ann", "abc"), format!("abc.{before}"));
    (0..2).for_each(|_| put(&port));
    for (index, is_valid) in [(before - 1, false), (before, true), (before + 1, false)] {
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
    let early = read(&port, with_token(format!("abc.{}", applied(&port))));
    log_in(&port, "ann", "abc");
    assert_eq!(run(&port, early), Ok(()));
    member.stop().unwrap();
}

#[test]
fn the_expired_token_of_the_last_entry_does_not_wait_for_another() {
    // With this tick, the request timeout is longer than the timeout of the test.
    let tick = Duration::from_secs(1);
    let (member, port) =
        start(Config { tokens: TokenKind::Simple { ttl: Duration::ZERO }, tick, ..single() });
    let expired = with_token(log_in(&port, "ann", "abc"));
    assert_eq!(run(&port, read(&port, expired)), Err(Error::InvalidToken));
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
fn a_new_password_ends_the_watches_of_its_tokens_unless_that_is_disabled() {
    for end_revoked_watches in [false, true] {
        let (member, port) = start(Config { end_revoked_watches, ..single() });
        let mut by_password = watch(&port, with_token(log_in(&port, "ann", "abc")));
        let mut by_certificate =
            watch(&port, Caller { common_name: Some("ann".into()), ..Caller::default() });
        let mut other = watch(&port, with_token(log_in(&port, "root", "def")));
        put(&port);
        change(&port, new_password(SECOND_HASH));
        put(&port);
        assert_eq!(next(&port, &mut by_password).events.len(), 1);
        let end = run(&port, by_password.next()).unwrap().err();
        assert_eq!(end, end_revoked_watches.then_some(Error::WatchNeedsLogin));
        for output in [&mut by_certificate, &mut other] {
            assert_eq!([(); 2].map(|()| next(&port, output).events.len()), [1, 1]);
        }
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
    assert_eq!(run(&behind, ann.next()).unwrap().err(), Some(Error::WatchNeedsLogin));
    assert!(!next(&behind, &mut root).events.is_empty());
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// A caller with a signed token of ann's current password.
fn signed(port: &Port) -> Caller {
    let hash = run(port, port.credentials(Caller::internal(), "ann".into())).unwrap().hash;
    let login = Login { user: "ann".into(), token_prefix: String::new() };
    let applied = run(port, port.authenticate(Caller::internal(), login)).unwrap();
    let claims = Claims {
        subject: Subject { user: "ann".into(), revision: applied.auth_revision },
        expires_unix_ms: None,
        login: Some(LoginClaim { password: PasswordDigest::of(&hash), index: applied.index }),
    };
    Caller { claims: Some(claims), ..with_token("signed") }
}

#[test]
fn a_signed_token_ends_with_its_password_and_one_of_etcd_with_any_change() {
    let (member, port) = start(Config { tokens: TokenKind::Signed, ..single() });
    let ours = signed(&port);
    let mut of_etcd = ours.clone();
    of_etcd.claims.as_mut().unwrap().login = None;
    let list = |caller: &Caller| {
        run(&port, port.auth(caller.clone(), AuthCall::UserList(AuthUserListRequest {}))).err()
    };
    assert_eq!([&ours, &of_etcd].map(list), [None, None]);
    add_admin(&port, "bob", FIRST_HASH);
    assert_eq!([&ours, &of_etcd].map(list), [None, Some(Rejection::Auth(AuthRejection::OldRevision).into())]);
    change(&port, new_password(SECOND_HASH));
    let before = applied(&port);
    assert_eq!(list(&ours), Some(Error::InvalidToken));
    assert_eq!(applied(&port), before, "nothing is proposed");
    member.stop().unwrap();
}

#[test]
fn a_member_that_is_behind_refuses_the_old_password_and_accepts_the_new_one() {
    const NAMES: [&str; 3] = ["a", "b", "c"];
    let network = Network::default();
    let mut members = start_cluster_with(&network, &NAMES, |name| Config {
        tokens: TokenKind::Signed,
        ..member_config(name, &NAMES)
    });
    let first = leader(&members);
    let ahead = members[first].port.clone();
    let follower = &members[(first + 1) % 3];
    let behind = follower.port.clone();
    enable_auth(&ahead);
    let old = signed(&behind);
    network.cut(follower.id);
    change(&ahead, new_password(SECOND_HASH));
    let grant = |caller| behind.lease_grant(caller, LeaseGrantRequest { id: 0, ttl: 60 });
    let (with_old, with_new) = (grant(old.clone()), grant(signed(&ahead)));
    let set_again = behind.auth(old.clone(), new_password(FIRST_HASH));
    // It has received the calls above, and needs no quorum for this one.
    run(&behind, behind.status(old, StatusRequest {})).unwrap();
    network.mend(follower.id);
    assert_eq!(run(&behind, set_again).err(), Some(Error::InvalidToken));
    assert_eq!(run(&behind, with_old).err(), Some(Error::InvalidToken));
    run(&behind, with_new).unwrap();
    members.iter_mut().for_each(|member| member.stop(&network));
}
