//! Whether a flag or a feature gate changes what a member does.

/// Whether a flag has an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It works as documented.
    Full,
    /// No effect, for the given reason. Any value except the default causes a warning.
    None(&'static str),
}
