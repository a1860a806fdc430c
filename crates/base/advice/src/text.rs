//! Prose with commands in it.

use std::{borrow::Cow, cell::RefCell, fmt};

use serde::{Deserialize, Serialize};

use crate::command::{Cluster, Command, printable};

/// A remedy. [`advice!`](crate::advice) makes one; a string or a [`Command`] converts to one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Advice {
    /// No text is empty, or follows another.
    parts: Vec<Part>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Part {
    Text(#[serde(deserialize_with = "printable")] String),
    Command(Command),
}

impl Advice {
    /// Whether there is nothing to say.
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Whether it is only text.
    pub fn lacks_commands(&self) -> bool {
        self.parts.iter().all(|part| matches!(part, Part::Text(_)))
    }

    /// Appends a text, a command or another advice.
    pub fn push(&mut self, more: impl Into<Advice>) {
        for part in more.into().parts {
            match (self.parts.last_mut(), part) {
                (Some(Part::Text(last)), Part::Text(text)) => last.push_str(&text),
                (_, part) => self.parts.push(part),
            }
        }
    }

    /// This advice, or `other` if it is empty.
    #[must_use]
    pub fn or(self, other: impl Into<Advice>) -> Advice {
        if self.is_empty() { other.into() } else { self }
    }

    /// Those of `all` that are not empty, with `separator` between them.
    pub fn join(all: impl IntoIterator<Item = Advice>, separator: &str) -> Advice {
        let mut joined = Advice::default();
        for one in all.into_iter().filter(|one| !one.is_empty()) {
            if !joined.is_empty() {
                joined.push(separator);
            }
            joined.push(one);
        }
        joined
    }

    /// The text for the user, in which the commands reach `cluster`.
    pub fn render(&self, cluster: &Cluster) -> String {
        let text = |part: &Part| match part {
            Part::Text(text) => text.clone(),
            Part::Command(command) => command.render(cluster),
        };
        self.parts.iter().map(text).collect()
    }

    /// The form in which a member logs it: a member does not know how its users reach it.
    pub fn encode(&self) -> String {
        self.render(&Cluster::default())
    }
}

impl From<String> for Advice {
    fn from(text: String) -> Advice {
        Advice { parts: if text.is_empty() { Vec::new() } else { vec![Part::Text(text)] } }
    }
}

impl From<&str> for Advice {
    fn from(text: &str) -> Advice {
        text.to_owned().into()
    }
}

impl From<&String> for Advice {
    fn from(text: &String) -> Advice {
        text.clone().into()
    }
}

impl From<Cow<'_, str>> for Advice {
    fn from(text: Cow<'_, str>) -> Advice {
        text.into_owned().into()
    }
}

impl From<Command> for Advice {
    fn from(command: Command) -> Advice {
        Advice { parts: vec![Part::Command(command)] }
    }
}

impl From<&Advice> for Advice {
    fn from(advice: &Advice) -> Advice {
        advice.clone()
    }
}

/// For [`advice!`](crate::advice). The formatter visits texts and arguments in order, and both append to the same advice.
#[doc(hidden)]
#[derive(Default)]
pub struct Builder(RefCell<Advice>);

impl Builder {
    /// An argument that adds `part` in its place.
    pub fn part(&self, part: impl Into<Advice>) -> impl fmt::Display {
        let part = part.into();
        fmt::from_fn(move |_| {
            self.0.borrow_mut().push(&part);
            Ok(())
        })
    }

    /// Runs the formatter.
    pub fn build(&self, arguments: fmt::Arguments<'_>) -> Advice {
        // Neither the writer nor the parts fail.
        let _ = fmt::write(&mut &*self, arguments);
        self.0.take()
    }
}

impl fmt::Write for &Builder {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.borrow_mut().push(text);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use usertext::escape::shell_word;

    use super::*;
    use crate::{advice, mainstay};

    fn staging() -> Cluster {
        Cluster::default().with_flag("context", "s")
    }

    #[test]
    fn a_users_text_is_never_taken_for_a_command() {
        let key = "`mainstay del a`";
        let advice = advice!("{key}: {}; {}", mainstay!("get {}", shell_word(key)), key);
        assert_eq!(
            advice.render(&staging()),
            "`mainstay del a`: mainstay --context=s get '`mainstay del a`'; `mainstay del a`"
        );
    }
}
