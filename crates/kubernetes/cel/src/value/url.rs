//! A URL as a value.

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    pub(crate) text: String,
    pub(crate) scheme: String,
    /// The host with its port.
    pub(crate) host: String,
    pub(crate) path: String,
    pub(crate) query: String,
}
