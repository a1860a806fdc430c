//! A hash over all events of a run: two runs of a seed are equal if all their events are.

/// A multiplier that distributes the bits.
const ODD: u64 = 0x9e37_79b9_7f4a_7c15;

/// The running hash. Its input must not depend on the process, for example on addresses or the real time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trace {
    hash: u64,
    events: u64,
    /// Whether to print each event to standard error, to find the difference between two runs.
    pub(crate) verbose: bool,
}

impl Trace {
    /// Adds an event with its simulated time and everything that distinguishes it from others.
    pub(crate) fn note(&mut self, now: u64, what: &str, facts: &[u64]) {
        self.events += 1;
        // No two names have both the same length and the same first letters.
        let mut head = [0; 8];
        let len = what.len().min(head.len());
        head[..len].copy_from_slice(&what.as_bytes()[..len]);
        let kind = u64::from_le_bytes(head) ^ (what.len() as u64) << 56;
        // Each value has its own factor, so that the multiplications can run in parallel.
        let sum = (7..).step_by(7).zip(facts).fold(kind ^ now.wrapping_mul(ODD), |sum, (turn, fact)| {
            sum.wrapping_add(fact.wrapping_mul(ODD.rotate_left(turn) | 1))
        });
        self.hash = (self.hash ^ sum).wrapping_mul(ODD).rotate_left(29);
        if self.verbose {
            eprintln!("{}.{:09} {what} {facts:x?}", now / 1_000_000_000, now % 1_000_000_000);
        }
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    pub(crate) fn events(&self) -> u64 {
        self.events
    }
}

/// A hash of bytes, for the trace and for comparisons between members. It is used often, so it processes four
/// independent words at a time.
pub(crate) fn digest(bytes: &[u8]) -> u64 {
    let mut lanes = [1, 2, 3, 4].map(|lane| ODD.rotate_left(lane * 13) ^ bytes.len() as u64);
    let (blocks, rest) = bytes.as_chunks::<32>();
    blocks.iter().for_each(|block| mix(&mut lanes, block));
    let mut last = [0; 32];
    last[..rest.len()].copy_from_slice(rest);
    mix(&mut lanes, &last);
    let hash = lanes.iter().fold(0u64, |hash, lane| (hash ^ lane).wrapping_mul(ODD).rotate_left(31));
    hash ^ (hash >> 29)
}

fn mix(lanes: &mut [u64; 4], block: &[u8]) {
    for (lane, word) in lanes.iter_mut().zip(block.as_chunks().0) {
        let word = u64::from_le_bytes(*word);
        *lane = (*lane ^ word).wrapping_mul(ODD).rotate_left(31);
    }
}
