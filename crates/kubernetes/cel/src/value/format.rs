//! A named format as a value.

#[derive(Debug)]
pub struct Format {
    pub(crate) name: &'static str,
    /// Why a text does not have this format; `None` if it does.
    pub(crate) problem: fn(&str) -> Option<String>,
}
