//! The versions of etcd that a member can report.

use cluster::Version;

/// The release that a member reports to others, and whose file formats it writes. If it is not the newest,
/// the cluster version and the files stay at that release, so that members of that release can take over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Release {
    /// The newest release.
    #[default]
    V3_7,
    /// The previous minor version.
    V3_6,
}

impl Release {
    /// The version, `X.Y.Z`.
    pub const fn text(self) -> &'static str {
        match self {
            Release::V3_7 => "3.7.5",
            Release::V3_6 => "3.6.17",
        }
    }

    /// The version, for comparisons.
    pub(crate) const fn version(self) -> Version {
        match self {
            Release::V3_7 => Version::new(3, 7, 5),
            Release::V3_6 => Version::new(3, 6, 17),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_strings_match() {
        for release in [Release::V3_7, Release::V3_6] {
            assert_eq!(release.text().parse(), Ok(release.version()));
        }
    }
}
