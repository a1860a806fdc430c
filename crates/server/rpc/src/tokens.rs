//! Client tokens: either random and stored by all members, or signed and not stored (contract/semantics.md 7.4, 7.5).

use node::Claims;

use crate::{errors::Reason, passwords::random};

mod keys;
mod signed;

#[cfg(test)]
mod tests;

pub use keys::{KeyError, SigningKeys};
pub use signed::Signer;

/// Number of random letters in a simple token.
const LETTERS: usize = 16;
const ALPHABET: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// The type of tokens (`--auth-token`).
#[derive(Default)]
pub enum Tokens {
    /// `simple`
    #[default]
    Simple,
    /// `jwt`
    Signed(Box<Signer>),
    /// Empty: no tokens are issued.
    None,
}

impl Tokens {
    /// The random part of a simple token; empty for other types of tokens.
    ///
    /// # Errors
    /// Fails if the system provides no random numbers.
    pub(crate) fn prefix(&self) -> Result<String, Reason> {
        let mut prefix = String::new();
        if !matches!(self, Tokens::Simple) {
            return Ok(prefix);
        }
        while prefix.len() < LETTERS {
            let mut bytes = [0; 2 * LETTERS];
            random(&mut bytes)?;
            // Values beyond the last multiple of the alphabet's length are skipped, so that all letters are
            // equally likely.
            let fair = bytes.iter().filter(|&&byte| usize::from(byte) < 4 * ALPHABET.len());
            let letters = fair.map(|&byte| char::from(ALPHABET[usize::from(byte) % ALPHABET.len()]));
            prefix.extend(letters.take(LETTERS - prefix.len()));
        }
        Ok(prefix)
    }

    /// The claims of a signed token; `None` when it is invalid, or when tokens are not signed.
    pub(crate) fn claims_of(&self, token: &str) -> Option<Claims> {
        match self {
            Tokens::Signed(signer) => signer.claims_of(token),
            Tokens::Simple | Tokens::None => None,
        }
    }
}
