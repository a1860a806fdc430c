//! Sizes of values in an estimate, and the cost of reading them.

/// Cost of reading one character of a text, or of a regular expression.
pub(super) const LETTER: f64 = 0.1;
pub(super) const PATTERN_LETTER: f64 = 0.25;

/// The minimum and maximum size of a value: characters of a text, or elements of a list or a map.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Size {
    pub(super) least: u64,
    pub(super) most: u64,
}

pub(super) const UNKNOWN: Size = Size { least: 0, most: u64::MAX };
pub(super) const ONE: Size = Size { least: 1, most: 1 };
pub(super) const NONE: Size = Size { least: 0, most: 0 };

impl Size {
    pub(super) fn exactly(number: usize) -> Size {
        let number = number as u64;
        Size { least: number, most: number }
    }

    pub(super) fn up_to(most: u64) -> Size {
        Size { least: 0, most }
    }

    pub(super) fn and(self, other: Size) -> Size {
        Size { least: self.least.saturating_add(other.least), most: self.most.saturating_add(other.most) }
    }

    pub(super) fn or(self, other: Size) -> Size {
        Size { least: self.least.min(other.least), most: self.most.max(other.most) }
    }

    pub(super) fn times(self, other: Size) -> Size {
        Size { least: self.least.saturating_mul(other.least), most: self.most.saturating_mul(other.most) }
    }

    /// The cost of reading the whole value.
    pub(super) fn scan(self, factor: f64) -> u64 {
        scaled(self.most, factor)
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
    let (often, kept) = if old.least == 0 {
        (text.most.saturating_add(1), text.most)
    } else if new.most <= old.least {
        (0, text.most)
    } else {
        (parts(text.most, old.least), 0)
    };
    let most = often.saturating_mul(new.most).saturating_add(kept);
    let (seldom, kept) = if old.most == 0 {
        (text.least.saturating_add(1), text.least)
    } else if old.most <= new.least {
        (0, text.least)
    } else {
        (parts(text.least, old.most), 0)
    };
    Size { least: seldom.saturating_mul(new.least).saturating_add(kept), most }
}
