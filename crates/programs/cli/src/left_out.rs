//! The keys that a command leaves out because of their class.

use std::collections::BTreeMap;

use keyspace::{Class, Own};

use crate::output;

/// The number of keys of each class.
#[derive(Debug, Default)]
pub(crate) struct LeftOut(BTreeMap<Class, i64>);

impl LeftOut {
    pub(crate) fn add(&mut self, class: Class, count: i64) {
        if count > 0 {
            *self.0.entry(class).or_default() += count;
        }
    }

    pub(crate) fn total(&self) -> i64 {
        self.0.values().sum()
    }

    /// Prints a line for each class. `how` says how to include a kind of Mainstay's own keys, if that is possible.
    pub(crate) fn tell(&self, verb: &str, how: impl Fn(Own) -> Option<String>) {
        for (class, count) in &self.0 {
            let (what, how) = match class {
                Class::Own(own) => (format!("below {} ({})", own.prefix(), own.title()), how(*own)),
                Class::Claim | Class::Data => (
                    "with a lease".to_owned(),
                    Some(
                        "without its lease a lock would be held for ever; --include-leased writes them"
                            .to_owned(),
                    ),
                ),
            };
            let how = how.map(|how| format!(": {how}")).unwrap_or_default();
            output::eprint_text(&format!("{verb} {} {what}{how}\n", output::count(*count, "key")));
        }
    }
}
