use super::*;

fn refused(code: u32, message: &str) -> Failure {
    Failure::Refused { code, message: message.to_owned() }
}

fn retry(reconnect: bool, in_doubt: bool) -> Next {
    Next::Retry { reconnect, in_doubt }
}

#[test]
fn a_write_is_in_doubt_unless_it_was_certainly_not_executed() {
    for (failure, read, write) in [
        (Failure::NotSent("x".into()), retry(true, false), retry(true, false)),
        (Failure::Broken("x".into()), retry(true, false), retry(true, true)),
        (refused(14, "etcdserver: no leader"), retry(false, false), retry(false, false)),
        (refused(2, "raft proposal dropped"), retry(false, false), retry(false, false)),
        (refused(2, TOO_MANY_REQUESTS), retry(false, false), retry(false, false)),
        (refused(8, TOO_MANY_REQUESTS), retry(false, false), retry(false, false)),
        (Failure::Overloaded, retry(false, false), retry(false, true)),
        (refused(14, "etcdserver: request timed out"), retry(false, false), retry(false, true)),
        (refused(1, "context canceled"), retry(false, false), retry(false, true)),
        (refused(4, "context deadline exceeded"), retry(false, false), retry(false, true)),
        (refused(16, "etcdserver: invalid auth token"), Next::LogIn, Next::LogIn),
        (refused(7, "etcdserver: permission denied"), Next::Fail, Next::Fail),
    ] {
        assert_eq!(failure.next(Class::Read, Asker::User, RetryMode::Persistent), read, "{failure:?}");
        assert_eq!(failure.next(Class::Write, Asker::User, RetryMode::Persistent), write, "{failure:?}");
    }
    let stale = refused(16, "etcdserver: invalid auth token");
    assert_eq!(stale.next(Class::Read, Asker::Nameless, RetryMode::Persistent), Next::Fail);
    // A login can also fail with this message, and must then not wait for another login.
    for (asker, next) in
        [(Asker::User, Next::LogIn), (Asker::Nameless, Next::Again), (Asker::Foreign, Next::Fail)]
    {
        assert_eq!(refused(3, OUTDATED).next(Class::Write, asker, RetryMode::Persistent), next);
    }
}

#[test]
fn a_final_error_leaves_doubt_unless_it_proves_that_nothing_was_written() {
    for (failure, in_doubt) in [
        (refused(7, "etcdserver: permission denied"), false),
        (refused(8, "etcdserver: mvcc: database space exceeded"), false),
        (refused(8, "mainstay: the transaction was applied, but its reply is not sent"), true),
        (refused(2, "storage: page 7 has a wrong checksum"), true),
        (Failure::ReplyTooLarge { bytes: 2, max: 1 }, true),
        // Through etcd's proxy, which changes the code.
        (refused(2, "etcdserver: permission denied"), false),
        (refused(2, "etcdserver: request timed out"), true),
    ] {
        assert_eq!(failure.leaves_doubt(Class::Write), in_doubt, "{failure:?}");
        assert!(!failure.leaves_doubt(Class::Read));
    }
    // Tools and the proxy pass the code and the message on.
    let Failure::Refused { code, message } = Failure::Overloaded.of_class(Class::Write) else {
        panic!("no answer")
    };
    assert_eq!(Fate::of(code, &message), Fate::Unknown);
}

#[test]
fn a_servers_reply_is_final_for_tools() {
    for (failure, read, write) in [
        (Failure::NotSent("x".into()), retry(true, false), retry(true, false)),
        (refused(9, LEARNER), retry(false, false), retry(false, false)),
        (refused(14, "etcdserver: no leader"), retry(false, false), retry(false, false)),
        (
            refused(14, "etcdserver: request timed out, possibly due to connection lost"),
            retry(false, false),
            Next::Fail,
        ),
        (refused(8, "etcdserver: too many requests"), Next::Fail, Next::Fail),
        (refused(4, "context deadline exceeded"), Next::Fail, Next::Fail),
    ] {
        assert_eq!(failure.next(Class::Read, Asker::Nameless, RetryMode::Plain), read, "{failure:?}");
        assert_eq!(failure.next(Class::Write, Asker::Nameless, RetryMode::Plain), write, "{failure:?}");
    }
}

#[test]
fn a_failed_check_for_a_leader_leaves_no_doubt() {
    let timed_out = refused(14, "etcdserver: request timed out");
    assert!(timed_out.may_pass() && !refused(7, "etcdserver: permission denied").may_pass());
    let after = timed_out.of_question().next(Class::Write, Asker::Nameless, RetryMode::Plain);
    assert_eq!(after, retry(false, false));
    // A learner's refusal is kept unchanged, because the call gives up if all members are learners.
    assert_eq!(refused(9, LEARNER).of_question(), refused(9, LEARNER));
}

#[test]
fn a_call_ends_when_waiting_does_not_help() {
    let secs = Duration::from_secs;
    let after = |failures: &[Failure]| {
        let mut tally = Tally::default();
        failures.iter().for_each(|failure| tally.add(failure));
        tally
    };
    let gone = || Failure::NotSent("x".into());
    let some = RetryLimits { unreached: secs(3), refusals: 2, ..RetryLimits::NONE };
    for (failures, retry_limits, over) in [
        (vec![gone(), gone()], some, false),
        (vec![gone(), gone()], RetryLimits::NONE, true),
        (vec![refused(14, "x"), gone()], some, false),
        (vec![refused(14, "x"), refused(14, "x")], some, true),
        (vec![refused(14, "x"), refused(14, "x")], RetryLimits::ENDLESS, false),
        (vec![refused(9, LEARNER), refused(9, LEARNER)], RetryLimits::ENDLESS, true),
        (vec![refused(9, LEARNER), gone()], RetryLimits::ENDLESS, false),
        // A new leader is expected soon.
        (vec![refused(14, "etcdserver: leader changed").of_question(), gone()], RetryLimits::NONE, false),
    ] {
        assert_eq!(after(&failures).is_over(2, retry_limits, secs(1)), over, "{failures:?} {retry_limits:?}");
    }
    assert!(after(&[gone()]).is_over(1, some, secs(4)));
    assert!(after(&[]).is_over(0, RetryLimits::ENDLESS, secs(0)), "there is nobody to ask");
}

#[test]
fn pauses_grow_to_a_bound() {
    let mut pause = Pause::default();
    let pauses: Vec<_> = (0..40).map(|_| pause.next().as_millis()).collect();
    assert_eq!(pauses[..7], [20, 40, 80, 160, 320, 500, 500]);
    assert_eq!(pauses[39], 500);
}
