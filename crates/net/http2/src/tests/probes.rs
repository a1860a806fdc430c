//! When bandwidth probes are answered.

use super::{Client, LIMITS, ok};
use crate::{
    Reply, frame,
    probes::{PROBE, PROMPT_PROBES},
};

impl Client {
    /// The payloads of the pings that were answered since the last call.
    fn answers(&mut self) -> Vec<Vec<u8>> {
        self.0.answer_probe_if_due();
        let is_answer = |found: &super::Frame| (found.0, found.1) == (frame::PING, frame::ACK);
        self.read().into_iter().filter(is_answer).map(|found| found.3).collect()
    }

    /// Sends probes until one waits. Returns how many were answered.
    fn prompt_probes(&mut self) -> u32 {
        let is_answered = |_: &u32| {
            self.send(frame::PING, 0, 0, PROBE);
            self.answers() == [PROBE]
        };
        (0..2 * PROMPT_PROBES).take_while(is_answered).count() as u32
    }
}

/// A connection with a waiting probe, and a reply that has begun.
fn waiting() -> (Client, Reply) {
    let mut client = Client::new(LIMITS);
    let mut reply = client.ask(1, true).reply;
    reply.fields(false, ok).unwrap();
    assert_eq!(client.prompt_probes(), PROMPT_PROBES);
    (client, reply)
}

fn send(reply: &mut Reply, len: usize) {
    assert_eq!(reply.capacity(len), len);
    reply.data(vec![0; len].into(), false).unwrap();
}

#[test]
fn the_answer_goes_out_with_half_a_window_of_replies() {
    let (mut client, mut reply) = waiting();
    send(&mut reply, 32_000);
    assert!(client.answers().is_empty());
    send(&mut reply, 1_000);
    assert_eq!(client.answers(), [PROBE]);
    assert_eq!(client.prompt_probes(), 0);
}

#[test]
fn a_client_whose_window_is_used_up_gets_true_round_trip_times() {
    let (mut client, mut reply) = waiting();
    send(&mut reply, 65_535);
    assert_eq!(client.answers(), [PROBE]);
    client.send(frame::WINDOW_UPDATE, 0, 0, &65_535_u32.to_be_bytes());
    assert_eq!(client.prompt_probes(), PROMPT_PROBES);
}

#[test]
fn a_keepalive_does_not_wait_and_no_ping_is_lost() {
    let (mut client, _reply) = waiting();
    client.send(frame::PING, 0, 0, PROBE);
    client.send(frame::PING, 0, 0, &[0; 8]);
    assert_eq!(client.answers(), [PROBE, PROBE, &[0; 8]]);
}

#[test]
fn probes_stop_waiting_if_replies_are_rare() {
    for (has_reply, prompt) in [(false, PROMPT_PROBES), (true, 0)] {
        let (mut client, mut reply) = waiting();
        if has_reply {
            send(&mut reply, 1);
        }
        client.0.time_out_probe();
        assert_eq!(client.answers(), [PROBE]);
        assert_eq!(client.prompt_probes(), prompt);
    }
}
