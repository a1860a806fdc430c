//! The pprof format: a compressed protobuf message (google/pprof, proto/profile.proto).

use std::{
    io::Write,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use flate2::{Compression, write::GzEncoder};
use prost::Message;

use super::Page;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Encoded {
    #[prost(message, repeated, tag = "1")]
    pub(super) sample_type: Vec<ValueType>,
    #[prost(message, repeated, tag = "2")]
    pub(super) sample: Vec<Sample>,
    #[prost(message, repeated, tag = "4")]
    pub(super) location: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    pub(super) function: Vec<Function>,
    #[prost(string, repeated, tag = "6")]
    pub(super) string_table: Vec<String>,
    #[prost(int64, tag = "9")]
    pub(super) time_nanos: i64,
    #[prost(int64, tag = "10")]
    pub(super) duration_nanos: i64,
    #[prost(message, optional, tag = "11")]
    pub(super) period_type: Option<ValueType>,
    #[prost(int64, tag = "12")]
    pub(super) period: i64,
}

/// Texts are indexes into the string table.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct ValueType {
    #[prost(int64, tag = "1")]
    pub(super) kind: i64,
    #[prost(int64, tag = "2")]
    pub(super) unit: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Sample {
    /// The innermost location is first.
    #[prost(uint64, repeated, tag = "1")]
    pub(super) location_id: Vec<u64>,
    #[prost(int64, repeated, tag = "2")]
    pub(super) value: Vec<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Location {
    #[prost(uint64, tag = "1")]
    pub(super) id: u64,
    #[prost(message, repeated, tag = "4")]
    pub(super) line: Vec<Line>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Line {
    #[prost(uint64, tag = "1")]
    pub(super) function_id: u64,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Function {
    #[prost(uint64, tag = "1")]
    pub(super) id: u64,
    #[prost(int64, tag = "2")]
    pub(super) name: i64,
    #[prost(int64, tag = "3")]
    pub(super) system_name: i64,
}

/// The meaning of a value in samples.
pub(super) struct Unit<'a> {
    kind: &'a str,
    unit: &'a str,
}

impl<'a> Unit<'a> {
    pub(super) fn new(kind: &'a str, unit: &'a str) -> Unit<'a> {
        Unit { kind, unit }
    }
}

/// A profile to which samples are added.
pub(super) struct Profile(Encoded);

impl Profile {
    /// Creates a profile whose samples have these values.
    pub(super) fn new(units: &[Unit<'_>]) -> Profile {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        // The first entry of the string table must be empty.
        let empty =
            Encoded { string_table: vec![String::new()], time_nanos: nanos(now), ..Encoded::default() };
        let mut profile = Profile(empty);
        for Unit { kind, unit } in units {
            let value_type = ValueType { kind: profile.text(kind), unit: profile.text(unit) };
            profile.0.sample_type.push(value_type);
        }
        profile
    }

    /// Sets the duration of the profile and its sampling period, which is in the unit of the last sample type.
    pub(super) fn measured(&mut self, time: Duration, period: i64) {
        self.0.duration_nanos = nanos(time);
        self.0.period_type = self.0.sample_type.last().copied();
        self.0.period = period;
    }

    /// Adds a sample for these locations, innermost first.
    pub(super) fn add(&mut self, locations: &[&str], values: &[i64]) {
        let location_id = locations.iter().map(|location| self.location(location)).collect();
        self.0.sample.push(Sample { location_id, value: values.to_vec() });
    }

    pub(super) fn page(self) -> Page {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&self.0.encode_to_vec()).expect("writing to memory");
        let body = encoder.finish().expect("writing to memory");
        Page { status: 200, content_type: "application/octet-stream", body }
    }

    /// The index of a text in the string table.
    fn text(&mut self, text: &str) -> i64 {
        let table = &mut self.0.string_table;
        let index = table.iter().position(|known| known == text).unwrap_or_else(|| {
            table.push(text.into());
            table.len() - 1
        });
        index as i64
    }

    /// The location with this name. It has its own function with the same id.
    fn location(&mut self, name: &str) -> u64 {
        let name = self.text(name);
        if let Some(known) = self.0.function.iter().find(|function| function.name == name) {
            return known.id;
        }
        let id = self.0.function.len() as u64 + 1;
        self.0.function.push(Function { id, name, system_name: name });
        self.0.location.push(Location { id, line: vec![Line { function_id: id }] });
        id
    }
}

fn nanos(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
}
