//! Flags and the values that they accept.

use golang::{NumberError, quote};
use serde_json::Value as Json;

use crate::{
    effect::Effect,
    gates::Gates,
    url::{self, Url},
};

pub(crate) const CERTS_DIR: &str = "certs-dir";

/// A setting of the server.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// The name on the command line, without dashes.
    pub name: &'static str,
    /// The path in the configuration file; `None` if it is not allowed there.
    pub key: Option<&'static str>,
    /// The values that it accepts.
    pub kind: Kind,
    /// The default, as text.
    pub default: &'static str,
    /// Whether the flag has an effect.
    pub effect: Effect,
    /// The description in the help text.
    pub help: &'static str,
    /// Whether its number is a size in bytes, which may have a unit.
    pub is_size: bool,
    /// Whether etcd lacks it. Such a flag needs a value, unless [`Flag::may_be_empty`] is set.
    pub is_own: bool,
    /// Whether the empty value of one of Mainstay's own flags has a meaning, which its description states.
    pub may_be_empty: bool,
    /// What a member that uses it loses by a rollback to etcd, and what to do about that.
    pub loss: Option<&'static str>,
}

/// The values that a flag accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`. The value may be omitted.
    Bool,
    /// An integer from zero to `u64::MAX`.
    Unsigned,
    /// An integer from zero to `u32::MAX`.
    Unsigned32,
    /// A signed integer of 64 bits.
    Signed,
    /// Any text.
    Text,
    /// A duration in the format of Go, such as `1h30m`, or with days; an integer of nanoseconds in the configuration file.
    Duration,
    /// Texts separated by commas; a list in the configuration file.
    List,
    /// Like `List`, but a comma-separated value is sorted and deduplicated.
    Set,
    /// Like `Set`, but also separated by commas in the configuration file.
    Hosts,
    /// URLs separated by commas. An empty text keeps the default.
    Urls,
    /// `*`, or URLs separated by commas.
    Origins,
    /// One of these values.
    Choice(&'static [&'static str]),
    /// Several of these values, separated by commas.
    Choices(&'static [&'static str]),
    /// Pairs of `Gate=bool` separated by commas. Repeated flags are combined.
    Gates,
}

/// A value of a flag. Negative durations are kept, because some of them mean "disabled".
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    Bool(bool),
    Unsigned(u64),
    Signed(i64),
    Text(String),
    Nanos(i64),
    List(Vec<String>),
    Urls(Vec<Url>),
    Gates(Gates),
}

impl Flag {
    /// A flag that has an effect, and has the same name in the configuration file.
    pub(crate) const fn new(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        help: &'static str,
    ) -> Flag {
        Flag {
            name,
            key: Some(name),
            kind,
            default,
            effect: Effect::Full,
            help,
            is_size: false,
            is_own: false,
            may_be_empty: false,
            loss: None,
        }
    }

    /// Like [`Flag::new`], for a flag that etcd does not have.
    pub(crate) const fn own(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        help: &'static str,
    ) -> Flag {
        Flag { is_own: true, ..Flag::new(name, kind, default, help) }
    }

    /// Whether it is one of Mainstay's own settings for encryption or certificates.
    pub(crate) fn protects(&self) -> bool {
        self.is_own && (self.name.contains("encrypt") || self.name == CERTS_DIR)
    }

    /// Sets [`Flag::loss`].
    pub(crate) const fn with_loss(self, loss: &'static str) -> Flag {
        Flag { loss: Some(loss), ..self }
    }

    /// Accepts the empty value.
    pub(crate) const fn or_empty(self) -> Flag {
        Flag { may_be_empty: true, ..self }
    }

    /// Checks a value from the command line or the file. etcd's flags accept empty values wherever etcd does.
    ///
    /// # Errors
    /// When one of Mainstay's own flags is empty.
    pub(crate) fn check_value(&self, text: &str) -> Result<(), String> {
        if !self.is_own || self.may_be_empty && text.is_empty() {
            return Ok(());
        }
        match self.kind {
            Kind::List | Kind::Set => cmdline::check_list(self.name, text),
            // With a key missing, the backup would be encrypted to fewer than were meant.
            _ => cmdline::check_value(self.name, text, self.name == "backup-encrypt-to"),
        }
    }

    /// Sets the path in the configuration file.
    pub(crate) const fn at(self, key: &'static str) -> Flag {
        Flag { key: Some(key), ..self }
    }

    /// Lets the number have the unit of a size, as in `8GiB`.
    pub(crate) const fn in_bytes(self) -> Flag {
        Flag { is_size: true, ..self }
    }

    /// Marks the flag as not allowed in the configuration file.
    pub(crate) const fn nowhere(self) -> Flag {
        Flag { key: None, ..self }
    }

    /// Marks the flag as having no effect, for this reason.
    pub(crate) const fn without_effect(self, reason: &'static str) -> Flag {
        Flag { effect: Effect::None(reason), ..self }
    }

    /// The name of the environment variable.
    pub fn variable(&self) -> String {
        variable(self.name)
    }

    /// Parses a value from the command line or the environment.
    ///
    /// # Errors
    /// Returns the reason, to be printed after `invalid value "V" for flag -NAME: `.
    pub(crate) fn parse(&self, text: &str) -> Result<Value, String> {
        match self.kind {
            Kind::Urls if text.is_empty() && !self.default.is_empty() => self.parse(self.default),
            kind if self.is_size => kind.parse(text).or_else(|error| {
                units::parse_size(text).map_or(Err(error), |bytes| kind.parse(&bytes.to_string()))
            }),
            kind => kind.parse(text),
        }
    }

    /// The default value.
    pub(crate) fn default_value(&self) -> Value {
        match self.kind {
            Kind::List | Kind::Set | Kind::Origins if self.default.is_empty() => Value::List(Vec::new()),
            kind => kind.parse(self.default).expect("a test checks that every default parses"),
        }
    }
}

/// The environment variable of the flag with this name.
pub(crate) fn variable(name: &str) -> String {
    format!("ETCD_{}", name.to_uppercase().replace('-', "_"))
}

impl Kind {
    pub(crate) fn parse(self, text: &str) -> Result<Value, String> {
        match self {
            Kind::Bool => golang::parse_bool(text).map(Value::Bool).ok_or_else(|| "parse error".into()),
            Kind::Unsigned => golang::parse_unsigned(text).map(Value::Unsigned).map_err(flag_error),
            Kind::Unsigned32 => parse_unsigned32(text).map(Value::Unsigned),
            Kind::Signed => golang::parse_signed(text).map(Value::Signed).map_err(flag_error),
            Kind::Text => Ok(Value::Text(text.into())),
            Kind::Duration => units::parse_duration(text).map(Value::Nanos).map_err(|_| "parse error".into()),
            Kind::List => Ok(Value::List(split(text))),
            Kind::Set | Kind::Hosts => {
                let mut texts = split(text);
                texts.sort();
                texts.dedup();
                Ok(Value::List(texts))
            }
            Kind::Urls if text.is_empty() => Ok(Value::Urls(Vec::new())),
            Kind::Urls => url::parse_list(text).map(Value::Urls).map_err(|e| e.to_string()),
            Kind::Origins => parse_origins(text).map(Value::List),
            Kind::Choice(choices) if choices.contains(&text) => Ok(Value::Text(text.into())),
            Kind::Choice(_) => Err("invalid value".into()),
            Kind::Choices(choices) => match text.split(',').find(|part| !choices.contains(part)) {
                Some(part) => Err(format!("invalid value {}", quote(part))),
                None => Ok(Value::Text(text.into())),
            },
            Kind::Gates => Gates::parse(text).map(Value::Gates),
        }
    }

    /// Converts a value from the configuration file, which is typed.
    ///
    /// # Errors
    /// Returns the reason.
    pub(crate) fn read_json(self, json: &Json) -> Result<Value, JsonError> {
        let wrong = || JsonError::Type { found: describe(json, self.is_number()), wanted: self.json_type() };
        match self {
            Kind::Bool => json.as_bool().map(Value::Bool).ok_or_else(wrong),
            Kind::Unsigned => whole_u64(json).map(Value::Unsigned).ok_or_else(wrong),
            Kind::Unsigned32 => {
                whole_u64(json).filter(|n| u32::try_from(*n).is_ok()).map(Value::Unsigned).ok_or_else(wrong)
            }
            Kind::Signed => whole_i64(json).map(Value::Signed).ok_or_else(wrong),
            Kind::Duration => whole_i64(json).map(Value::Nanos).ok_or_else(wrong),
            Kind::List | Kind::Set => {
                let texts = json.as_array().ok_or_else(wrong)?.iter();
                texts
                    .map(|text| text.as_str().map(String::from))
                    .collect::<Option<_>>()
                    .map(Value::List)
                    .ok_or_else(wrong)
            }
            Kind::Text | Kind::Choice(_) | Kind::Choices(_) => {
                json.as_str().map(|text| Value::Text(text.into())).ok_or_else(wrong)
            }
            Kind::Hosts | Kind::Urls | Kind::Origins | Kind::Gates => {
                self.parse(json.as_str().ok_or_else(wrong)?).map_err(JsonError::Value)
            }
        }
    }

    fn is_number(self) -> bool {
        matches!(self, Kind::Unsigned | Kind::Unsigned32 | Kind::Signed | Kind::Duration)
    }

    /// The name of the required type in the configuration file.
    fn json_type(self) -> &'static str {
        match self {
            Kind::Bool => "bool",
            Kind::Unsigned => "unsigned integer",
            Kind::Unsigned32 => "32-bit unsigned integer",
            Kind::Signed => "integer",
            Kind::Duration => "duration (integer nanoseconds)",
            Kind::List | Kind::Set => "list of strings",
            Kind::Text | Kind::Choice(_) | Kind::Choices(_) => "string",
            Kind::Hosts | Kind::Urls | Kind::Origins | Kind::Gates => "string (separated by commas)",
        }
    }
}

/// The reason why a value in the configuration file is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JsonError {
    /// The value has another type.
    Type { found: String, wanted: &'static str },
    /// The text cannot be parsed.
    Value(String),
}

fn split(text: &str) -> Vec<String> {
    text.split(',').map(String::from).collect()
}

/// The error text for an invalid number in a flag that has one of Go's built-in types.
fn flag_error(error: NumberError) -> String {
    match error {
        NumberError::Syntax => "parse error".into(),
        NumberError::Range => "value out of range".into(),
    }
}

/// Parses a 32-bit flag value. etcd has its own flag type for these, which reports the error texts of `strconv`.
fn parse_unsigned32(text: &str) -> Result<u64, String> {
    let reason = match golang::parse_unsigned(text) {
        Ok(number) if u32::try_from(number).is_ok() => return Ok(number),
        Ok(_) | Err(NumberError::Range) => "value out of range",
        Err(NumberError::Syntax) => "invalid syntax",
    };
    Err(format!("strconv.ParseUint: parsing {}: {reason}", quote(text)))
}

fn parse_origins(text: &str) -> Result<Vec<String>, String> {
    if text == "*" {
        return Ok(vec!["*".into()]);
    }
    let urls = url::parse_list(text).map_err(|e| e.to_string())?;
    Ok(urls.iter().map(Url::to_string).collect())
}

fn whole_u64(json: &Json) -> Option<u64> {
    json.as_u64().or_else(|| whole_f64(json).filter(|n| *n >= 0.0).map(|n| n as u64))
}

fn whole_i64(json: &Json) -> Option<i64> {
    json.as_i64().or_else(|| whole_f64(json).map(|n| n as i64))
}

/// `1e3` is accepted as an integer too, if no digit is lost.
fn whole_f64(json: &Json) -> Option<f64> {
    const EXACT_MAX: f64 = (1u64 << 53) as f64;
    json.as_number().filter(|n| n.is_f64())?.as_f64().filter(|n| n.fract() == 0.0 && n.abs() <= EXACT_MAX)
}

/// Describes a value for a type error, as Go's JSON decoder does. A number is included in the text if another kind of
/// number was expected.
pub(crate) fn describe(json: &Json, wants_number: bool) -> String {
    match json {
        Json::Null => "null".into(),
        Json::Bool(_) => "bool".into(),
        Json::Number(number) if wants_number => format!("number {number}"),
        Json::Number(_) => "number".into(),
        Json::String(_) => "string".into(),
        Json::Array(_) => "array".into(),
        Json::Object(_) => "object".into(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn flag(kind: Kind) -> Flag {
        Flag::new("x", kind, "", "")
    }

    #[test]
    fn texts_of_wrong_values() {
        for (kind, text, reason) in [
            (Kind::Bool, "x", "parse error"),
            (Kind::Unsigned, "abc", "parse error"),
            (Kind::Unsigned, "-3", "parse error"),
            (Kind::Unsigned, "99999999999999999999999", "value out of range"),
            (
                Kind::Unsigned32,
                "9999999999",
                r#"strconv.ParseUint: parsing "9999999999": value out of range"#,
            ),
            (Kind::Unsigned32, "x", r#"strconv.ParseUint: parsing "x": invalid syntax"#),
            (Kind::Duration, "5", "parse error"),
            (Kind::Origins, "", "URL scheme must be http, https, unix, or unixs: "),
            (Kind::Choice(&["a"]), "b", "invalid value"),
            (Kind::Choices(&["a", "b"]), "a,c", r#"invalid value "c""#),
            (Kind::Gates, "Foo=true", "unrecognized feature gate: Foo"),
        ] {
            assert_eq!(flag(kind).parse(text), Err(reason.to_string()), "{text}");
        }
    }

    #[test]
    fn empty_urls_leave_the_default() {
        let flag = Flag::new("x", Kind::Urls, "http://a:1", "");
        assert_eq!(flag.parse(""), Ok(flag.default_value()));
        assert_eq!(self::flag(Kind::Urls).parse(""), Ok(Value::Urls(Vec::new())));
    }

    #[test]
    fn sets_are_sorted_and_lists_are_not() {
        let list = |texts: &[&str]| Ok(Value::List(texts.iter().map(|t| (*t).to_string()).collect()));
        assert_eq!(flag(Kind::Set).parse("b,a,b"), list(&["a", "b"]));
        assert_eq!(flag(Kind::List).parse("b,a,b"), list(&["b", "a", "b"]));
        assert_eq!(flag(Kind::List).parse(""), list(&[""]));
        assert_eq!(flag(Kind::List).default_value(), Value::List(Vec::new()));
    }

    #[test]
    fn the_file_is_typed() {
        assert_eq!(Kind::Duration.read_json(&json!(5)), Ok(Value::Nanos(5)));
        assert_eq!(Kind::Unsigned.read_json(&json!(1e3)), Ok(Value::Unsigned(1000)));
        for (kind, json, found) in [
            (Kind::Duration, json!("5s"), "string"),
            (Kind::Unsigned, json!(-1), "number -1"),
            (Kind::Unsigned, json!(1.5), "number 1.5"),
            (Kind::Unsigned, json!("12"), "string"),
            (Kind::Unsigned32, json!(1u64 << 32), "number 4294967296"),
            (Kind::Bool, json!(1), "number"),
            (Kind::Text, json!(5), "number"),
            (Kind::List, json!("a"), "string"),
            (Kind::List, json!([1]), "array"),
            (Kind::Gates, json!({"Foo": true}), "object"),
        ] {
            let wanted = kind.json_type();
            assert_eq!(kind.read_json(&json), Err(JsonError::Type { found: found.into(), wanted }), "{json}");
        }
    }
}
