//! Errors in flags and arguments. Each has two messages: the cobra and pflag message, which scripts written for
//! etcd's tools expect, and a plain one for Mainstay's own tools.

use std::fmt;

use crate::{Flag, Kind, Positional, empty, words::quote};

/// An error in flags or arguments.
#[derive(Clone, Debug)]
pub(crate) enum Problem {
    /// The flag does not exist. Contains similar names.
    UnknownFlag(String, Vec<&'static str>),
    /// No flag has this shorthand letter. Contains the rest of the word.
    UnknownLetter(char, String),
    /// Dashes without a name.
    BadFlag(String),
    /// The value is missing. Contains the flag's name as pflag prints it.
    NoValue(Flag, String),
    /// The value is invalid. Contains the reason from pflag.
    BadValue(Box<Flag>, String, String),
    /// The number of arguments is wrong.
    Count(Positional, Vec<String>),
    /// Required flags are missing.
    Required(Vec<&'static str>),
    /// Any other error. Its plain message is the same as its cobra message.
    Other(String),
}

impl Problem {
    /// The plain text.
    pub(crate) fn plain(&self) -> String {
        match self {
            Problem::UnknownFlag(name, near) => {
                let hint = near.first().map(|near| format!("; did you mean --{near}?")).unwrap_or_default();
                format!("there is no flag --{name} here{hint}")
            }
            Problem::UnknownLetter(letter, _) => format!("there is no flag -{letter} here"),
            Problem::BadFlag(word) => format!("{} is not a flag", quote(word)),
            Problem::NoValue(flag, _) => format!("--{} needs a value", flag.name),
            Problem::BadValue(flag, text, _) if empty::is_blank(text) => empty::empty_flag(flag.name),
            Problem::BadValue(flag, text, _) if flag.kind == Kind::Bool && flag.name == "prefix" => {
                format!("--prefix is a switch here: write --prefix {}, without =", quote(text))
            }
            Problem::BadValue(flag, text, _) => {
                let wanted = match flag.kind {
                    Kind::Bool => "must be true or false",
                    Kind::Int => "must be a whole number",
                    Kind::Uint | Kind::Uint32 => "must be a whole number, 0 or more",
                    Kind::Duration => "must be a duration with a unit, such as 500ms, 5s or 2m",
                    Kind::Text | Kind::List | Kind::Repeated => "must have balanced quotes",
                };
                format!("--{} {wanted}, not {}", flag.name, quote(text))
            }
            Problem::Count(positional, given) => match extra(*positional, given) {
                None => "an argument is missing".to_owned(),
                Some(word) => format!("unexpected extra argument {}", quote(word)),
            },
            Problem::Required(names) => format!("--{} must be given", names.join(" and --")),
            Problem::Other(text) => text.clone(),
        }
    }
}

/// The first excess argument; `None` if there are too few.
fn extra(positional: Positional, given: &[String]) -> Option<&str> {
    let max = match positional {
        Positional::Never => 0,
        Positional::OneOf(_) => 1,
        Positional::Exactly(count) | Positional::Between(_, count) => count,
        Positional::Any | Positional::AtLeast(_) => usize::MAX,
    };
    given.get(max).map(String::as_str)
}

/// Writes the text of cobra and pflag.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::UnknownFlag(name, _) => write!(f, "unknown flag: --{name}"),
            Problem::UnknownLetter(letter, letters) => {
                write!(f, "unknown shorthand flag: {} in -{letters}", quote_letter(*letter))
            }
            Problem::BadFlag(word) => write!(f, "bad flag syntax: {word}"),
            Problem::NoValue(_, shown) => write!(f, "flag needs an argument: {shown}"),
            Problem::BadValue(flag, text, reason) => f.write_str(&flag.invalid(text, reason)),
            Problem::Count(positional, given) => {
                let given = given.len();
                match positional {
                    Positional::Exactly(count) => write!(f, "accepts {count} arg(s), received {given}"),
                    Positional::AtLeast(min) => {
                        write!(f, "requires at least {min} arg(s), only received {given}")
                    }
                    Positional::Between(min, max) => {
                        write!(f, "accepts between {min} and {max} arg(s), received {given}")
                    }
                    Positional::Any | Positional::Never | Positional::OneOf(_) => {
                        write!(f, "accepts 1 arg(s), received {given}")
                    }
                }
            }
            Problem::Required(names) => write!(f, "required flag(s) \"{}\" not set", names.join("\", \"")),
            Problem::Other(text) => f.write_str(text),
        }
    }
}

/// Quotes a letter like Go's `%q`.
pub(crate) fn quote_letter(letter: char) -> String {
    match letter {
        '\'' => "'\\''".to_owned(),
        letter => {
            let quoted = quote(&letter.to_string());
            format!("'{}'", quoted[1..quoted.len() - 1].replace("\\\"", "\""))
        }
    }
}
