//! Limits, and how they are stored: the key `mainstay/quota/SCOPE/NAME` has a value such as `bytes=50% keys=1000`.

use std::{collections::BTreeMap, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::name::Name;

/// The prefix of the keys that hold limits.
pub const RULES_PREFIX: &[u8] = keyspace::Own::Limit.prefix().as_bytes();

/// How a limit applies to its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    /// To all keys of a prefix together.
    Prefix,
    /// To each child of a prefix.
    Each,
    /// To a user.
    User,
}

impl Scope {
    const ALL: [Scope; 3] = [Scope::Prefix, Scope::Each, Scope::User];

    /// Its name in keys and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Scope::Prefix => "prefix",
            Scope::Each => "each",
            Scope::User => "user",
        }
    }
}

/// What a limit applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Target {
    /// See [`Scope`].
    pub scope: Scope,
    /// The prefix or the user.
    pub name: Name,
}

impl Target {
    /// The key that holds its limit.
    pub fn key(&self) -> Vec<u8> {
        [RULES_PREFIX, self.scope.name().as_bytes(), b"/", &self.name.0].concat()
    }

    /// The reverse of [`Target::key`].
    pub fn of_key(key: &[u8]) -> Option<Target> {
        let rest = key.strip_prefix(RULES_PREFIX)?;
        Scope::ALL.into_iter().find_map(|scope| {
            let name = rest.strip_prefix(scope.name().as_bytes())?.strip_prefix(b"/")?;
            Some(Target { scope, name: Name(name.to_vec()) })
        })
    }

    /// The last arguments of a command of `quota` that name this target.
    pub fn arguments(&self) -> String {
        match self.scope {
            Scope::Prefix => self.name.argument(),
            Scope::Each => format!("--each {}", self.name.argument()),
            Scope::User => format!("--for-user={}", usertext::escape::shell_word(&self.name.0)),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.scope {
            Scope::Prefix => write!(f, "prefix {}", self.name),
            Scope::Each => write!(f, "each child of {}", self.name),
            Scope::User => write!(f, "user {}", self.name),
        }
    }
}

/// What can be limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Resource {
    /// The space of a prefix, with its history.
    Bytes,
    /// The keys of a prefix.
    Keys,
    /// Bytes that are written to a prefix per second.
    WriteRate,
    /// The leases of a user.
    Leases,
    /// The watches of a user at one member.
    Watches,
}

impl Resource {
    const ALL: [Resource; 5] =
        [Resource::Bytes, Resource::Keys, Resource::WriteRate, Resource::Leases, Resource::Watches];

    /// Its name in values and metrics, and as a flag.
    pub fn name(self) -> &'static str {
        match self {
            Resource::Bytes => "bytes",
            Resource::Keys => "keys",
            Resource::WriteRate => "write-rate",
            Resource::Leases => "leases",
            Resource::Watches => "watches",
        }
    }

    /// Whether it can be limited in this scope.
    pub fn fits(self, scope: Scope) -> bool {
        matches!(self, Resource::Leases | Resource::Watches) == (scope == Scope::User)
    }

    /// Parses an amount as people type it.
    ///
    /// # Errors
    /// A sentence that quotes the text and shows valid forms.
    pub fn parse(self, text: &str) -> Result<Amount, String> {
        let text = text.trim();
        match self {
            Resource::Bytes if text.ends_with('%') => units::parse_percent(text).map(Amount::Share),
            Resource::Bytes => units::parse_size(text).map(Amount::Absolute),
            Resource::WriteRate => match units::parse_size(text.strip_suffix("/s").unwrap_or(text)) {
                Ok(rate) if rate > 0 => Ok(Amount::Absolute(rate)),
                _ => Err(format!("{text:?} is not a rate above 0: write it as 500kB/s or 1MiB/s")),
            },
            Resource::Keys | Resource::Leases | Resource::Watches => text
                .parse()
                .map(Amount::Absolute)
                .map_err(|_| format!("{text:?} is not a whole number such as 1000")),
        }
    }

    /// An amount with its unit, for people.
    pub fn format(self, amount: u64) -> String {
        match self {
            Resource::Bytes => units::format_size(amount),
            Resource::WriteRate => format!("{}/s", units::format_size(amount)),
            Resource::Keys if amount == 1 => "1 key".to_owned(),
            Resource::Leases if amount == 1 => "1 lease".to_owned(),
            Resource::Watches if amount == 1 => "1 watch".to_owned(),
            Resource::Keys | Resource::Leases | Resource::Watches => format!("{amount} {}", self.name()),
        }
    }
}

/// The maximum of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Amount {
    /// In the resource's own unit.
    Absolute(u64),
    /// Hundredths of a percent of a member's `--quota-backend-bytes`.
    Share(u64),
}

impl Amount {
    /// The amount on a member with this quota; `None` for a share of no quota.
    pub fn resolve(self, quota_bytes: Option<u64>) -> Option<u64> {
        match self {
            Amount::Absolute(amount) => Some(amount),
            Amount::Share(share) => u64::try_from(u128::from(quota_bytes?) * u128::from(share) / 10_000).ok(),
        }
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Amount::Absolute(amount) => write!(f, "{amount}"),
            Amount::Share(share) => write!(f, "{}%", *share as f64 / 100.0),
        }
    }
}

/// The limits of one target. Its text is the value of the target's key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limit(pub BTreeMap<Resource, Amount>);

impl Limit {
    /// Reads the key and the value that hold a limit.
    ///
    /// # Errors
    /// Why they are not a limit.
    pub fn of_pair(key: &[u8], value: &[u8]) -> Result<(Target, Limit), String> {
        let target = Target::of_key(key).ok_or("the key does not continue with prefix/, each/ or user/")?;
        let limit: Limit = String::from_utf8_lossy(value).parse()?;
        match limit.0.keys().find(|resource| !resource.fits(target.scope)) {
            Some(resource) => Err(format!("{} cannot be limited for {target}", resource.name())),
            None => Ok((target, limit)),
        }
    }
}

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Limit, String> {
        let read = |word: &str| {
            let (name, amount) = word.split_once('=').unwrap_or((word, ""));
            let resource = Resource::ALL.into_iter().find(|resource| resource.name() == name);
            let resource = resource.ok_or_else(|| format!("{} is not a known limit", Name(name.into())))?;
            Ok((resource, resource.parse(amount)?))
        };
        text.split_whitespace().map(read).collect::<Result<_, String>>().map(Limit)
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<String> =
            self.0.iter().map(|(resource, amount)| format!("{}={amount}", resource.name())).collect();
        f.write_str(&words.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_is_fixed() {
        let key = b"mainstay/quota/each//registry/";
        let value = "bytes=12.5% keys=7 write-rate=1000";
        let (target, limit) = Limit::of_pair(key, value.as_bytes()).unwrap();
        assert_eq!(target, Target { scope: Scope::Each, name: Name(b"/registry/".into()) });
        assert_eq!((&target.key()[..], &limit.to_string()[..]), (&key[..], value));
        assert_eq!(limit.0[&Resource::Bytes].resolve(Some(800)), Some(100));
        assert_eq!(limit.0[&Resource::Bytes].resolve(None), None);
        assert_eq!("write-rate=1kB/s\r\n".parse::<Limit>().unwrap().to_string(), "write-rate=1000");
    }

    #[test]
    fn other_pairs_are_no_limits() {
        for (key, value, reason) in [
            ("other/a", "keys=1", "does not continue"),
            ("prefix/a", "size=1", "not a known limit"),
            ("prefix/a", "keys", "not a whole number"),
            ("prefix/a", "write-rate=0", "above 0"),
            ("prefix/a", "leases=1", "cannot be limited for prefix"),
            ("user/a", "bytes=1", "cannot be limited for user"),
        ] {
            let read = Limit::of_pair(&[RULES_PREFIX, key.as_bytes()].concat(), value.as_bytes());
            assert!(read.as_ref().is_err_and(|error| error.contains(reason)), "{key}: {read:?}");
        }
    }
}
