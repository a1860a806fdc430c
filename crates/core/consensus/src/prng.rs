//! The node's random number generator: SplitMix64 with a seed, so that each run can be reproduced.

/// A deterministic sequence of numbers. Not for cryptography.
#[derive(Clone, Debug)]
pub(crate) struct Prng(u64);

impl Prng {
    /// Members need different timeouts, because otherwise they would always campaign at the same time. The id is
    /// therefore mixed in, in a way that does not cancel out if the seed was derived from the id.
    pub(crate) fn new(seed: u64, id: u64) -> Prng {
        Prng(Prng(seed).next().wrapping_add(Prng(id).next().rotate_left(32)))
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number below `bound`, which must not be 0. The bias of at most 2^-32 does not matter for timeouts.
    pub(crate) fn below(&mut self, bound: u32) -> u32 {
        let high = self.next() >> 32;
        ((high * u64::from(bound)) >> 32) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_determines_the_sequence_and_every_value_occurs() {
        let mut a = Prng::new(7, 1);
        let mut b = Prng::new(7, 1);
        let mut c = Prng::new(7, 2);
        let mut seen = [0; 10];
        let mut same_as_other_member = 0;
        for _ in 0..1000 {
            let value = a.below(10);
            assert_eq!(value, b.below(10));
            same_as_other_member += u32::from(value == c.below(10));
            seen[value as usize] += 1;
        }
        assert!(seen.iter().all(|&n| n > 50), "{seen:?}");
        assert!(same_as_other_member < 200);
    }
}
