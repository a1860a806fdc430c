//! Decides when the bandwidth probes of Go's gRPC clients are answered.
//!
//! Such a client sends a ping whenever it receives data and has no ping outstanding. If two thirds of its window
//! arrive before the answer, it enlarges the window (grpc-go: internal/transport/bdp_estimator.go). With immediate
//! answers, every small reply and watch event thus costs both sides another read, write and wake-up, for a measurement
//! that changes nothing. So while the window is ample, the answer waits, and goes out with later replies.
//! All other pings, including keepalives, are answered immediately.

use crate::{frame, output::Output};

/// The payload by which the client recognises its probes.
pub(crate) const PROBE: &[u8] = &[2, 4, 16, 16, 9, 14, 7, 7];
/// The number of probes that are answered immediately on a new connection, and after a delay proved unhelpful. The
/// client averages the round-trip times of its probes, so it needs several undelayed answers.
pub(crate) const PROMPT_PROBES: u32 = 256;

/// The probes of one connection. Positions are values of [`Output::total`].
#[derive(Debug)]
pub(crate) struct Probes {
    /// The position at which the unanswered probe arrived.
    held: Option<u64>,
    /// The position of the last answer.
    answered: u64,
    /// How many more probes are answered immediately.
    prompt: u32,
}

impl Probes {
    pub(crate) fn new() -> Probes {
        Probes { held: None, answered: 0, prompt: PROMPT_PROBES }
    }

    /// Handles any ping of the client.
    pub(crate) fn ping(&mut self, payload: &[u8], output: &mut Output) {
        // Pings are answered in order.
        self.answer(output);
        if payload != PROBE {
            return output.frame(frame::PING, frame::ACK, 0, payload);
        }
        self.held = Some(output.total());
        if self.prompt > 0 {
            self.prompt -= 1;
            self.answer(output);
        }
    }

    /// Answers the waiting probe if the client may need a larger window than `window`, of which `left` bytes are
    /// unused. Returns the probe's position if it is still waiting.
    pub(crate) fn answer_if_due(&mut self, output: &mut Output, window: i64, left: i64) -> Option<u64> {
        if left <= 0 {
            self.prompt = PROMPT_PROBES;
        }
        if left <= 0 || output.total() - self.answered >= window.unsigned_abs() / 2 {
            self.answer(output);
        }
        self.held
    }

    /// Answers a probe that has waited long enough. If no reply was sent meanwhile, waiting has saved nothing.
    pub(crate) fn time_out(&mut self, output: &mut Output) {
        if self.held == Some(output.total()) {
            self.prompt = PROMPT_PROBES;
        }
        self.answer(output);
    }

    fn answer(&mut self, output: &mut Output) {
        if self.held.take().is_some() {
            output.frame(frame::PING, frame::ACK, 0, PROBE);
            self.answered = output.total();
        }
    }
}
