//! The value of the key `mainstay/removed/NAME`.

/// The removals of members with one name: a line for each, with the member's id in hex and the time. Release 1.0 wrote an
/// empty value, which stands for all certificates of the name while no member has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mark(pub Vec<(u64, u64)>);

impl Mark {
    /// A value that cannot be read counts as empty.
    pub fn parse(value: &[u8]) -> Mark {
        let removal = |line: &str| {
            let (id, time) = line.split_once(' ')?;
            Some((u64::from_str_radix(id, 16).ok()?, time.parse().ok()?))
        };
        Mark(String::from_utf8_lossy(value).lines().map(removal).collect::<Option<_>>().unwrap_or_default())
    }

    /// The value.
    pub fn encode(&self) -> String {
        self.0.iter().map(|(id, time)| format!("{id:x} {time}\n")).collect()
    }

    /// Keys that are older than this time are barred. A line is written before its removal, which may fail, so it counts
    /// only once the member is gone.
    pub fn bars_before(&self, is_member: impl Fn(u64) -> bool) -> Option<u64> {
        self.0.iter().filter(|(id, _)| !is_member(*id)).map(|(_, time)| *time).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_removals_that_have_happened_bar() {
        let mark = Mark::parse(Mark(vec![(0xa, 10), (0xb, 20)]).encode().as_bytes());
        assert_eq!(mark.bars_before(|_| false), Some(20));
        assert_eq!(mark.bars_before(|id| id == 0xb), Some(10));
        assert_eq!(mark.bars_before(|_| true), None);
        assert_eq!(Mark::parse(b"a 10\nlost in a fire"), Mark::default());
    }
}
