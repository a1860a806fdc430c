//! The flags of a command line, by name. Reading a flag removes it.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use golang::parse_bool;

/// The specified flags with all their values.
pub(super) struct Given(pub(super) BTreeMap<String, Vec<String>>);

impl Given {
    /// The last value of a flag.
    pub(super) fn last(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)?.pop()
    }

    pub(super) fn text(&mut self, name: &str, default: &str) -> String {
        self.last(name).unwrap_or_else(|| default.to_owned())
    }

    /// All values of a flag that can be repeated or contains a list.
    pub(super) fn list(&mut self, name: &str) -> Vec<String> {
        let texts = self.0.remove(name).unwrap_or_default();
        let parts = texts.iter().flat_map(|text| text.split(',')).map(str::trim);
        parts.filter(|part| !part.is_empty()).map(str::to_owned).collect()
    }

    /// All values of a flag that can be repeated, and whose values can contain commas.
    pub(super) fn repeated(&mut self, name: &str) -> Vec<String> {
        self.0.remove(name).unwrap_or_default().into_iter().filter(|text| !text.is_empty()).collect()
    }

    pub(super) fn path(&mut self, name: &str) -> Option<PathBuf> {
        self.last(name).filter(|path| !path.is_empty()).map(PathBuf::from)
    }

    pub(super) fn pair(
        &mut self,
        certificate: &str,
        key: &str,
    ) -> Result<Option<(PathBuf, PathBuf)>, String> {
        match (self.path(certificate), self.path(key)) {
            (Some(certificate), Some(key)) => Ok(Some((certificate, key))),
            (None, None) => Ok(None),
            _ => Err(format!("--{certificate} and --{key} must be used together")),
        }
    }

    pub(super) fn parsed<T: std::str::FromStr>(
        &mut self,
        name: &str,
        default: &str,
        what: &str,
    ) -> Result<T, String> {
        let text = self.text(name, default);
        text.parse().map_err(|_| format!("--{name} must be {what}, not {text:?}"))
    }

    /// A number of bytes, which may be negative or have a unit.
    pub(super) fn size(&mut self, name: &str, default: &str) -> Result<i64, String> {
        let text = self.text(name, default);
        let size = text.parse().or_else(|_| units::parse_size(&text).map(u64::cast_signed));
        size.map_err(|why| format!("--{name}: {why}"))
    }

    pub(super) fn time(&mut self, name: &str, default: &str) -> Result<Duration, String> {
        let nanos = units::parse_duration(&self.text(name, default)).ok();
        nanos
            .and_then(|nanos| u64::try_from(nanos).ok())
            .map(Duration::from_nanos)
            .ok_or_else(|| format!("--{name} must be a duration such as {default}"))
    }

    pub(super) fn switch(&mut self, name: &str, default: bool) -> Result<bool, String> {
        self.last(name)
            .map_or(Some(default), |text| parse_bool(&text))
            .ok_or_else(|| format!("--{name} must be true or false"))
    }
}
