//! Causes faults, one after the other.

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

use crate::chain::{CONTROLLERS, Random, members::Members, network::MEMBERS};

/// Longer than the session TTL, so the leading controller loses its leadership if it is disconnected this long.
const LONG: (u64, u64) = (2500, 4000);
const SHORT: (u64, u64) = (200, 2000);

/// Causes faults for the duration `time`. Returns after the last fault has ended.
pub(crate) fn make(members: &mut Members, mut random: Random, time: Duration) {
    let begun = Instant::now();
    let mut restored = false;
    while begun.elapsed() < time {
        if !restored && begun.elapsed() > time / 2 {
            restored = true;
            println!("{:?}: the cluster is restored from a snapshot", begun.elapsed());
            members.restore();
        }
        let n = random.below(MEMBERS as u64) as usize;
        let short = random.millis(SHORT.0, SHORT.1);
        let at = begun.elapsed();
        match random.below(5) {
            0 => {
                println!("{at:?}: member {n} is killed, and restarted after {short:?}");
                members.kill(n);
                sleep(short);
                members.start_again(n);
            }
            1 => {
                println!("{at:?}: member {n} is paused for {short:?}");
                members.signal(n, "STOP");
                sleep(short);
                members.signal(n, "CONT");
            }
            2 => {
                println!("{at:?}: member {n} is disconnected for {short:?}");
                members.network.cut.send_modify(|cut| cut.members.extend([n]));
                sleep(short);
                members.network.cut.send_modify(|cut| cut.members.clear());
            }
            _ => {
                // Usually the leader is chosen.
                let any = 1 + random.below(CONTROLLERS as u64) as usize;
                let leader = members.network.state().leader;
                let who = if random.below(4) == 0 { any } else { leader.max(1) };
                let long = random.millis(LONG.0, LONG.1);
                println!("{at:?}: controller {who} is disconnected for {long:?}");
                members.network.cut.send_modify(|cut| cut.clients.extend([who]));
                sleep(long);
                members.network.cut.send_modify(|cut| cut.clients.clear());
            }
        }
        sleep(random.millis(100, 1000));
    }
}
