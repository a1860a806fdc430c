//! Command lines with subcommands, like those of etcd's tools.
//!
//! A tool declares its [`Command`]s and [`Flag`]s as static data. [`Program::parse`] returns a [`Call`] of
//! one of its functions, a text to print, or an error. The texts, the layout of help pages and the exit codes
//! match cobra and pflag, because scripts that call etcdctl and etcdutl rely on them. Mainstay's own tools
//! use [`Command::plain`] texts, and refuse empty values.
//!
//! This crate does not print, read the environment or exit the process.

mod command;
mod completion;
mod csv;
mod cursor;
mod empty;
mod flag;
mod flags;
mod help;
mod parse;
mod path;
mod problem;
mod suggest;
pub mod text;
pub mod typed;
mod variables;
pub mod words;

pub use command::{Action, Command, Group, Positional, Program};
pub use completion::{Shell, Word, script, script_of_words};
pub use cursor::Cursor;
pub use empty::{check_list, check_value, followed_by_flag};
pub use flag::{Flag, Kind, Value};
pub use flags::{Call, Entry, Flags};
pub use parse::{Advice, Failure, Outcome, parse_flags};
pub use usertext::value_of;
pub use variables::{Notice, variable_name};
