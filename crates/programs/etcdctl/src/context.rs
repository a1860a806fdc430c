//! The flags, arguments and environment of a command.

use std::{pin::Pin, time::Duration};

use cmdline::{Call, Flags};

use crate::{
    Usual,
    fail::{Done, Failed},
    flag, text,
};

/// One call of a command: its flags, its arguments, and its environment.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) flags: Flags,
    pub(crate) args: Vec<String>,
    /// The command line as it was typed.
    pub(crate) words: Vec<String>,
    pub(crate) variables: Vec<(String, String)>,
    pub(crate) usual: Usual,
    /// Whether the command is `watch`, whose environment variables do not set flags.
    pub(crate) watches: bool,
}

impl Context {
    pub(crate) fn new(call: Call<Run>, words: &[String], variables: Vec<(String, String)>) -> Context {
        let watches = call.path == ["watch"];
        Context {
            flags: call.flags,
            args: call.args,
            words: words.to_vec(),
            variables,
            usual: Usual::default(),
            watches,
        }
    }

    /// Returns the only argument.
    ///
    /// # Errors
    /// Fails with the text in `otherwise` if the number of arguments is different.
    pub(crate) fn one(&self, otherwise: &str) -> Result<&str, Failed> {
        match self.args.as_slice() {
            [one] => Ok(one),
            _ => Err(Failed::args(otherwise)),
        }
    }

    /// # Errors
    /// Fails with the text in `otherwise` if there are arguments.
    pub(crate) fn none(&self, otherwise: &str) -> Result<(), Failed> {
        if self.args.is_empty() { Ok(()) } else { Err(Failed::args(otherwise)) }
    }

    /// Timeout of a request.
    pub(crate) fn command_timeout(&self) -> Duration {
        text::wait(self.flags.get(flag::COMMAND_TIMEOUT))
    }

    pub(crate) fn variable(&self, name: &str) -> &str {
        self.variables.iter().find(|(other, _)| other == name).map_or("", |(_, value)| value)
    }
}

/// Whether the consistency is "serializable".
///
/// # Errors
/// When it is neither `l` nor `s`.
pub(crate) fn serializable(consistency: &str, of_get: &str) -> Result<bool, Failed> {
    match consistency {
        "s" => Ok(true),
        "l" => Ok(false),
        _ => {
            // etcdctl always prints the value of `get`'s flag, whatever the command is.
            let text = format!("unknown consistency flag {}", golang::quote(of_get));
            Err(Failed::new(crate::fail::BAD_FEATURE, text))
        }
    }
}

/// The function of a command.
pub(crate) type Run = fn(Context) -> Pin<Box<dyn Future<Output = Done>>>;
