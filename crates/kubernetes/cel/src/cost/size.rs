//! Sizes of values in an estimate, and the cost of reading them.

/// Cost of reading one character of a text, or of a regular expression.
pub(super) const LETTER: f64 = 0.1;
pub(super) const PATTERN_LETTER: f64 = 0.25;

/// The minimum and maximum size of a value: characters of a text, or elements of a list or a map.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Size {
    pub(super) min: u64,
    pub(super) max: u64,
}

pub(super) const UNKNOWN: Size = Size { min: 0, max: u64::MAX };
pub(super) const ONE: Size = Size { min: 1, max: 1 };
pub(super) const NONE: Size = Size { min: 0, max: 0 };

impl Size {
    pub(super) fn exactly(number: usize) -> Size {
        let number = number as u64;
        Size { min: number, max: number }
    }

    pub(super) fn up_to(max: u64) -> Size {
        Size { min: 0, max }
    }

    pub(super) fn and(self, other: Size) -> Size {
        Size { min: self.min.saturating_add(other.min), max: self.max.saturating_add(other.max) }
    }

    pub(super) fn or(self, other: Size) -> Size {
        Size { min: self.min.min(other.min), max: self.max.max(other.max) }
    }

    pub(super) fn times(self, other: Size) -> Size {
        Size { min: self.min.saturating_mul(other.min), max: self.max.saturating_mul(other.max) }
    }

    /// The cost of reading the whole value.
    pub(super) fn scan(self, factor: f64) -> u64 {
        scaled(self.max, factor)
    }
}

/// Multiplies, and rounds up. Saturates on overflow.
pub(super) fn scaled(number: u64, factor: f64) -> u64 {
    (number as f64 * factor).ceil() as u64
}

/// The cost of matching a pattern. One is added to the length of the text, so that a long pattern has a cost even for
/// an empty text.
pub(super) fn matching(text: Size, pattern: Size) -> u64 {
    text.and(ONE).scan(LETTER).saturating_mul(pattern.scan(PATTERN_LETTER))
}

/// The size of a text after `replace`, if `old` occurs as often as possible.
pub(super) fn replaced(text: Size, old: Size, new: Size) -> Size {
    let parts = |whole: u64, part: u64| (whole as f64 / part as f64).ceil() as u64;
    // The number of replacements, and the length of the rest.
    let (often, kept) = if old.min == 0 {
        (text.max.saturating_add(1), text.max)
    } else if new.max <= old.min {
        (0, text.max)
    } else {
        (parts(text.max, old.min), 0)
    };
    let max = often.saturating_mul(new.max).saturating_add(kept);
    let (seldom, kept) = if old.max == 0 {
        (text.min.saturating_add(1), text.min)
    } else if old.max <= new.min {
        (0, text.min)
    } else {
        (parts(text.min, old.max), 0)
    };
    Size { min: seldom.saturating_mul(new.min).saturating_add(kept), max }
}
