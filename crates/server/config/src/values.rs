//! Flag values: those that the user has set, and the effective values including defaults.

use std::{collections::BTreeMap, time::Duration};

use golang::duration;
use usertext::secret::is_private_key;

use crate::{
    effect::Effect,
    flag::{Flag, Kind, Value},
    gates::{GATES, Gates},
    notice::Notice,
    table::{self, Named, Now, Renamed},
    url::Url,
};

/// Values from the command line, the environment or the file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Given {
    values: BTreeMap<&'static str, Value>,
    /// Old names with their values; see [`Given::settle`].
    renamed: BTreeMap<&'static str, (&'static Renamed, Value)>,
    /// Names of ignored flags.
    ignored: Vec<&'static str>,
    /// Each setting as it was written, in order. Only a file has values that are no text.
    pub(crate) written: Vec<(Named, Option<String>)>,
}

impl Given {
    /// Sets the flag that `named` refers to.
    ///
    /// # Errors
    /// Returns the reason if `text` is invalid for it.
    pub(crate) fn set(&mut self, named: Named, text: &str) -> Result<(), String> {
        self.written.push((named, Some(text.into())));
        match named {
            Named::Flag(flag) if flag.kind == Kind::Gates => {
                let mut gates = match self.values.get(flag.name) {
                    Some(Value::Gates(gates)) => gates.clone(),
                    _ => Gates::default(),
                };
                gates.merge(text)?;
                self.values.insert(flag.name, Value::Gates(gates));
            }
            Named::Flag(flag) => {
                self.values.insert(flag.name, flag.parse(text)?);
            }
            Named::Renamed(old) => {
                let value = match old.resolve() {
                    Now::Flag(flag) => flag.parse(text)?,
                    Now::Gate(_) => Flag::new(old.name, Kind::Bool, "false", "").parse(text)?,
                };
                self.set_renamed(old, value);
            }
            Named::Ignored(name) => self.ignored.push(name),
        }
        Ok(())
    }

    /// Sets a setting to a value of its kind.
    pub(crate) fn set_value(&mut self, flag: &'static Flag, value: Value) {
        self.values.insert(flag.name, value);
    }

    /// Sets an old name to a value of its kind.
    pub(crate) fn set_renamed(&mut self, old: &'static Renamed, value: Value) {
        self.renamed.insert(old.name, (old, value));
    }

    /// The value of a flag, if it was given.
    pub(crate) fn value(&self, name: &str) -> Option<&Value> {
        self.values.get(name)
    }

    /// Whether the flag was given with the value `true`.
    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.values.get(name) == Some(&Value::Bool(true))
    }

    /// The given text, or an empty one.
    pub(crate) fn text(&self, name: &str) -> &str {
        match self.values.get(name) {
            Some(Value::Text(text)) => text,
            _ => "",
        }
    }

    /// Replaces old names with the current ones and adds warnings.
    ///
    /// # Errors
    /// Returns the error text of etcd 3.6 if an old name and its replacement are both given. Also fails if a value is
    /// a private key.
    pub(crate) fn settle(mut self, notices: &mut Vec<Notice>) -> Result<Values, String> {
        // Names and zones are published, and paths become files, which no filter of messages could prevent.
        for (name, value) in &self.values {
            if !matches!(*name, "discovery-password" | "encryption-key-command")
                && is_private_key(&format!("{value:?}"))
            {
                return Err(format!(
                    "--{name} was given a private key: a flag takes the name of a key's file, or a public key such as age1..."
                ));
            }
        }
        for name in self.ignored {
            notices.push(Notice::warn("flag is no longer supported - ignoring").with("flag-name", name));
        }
        for (old, value) in self.renamed.into_values() {
            let message = format!(
                "--{} was removed in v3.7 and is accepted as '{}'; use that instead",
                old.name,
                old.advice()
            );
            notices.push(Notice::warn(message));
            match old.resolve() {
                Now::Flag(flag) if self.values.contains_key(flag.name) => {
                    let new = flag.name;
                    return Err(format!(
                        "cannot set --{} and --{new} at the same time, please use --{new} only",
                        old.name
                    ));
                }
                Now::Flag(flag) => {
                    self.values.insert(flag.name, value);
                }
                Now::Gate(gate) => {
                    let mut gates = match self.values.remove("feature-gates") {
                        Some(Value::Gates(gates)) => gates,
                        _ => Gates::default(),
                    };
                    let on = value == Value::Bool(true);
                    if gates.is_set(gate) {
                        let new = format!("--feature-gates={}={}", gate.facts().name, gates.enabled(gate));
                        return Err(format!(
                            "cannot specify both flags: --{}={on} and {new} at the same time, please just use {new}",
                            old.name
                        ));
                    }
                    gates.set(gate, on);
                    self.values.insert("feature-gates", Value::Gates(gates));
                }
            }
        }
        Ok(Values { given: self.values })
    }
}

/// The values of all settings, as given or by default. Reading a value with the wrong type is a bug. The
/// contract tests catch it, because they use every flag.
#[derive(Clone, Debug, Default)]
pub(crate) struct Values {
    given: BTreeMap<&'static str, Value>,
}

impl Values {
    pub(crate) fn value(&self, name: &str) -> Value {
        self.given.get(name).cloned().unwrap_or_else(|| table::setting(name).default_value())
    }

    /// Whether the value was given, even if it equals the default.
    pub(crate) fn is_set(&self, name: &str) -> bool {
        self.given.contains_key(name)
    }

    /// Sets a value, as if it had been given.
    pub(crate) fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        let flag = table::setting(name);
        self.given.insert(flag.name, flag.parse(text)?);
        Ok(())
    }

    /// Like [`Values::set`], unless the value was given.
    pub(crate) fn set_default(&mut self, name: &str, text: &str) -> Result<(), String> {
        if self.is_set(name) { Ok(()) } else { self.set(name, text) }
    }

    /// Whether its value differs from the default.
    pub(crate) fn is_changed(&self, name: &str) -> bool {
        self.value(name) != table::setting(name).default_value()
    }

    /// The names of all given values, sorted.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.given.keys().copied()
    }

    pub(crate) fn bool(&self, name: &str) -> bool {
        match self.value(name) {
            Value::Bool(on) => on,
            other => wrong_kind(name, &other),
        }
    }

    pub(crate) fn unsigned(&self, name: &str) -> u64 {
        match self.value(name) {
            Value::Unsigned(number) => number,
            other => wrong_kind(name, &other),
        }
    }

    /// A number. Zero means `default`.
    pub(crate) fn unsigned_or(&self, name: &str, default: u64) -> u64 {
        match self.unsigned(name) {
            0 => default,
            number => number,
        }
    }

    pub(crate) fn signed(&self, name: &str) -> i64 {
        match self.value(name) {
            Value::Signed(number) => number,
            other => wrong_kind(name, &other),
        }
    }

    pub(crate) fn nanos(&self, name: &str) -> i64 {
        match self.value(name) {
            Value::Nanos(nanos) => nanos,
            other => wrong_kind(name, &other),
        }
    }

    /// A duration; zero if it is negative.
    pub(crate) fn wait(&self, name: &str) -> Duration {
        duration::wait(self.nanos(name))
    }

    /// A duration. Zero means `default`, and negative values mean zero.
    pub(crate) fn wait_or(&self, name: &str, default: Duration) -> Duration {
        if self.nanos(name) == 0 { default } else { self.wait(name) }
    }

    pub(crate) fn text(&self, name: &str) -> String {
        match self.value(name) {
            Value::Text(text) => text,
            other => wrong_kind(name, &other),
        }
    }

    /// A text; `None` if it is empty.
    pub(crate) fn text_option(&self, name: &str) -> Option<String> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        match self.value(name) {
            Value::List(texts) => texts,
            other => wrong_kind(name, &other),
        }
    }

    pub(crate) fn urls(&self, name: &str) -> Vec<Url> {
        match self.value(name) {
            Value::Urls(urls) => urls,
            other => wrong_kind(name, &other),
        }
    }

    pub(crate) fn gates(&self) -> Gates {
        match self.value("feature-gates") {
            Value::Gates(gates) => gates,
            other => wrong_kind("feature-gates", &other),
        }
    }

    /// Settings that have no effect but differ from their default; gates as `feature-gates=NAME`.
    pub(crate) fn without_effect(&self) -> Vec<String> {
        let settings = table::settings().filter(|flag| flag.effect != Effect::Full);
        let changed = settings.filter(|flag| self.value(flag.name) != flag.default_value());
        let gates = self.gates();
        let switched = GATES
            .iter()
            .filter(|facts| facts.effect != Effect::Full && gates.enabled(facts.gate) != facts.default);
        changed
            .map(|flag| flag.name.to_string())
            .chain(switched.map(|facts| format!("feature-gates={}", facts.name)))
            .collect()
    }
}

fn wrong_kind(name: &str, value: &Value) -> ! {
    unreachable!("{name} holds {value:?}, but was read as another type")
}
