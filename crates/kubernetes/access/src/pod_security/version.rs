//! The versions of the standards.

/// A version of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Version {
    Minor(u32),
    Latest,
}

impl Version {
    /// Parses `latest` or a version such as `v1.30`.
    pub(crate) fn parse(text: &str) -> Option<Version> {
        let Some(digits) = text.strip_prefix("v1.") else {
            return (text == "latest").then_some(Version::Latest);
        };
        digits.parse::<u32>().ok().filter(|minor| minor.to_string() == digits).map(Version::Minor)
    }
}
