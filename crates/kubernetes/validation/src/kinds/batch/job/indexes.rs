//! Sets of the indexes of a job, written as `1,3-5,7`.

use std::ops::RangeInclusive;

use golang::quote;

use crate::prelude::*;

/// Intervals in ascending order, which do not overlap.
#[derive(Default)]
pub(super) struct Indexes(Vec<RangeInclusive<i64>>);

impl Indexes {
    /// Parses a field whose indexes must be below `completions`. An invalid field yields an empty set.
    pub(super) fn read(field: Text<'_>, completions: i64, e: &mut Errors) -> Indexes {
        Indexes::parse(field.get(), completions).unwrap_or_else(|why| {
            e.invalid(field, format!("error parsing {}: {why}", field.field_name()));
            Indexes::default()
        })
    }

    fn parse(text: &str, completions: i64) -> Result<Indexes, String> {
        let mut previous = None;
        let mut next = |index: &str| {
            let number: i64 = index
                .parse()
                .map_err(|_| format!("cannot convert string to integer for index: {}", quote(index)))?;
            match previous.replace(number) {
                _ if number >= completions => Err(format!("too large index: {}", quote(index))),
                Some(previous) if previous >= number => {
                    Err(format!("non-increasing order, previous: {previous}, current: {number}"))
                }
                _ => Ok(number),
            }
        };
        let intervals = text.split(',').filter(|_| !text.is_empty()).map(|interval| match interval.split_once('-') {
            None => next(interval).map(|only| only..=only),
            Some((first, last)) if !last.contains('-') => Ok(next(first)?..=next(last)?),
            Some(_) => Err(format!("the fragment {} violates the requirement that an index interval can have at most two parts separated by '-'", quote(interval))),
        });
        intervals.collect::<Result<_, _>>().map(Indexes)
    }

    pub(super) fn count(&self) -> i64 {
        self.0.iter().map(|interval| interval.end() - interval.start() + 1).sum()
    }

    /// The first index that both sets have.
    pub(super) fn first_common(&self, other: &Indexes) -> Option<i64> {
        self.0.iter().find_map(|own| {
            let next = other.0.get(other.0.partition_point(|interval| interval.end() < own.start()))?;
            (next.start() <= own.end()).then(|| *own.start().max(next.start()))
        })
    }
}
