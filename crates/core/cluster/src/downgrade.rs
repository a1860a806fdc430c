//! Downgrades by one minor version (contract/semantics.md 9.10).

use serde::Deserialize;

use golang::json::Object;

use crate::Version;

/// Whether a downgrade is active, and its target version as written in the entry that started the downgrade.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Downgrade {
    /// The target version `X.Y.0`; empty if no downgrade is active.
    pub target: String,
    /// Whether it is active.
    pub enabled: bool,
}

/// The reason why a downgrade cannot be validated or enabled, with the messages that clients see (without etcd's
/// prefix).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DowngradeRejection {
    /// The target is not a version.
    #[error("wrong downgrade target version format")]
    WrongFormat,
    /// The cluster has not decided its version yet.
    #[error("cluster version not found during downgrade")]
    ClusterVersionUnavailable,
    /// The target is not exactly one minor version below the cluster version.
    #[error("invalid downgrade target version")]
    InvalidTarget,
    /// Another downgrade is active.
    #[error("cluster has a downgrade job in progress")]
    InProcess,
    /// There is no downgrade to cancel. Clients still receive a successful reply.
    #[error("no inflight downgrade job")]
    NoInflight,
}

impl Downgrade {
    /// The JSON in the backend.
    pub(crate) fn to_json(&self) -> String {
        Object::new().string("target-version", &self.target).bool("enabled", self.enabled).finish()
    }

    /// Parses the row of the backend. The target can be any text, because an applied row must always be
    /// readable.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Downgrade, String> {
        // Only objects are accepted, because serde would also read the fields from an array.
        if bytes.trim_ascii_start().first() != Some(&b'{') {
            return Err("not a JSON object".to_owned());
        }
        let json: DowngradeJson = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        Ok(Downgrade { target: json.target.unwrap_or_default(), enabled: json.enabled.unwrap_or(false) })
    }

    /// The target, if a downgrade is active.
    pub fn target_version(&self) -> Option<Version> {
        if self.enabled { self.target.parse().ok() } else { None }
    }

    /// Whether the downgrade is complete and the leader should end it, because all servers have the target's
    /// minor version. `servers` contains `None` for unreachable servers.
    pub fn is_finished(&self, servers: &[Option<Version>]) -> bool {
        self.target_version().is_some_and(|target| {
            servers.iter().all(|server| server.map(Version::minor_only) == Some(target.minor_only()))
        })
    }
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct DowngradeJson {
    #[serde(rename = "target-version")]
    target: Option<String>,
    enabled: Option<bool>,
}

/// Parses the target of a request, `X.Y.Z` or `X.Y`, and sets its patch version to 0.
///
/// # Errors
/// Returns `WrongFormat`.
pub fn parse_downgrade_target(text: &str) -> Result<Version, DowngradeRejection> {
    let version: Result<Version, _> = text.parse().or_else(|_| format!("{text}.0").parse());
    version.map(Version::minor_only).map_err(|_| DowngradeRejection::WrongFormat)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recorded from etcd 3.7.1.
    #[test]
    fn json_is_upstreams() {
        let on = Downgrade { target: "3.6.0".into(), enabled: true };
        assert_eq!(on.to_json(), r#"{"target-version":"3.6.0","enabled":true}"#);
        assert_eq!(Downgrade::default().to_json(), r#"{"target-version":"","enabled":false}"#);
        for downgrade in [on, Downgrade::default()] {
            assert_eq!(Downgrade::parse(downgrade.to_json().as_bytes()), Ok(downgrade));
        }
        // A leader that validates requests never proposes such an entry, but members that have applied one
        // must be able to restart.
        let odd = Downgrade::parse(br#"{"target-version":"x","enabled":true}"#).unwrap();
        assert_eq!((odd.target_version(), odd.is_finished(&[])), (None, false));
        assert!(Downgrade::parse(br#"{"target-version":"x","enabled":false}"#).is_ok());
        assert!(Downgrade::parse(b"").is_err() && Downgrade::parse(b"[]").is_err());
    }

    #[test]
    fn targets() {
        for (text, expected) in [
            ("3.6.0", Some((3, 6))),
            ("3.6", Some((3, 6))),
            ("3.6.9", Some((3, 6))),
            ("3", None),
            ("", None),
            ("x.y", None),
        ] {
            let parsed = parse_downgrade_target(text).ok().map(|version| (version.major, version.minor));
            assert_eq!(parsed, expected, "{text:?}");
        }
    }

    #[test]
    fn finished_when_every_server_has_the_target() {
        let downgrade = Downgrade { target: "3.6.0".into(), enabled: true };
        let old = Some(Version::new(3, 6, 14));
        let new = Some(Version::new(3, 7, 1));
        assert!(downgrade.is_finished(&[old, old]));
        assert!(!downgrade.is_finished(&[old, new]) && !downgrade.is_finished(&[old, None]));
        assert!(!Downgrade::default().is_finished(&[old]));
    }
}
