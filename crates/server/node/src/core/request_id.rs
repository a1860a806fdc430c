//! Ids of proposals, leases and read rounds (contract/internal_messages.tsv, RequestHeader.ID).
//!
//! Answers are matched by id alone, and an entry or an answer from before a restart may arrive after it. etcd counts
//! from the time of the start, which repeats if the clock is set back. Here each start counts from a random one of
//! 2^48 values, so an id equals a given earlier one with a probability of 2^-48 on average, whatever the clock shows.

/// 16 bits of the member id, and 48 bits of a counter.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestIds {
    prefix: u64,
    suffix: u64,
}

const SUFFIX_BITS: u32 = 48;
const COUNTER_BITS: u32 = 8;
const SUFFIX_MASK: u64 = (1 << SUFFIX_BITS) - 1;
/// A hash multiplier that spreads a seed over the high bits.
const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;

impl RequestIds {
    /// `seed` should differ for each start of the member. If it does not, `unix_ms`, the wall clock at the start, keeps
    /// the ids apart as in etcd.
    pub(super) fn new(member_id: u64, seed: u64, unix_ms: u64) -> RequestIds {
        let random = seed.wrapping_mul(SPREAD) >> (u64::BITS - SUFFIX_BITS);
        RequestIds {
            prefix: (member_id & 0xffff) << SUFFIX_BITS,
            suffix: random.wrapping_add(unix_ms << COUNTER_BITS) & SUFFIX_MASK,
        }
    }

    /// The next id; never 0.
    pub(super) fn next(&mut self) -> u64 {
        self.suffix = (self.suffix + 1) & SUFFIX_MASK;
        match self.prefix | self.suffix {
            0 => self.next(),
            id => id,
        }
    }

    /// How many steps `id` comes after `first`; `None` if they are ids of different members. Large if `id` is
    /// the older one.
    pub(super) fn distance(first: u64, id: u64) -> Option<usize> {
        let same = (first ^ id) >> SUFFIX_BITS == 0;
        same.then_some((id.wrapping_sub(first) & SUFFIX_MASK) as usize)
    }

    /// The id one step after `id`. The result may be 0.
    pub(super) fn after(id: u64) -> u64 {
        id & !SUFFIX_MASK | id.wrapping_add(1) & SUFFIX_MASK
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_unique_and_carry_member_and_time() {
        let mut ids = RequestIds::new(0xabcd_1234, 0, 0x12_3456_789a);
        let first = ids.next();
        assert_eq!(first, (0x1234 << 48) | (0x12_3456_789a << 8) | 1);
        let mut last = first;
        for _ in 0..1000 {
            let id = ids.next();
            assert!(id > last);
            last = id;
        }
    }

    #[test]
    fn starts_at_the_same_time_have_ids_far_apart() {
        let mut firsts: Vec<u64> = (0..100).map(|seed| RequestIds::new(1, seed, 1_000_000).next()).collect();
        firsts.sort_unstable();
        assert!(firsts.windows(2).all(|pair| pair[1] - pair[0] > 1 << 32), "{firsts:x?}");
    }

    #[test]
    fn request_ids_wrap_without_using_zero() {
        let mut ids = RequestIds { prefix: 0, suffix: SUFFIX_MASK };
        assert_eq!(ids.next(), 1);
        assert_eq!(RequestIds::distance(SUFFIX_MASK, 1), Some(2));
        assert_eq!(RequestIds::after(5 << SUFFIX_BITS | SUFFIX_MASK), 5 << SUFFIX_BITS);
        assert_eq!(RequestIds::distance(1, 1 << SUFFIX_BITS | 1), None);
    }
}
