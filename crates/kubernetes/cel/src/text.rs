//! Strings in expressions. They must be cheap to copy, since each use of a variable copies its value.

use std::{fmt, ops::Deref, rc::Rc};

/// A borrowed or shared string.
#[derive(Clone)]
pub enum Text<'v> {
    /// A string in an object or an expression.
    Given(&'v str),
    Made(Rc<str>),
}

impl Deref for Text<'_> {
    type Target = str;

    fn deref(&self) -> &str {
        match self {
            Text::Given(text) => text,
            Text::Made(text) => text,
        }
    }
}

impl AsRef<str> for Text<'_> {
    fn as_ref(&self) -> &str {
        self
    }
}

impl fmt::Display for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self)
    }
}

impl fmt::Debug for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

impl<'v> From<&'v str> for Text<'v> {
    fn from(text: &'v str) -> Text<'v> {
        Text::Given(text)
    }
}

impl From<String> for Text<'_> {
    fn from(text: String) -> Self {
        Text::Made(text.into())
    }
}
