//! Non-raft requests between members.

use std::{
    io::{BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    thread,
    time::Duration,
};

use node::{PeerAddress, Peers};
use tokio::{task::JoinSet, time::timeout};
use types::MemberId;

use super::{harness::TestMember, listener::bind};

const LEADER: MemberId = MemberId(0xb);

/// Responds that the leases no longer exist, but only after `count` requests are in progress. Returns the
/// connections, because closing them early would lose the responses.
fn answer_together(socket: &TcpListener, count: usize) -> Vec<TcpStream> {
    let mut asked = Vec::new();
    while asked.len() < count {
        let (stream, _) = socket.accept().unwrap();
        let mut line = String::new();
        // The transport also sends other requests, which get no response here.
        if BufReader::new(&stream).read_line(&mut line).is_ok() && line.starts_with("POST /leases ") {
            asked.push(stream);
        }
    }
    for stream in &mut asked {
        stream.write_all(b"HTTP/1.1 404 Not Found\r\ncontent-length: 15\r\n\r\nlease not found").unwrap();
    }
    asked
}

#[tokio::test]
async fn many_leases_are_renewed_at_once() {
    const LEASES: usize = 100;
    let (socket, address) = bind();
    let leader = thread::spawn(move || answer_together(&socket, LEASES));
    let mut follower = TestMember::start(0xa);
    follower.transport.set_peers(vec![PeerAddress { id: LEADER, urls: vec![format!("http://{address}")] }]);
    let questions = follower.transport.questions();
    let mut renewals = JoinSet::new();
    for lease in 1..=LEASES as i64 {
        let questions = questions.clone();
        renewals.spawn(async move { questions.renew(LEADER, lease).await });
    }
    let answers = timeout(Duration::from_secs(20), renewals.join_all()).await;
    assert_eq!(answers.expect("no renewal waits for another"), [Some(0); LEASES]);
    assert_eq!(leader.join().unwrap().len(), LEASES);
}
