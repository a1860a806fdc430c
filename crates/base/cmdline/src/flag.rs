//! Flags as static data, and their values.

use golang::{NumberError, duration, parse_bool, parse_signed, parse_unsigned, quote};

use crate::csv;

/// A flag.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// The name after two dashes.
    pub name: &'static str,
    /// An earlier name, which is accepted but not shown.
    pub alias: Option<&'static str>,
    /// The letter after one dash.
    pub short: Option<char>,
    /// The kind of its value.
    pub kind: Kind,
    /// The default, written as on the command line.
    pub default: &'static str,
    /// The description.
    pub help: &'static str,
    /// Whether it is omitted on help pages.
    pub hidden: bool,
    /// Whether it must be given.
    pub required: bool,
    /// The possible values, for completion.
    pub values: &'static [&'static str],
    /// Whether it also accepts units that Go lacks: those of sizes for an integer, and days or bare seconds for a duration.
    pub has_units: bool,
    /// Whether its text is a comma-separated list, which the command splits.
    pub has_commas: bool,
    /// Whether the empty value has a meaning. The description must state it, as `''`.
    pub may_be_empty: bool,
}

/// The kind of a flag's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A boolean. Without a value, it is true.
    Bool,
    /// A signed integer.
    Int,
    /// An unsigned integer.
    Uint,
    /// An unsigned integer of 32 bits.
    Uint32,
    /// A duration such as `1m30s`.
    Duration,
    /// Any text.
    Text,
    /// Texts separated by commas. Repeated flags are combined.
    List,
    /// Any text, also with commas. Repeated flags are combined. There is no default.
    Repeated,
}

/// The value of a flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// See [`Kind::Bool`].
    Bool(bool),
    /// See [`Kind::Int`].
    Int(i64),
    /// See [`Kind::Uint`].
    Uint(u64),
    /// Nanoseconds.
    Duration(i64),
    /// See [`Kind::Text`].
    Text(String),
    /// See [`Kind::List`] and [`Kind::Repeated`].
    List(Vec<String>),
}

impl Flag {
    /// Creates a flag. The default must be valid for its kind.
    pub const fn new(name: &'static str, kind: Kind, default: &'static str, help: &'static str) -> Flag {
        Flag {
            name,
            alias: None,
            short: None,
            kind,
            default,
            help,
            hidden: false,
            required: false,
            values: &[],
            has_units: false,
            has_commas: false,
            may_be_empty: false,
        }
    }

    /// Sets the default, which must be valid for the kind.
    pub const fn default(mut self, default: &'static str) -> Flag {
        self.default = default;
        self
    }

    /// Also accepts an earlier name.
    pub const fn alias(mut self, name: &'static str) -> Flag {
        self.alias = Some(name);
        self
    }

    /// Sets the letter.
    pub const fn short(mut self, letter: char) -> Flag {
        self.short = Some(letter);
        self
    }

    /// Omits the flag on help pages.
    pub const fn hidden(mut self) -> Flag {
        self.hidden = true;
        self
    }

    /// Makes the flag required.
    pub const fn required(mut self) -> Flag {
        self.required = true;
        self
    }

    /// Sets the possible values.
    pub const fn values(mut self, values: &'static [&'static str]) -> Flag {
        self.values = values;
        self
    }

    /// Marks the text as a comma-separated list, in which no element may be empty.
    pub const fn with_commas(mut self) -> Flag {
        self.has_commas = true;
        self
    }

    /// Accepts the empty value. The description must state its meaning.
    pub const fn or_empty(mut self) -> Flag {
        self.may_be_empty = true;
        self
    }

    /// Whether the flag takes the next argument as its value.
    pub(crate) fn takes_word(&self) -> bool {
        self.kind != Kind::Bool
    }

    /// The name in error messages.
    fn shown(&self) -> String {
        match self.short {
            Some(short) => format!("-{short}, --{}", self.name),
            None => format!("--{}", self.name),
        }
    }

    /// The error text for an invalid value.
    pub(crate) fn invalid(&self, text: &str, reason: &str) -> String {
        format!("invalid argument {} for {} flag: {reason}", quote(text), quote(&self.shown()))
    }

    /// The name of the kind in pflag; empty for booleans.
    pub(crate) fn kind_name(&self) -> &'static str {
        match self.kind {
            Kind::Bool => "",
            Kind::Int => "int",
            Kind::Uint => "uint",
            Kind::Uint32 => "uint32",
            Kind::Duration => "duration",
            Kind::Text => "string",
            Kind::List => "strings",
            Kind::Repeated => "stringArray",
        }
    }

    /// The default for help pages; `None` if it is obvious.
    pub(crate) fn shown_default(&self) -> Option<String> {
        let zero = match self.kind {
            Kind::Bool => "false",
            Kind::Int | Kind::Uint | Kind::Uint32 => "0",
            Kind::Duration => "0s",
            Kind::Text | Kind::List | Kind::Repeated => "",
        };
        (self.default != zero).then(|| match self.kind {
            Kind::Text => quote(self.default),
            Kind::List => format!("[{}]", self.default),
            _ => self.default.to_owned(),
        })
    }

    /// The default value. Empty if the declared default is invalid; each tool's tests catch that mistake.
    pub(crate) fn default_value(&self) -> Value {
        if self.kind == Kind::Repeated {
            return Value::List(Vec::new());
        }
        self.read(self.default).unwrap_or_else(|_| Value::Text(self.default.to_owned()))
    }

    /// Parses a value.
    ///
    /// # Errors
    /// Returns the reason with Go's error text.
    pub fn read(&self, text: &str) -> Result<Value, String> {
        let number = |function: &str, error: NumberError| {
            let reason = match error {
                NumberError::Syntax => "invalid syntax",
                NumberError::Range => "value out of range",
            };
            format!("strconv.{function}: parsing {}: {reason}", quote(text))
        };
        Ok(match self.kind {
            Kind::Bool => {
                Value::Bool(parse_bool(text).ok_or_else(|| number("ParseBool", NumberError::Syntax))?)
            }
            Kind::Int if self.has_units => {
                Value::Int(parse_signed(text).or_else(|_| units::parse_size(text).map(u64::cast_signed))?)
            }
            Kind::Duration
                if self.has_units
                    && let Ok(seconds) = text.parse::<u32>() =>
            {
                Value::Duration(i64::from(seconds) * 1_000_000_000)
            }
            Kind::Duration if self.has_units => Value::Duration(units::parse_duration(text)?),
            Kind::Int => Value::Int(parse_signed(text).map_err(|e| number("ParseInt", e))?),
            Kind::Uint => Value::Uint(parse_unsigned(text).map_err(|e| number("ParseUint", e))?),
            Kind::Uint32 => {
                let number = parse_unsigned(text).map_err(|e| number("ParseUint", e))?;
                let fits = u32::try_from(number)
                    .map_err(|_| format!("strconv.ParseUint: parsing {}: value out of range", quote(text)))?;
                Value::Uint(fits.into())
            }
            Kind::Duration => Value::Duration(duration::parse(text)?),
            Kind::Text => Value::Text(text.to_owned()),
            Kind::List => Value::List(csv::read(text)?),
            Kind::Repeated => Value::List(vec![text.to_owned()]),
        })
    }
}

impl std::fmt::Display for Value {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Value::Bool(value) => write!(f, "{value}"),
            Value::Int(value) => write!(f, "{value}"),
            Value::Uint(value) => write!(f, "{value}"),
            Value::Duration(nanos) => f.write_str(&duration::format(*nanos)),
            Value::Text(text) => f.write_str(text),
            Value::List(texts) => write!(f, "[{}]", csv::write(texts)),
        }
    }
}
