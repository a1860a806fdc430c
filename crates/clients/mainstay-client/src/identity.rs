//! The identity of the caller: a user's login, and its token.

use std::sync::{Mutex, PoisonError};

use http::HeaderValue;

use crate::{decide::retry::Asker, settings::Login};

/// The identity of the caller.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) login: Option<Login>,
    token: Mutex<Token>,
    /// Held while a call logs in, so that concurrent calls share the new token.
    pub(crate) renewing: tokio::sync::Mutex<()>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Token {
    /// A sequence number that distinguishes this token from earlier tokens.
    pub(crate) number: u64,
    pub(crate) value: Option<HeaderValue>,
}

impl Identity {
    pub(crate) fn new(login: Option<Login>) -> Identity {
        Identity { login, token: Mutex::default(), renewing: tokio::sync::Mutex::new(()) }
    }

    pub(crate) fn token(&self) -> Token {
        self.token.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn renewed(&self, mut value: Option<HeaderValue>) {
        if let Some(value) = &mut value {
            // Hides the token in the `{:?}` output of a client, a lock or a watch.
            value.set_sensitive(true);
        }
        let mut token = self.token.lock().unwrap_or_else(PoisonError::into_inner);
        *token = Token { number: token.number + 1, value };
    }

    /// The kind of caller that sends this token.
    pub(crate) fn asker(&self, token: &Token) -> Asker {
        match (&self.login, &token.value) {
            (Some(_), _) => Asker::User,
            (None, Some(_)) => Asker::Foreign,
            (None, None) => Asker::Nameless,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_not_shown() {
        let identity = Identity::new(None);
        identity.renewed(Some(HeaderValue::from_static("secret.7")));
        let shown = format!("{identity:?}");
        assert!(shown.contains("Token") && !shown.contains("secret"), "{shown}");
    }
}
