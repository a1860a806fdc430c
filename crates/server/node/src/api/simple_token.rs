//! The text of a simple token: random letters, a dot, and a log index (contract/semantics.md 7.4).
//!
//! As in etcd, the index is that of the entry before the login.

/// The log index in a simple token; `None` when the token is malformed.
pub(crate) fn index_of(token: &str) -> Option<u64> {
    let (_, index) = token.split_once('.')?;
    let is_number = !index.is_empty() && index.bytes().all(|byte| byte.is_ascii_digit());
    index.parse().ok().filter(|_| is_number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simple_tokens_contain_an_index() {
        assert_eq!(index_of("abc.17"), Some(17));
        for token in ["", "abc", "abc.", "abc.x", "abc.+1", "abc.1.2", "abc.18446744073709551616"] {
            assert_eq!(index_of(token), None, "{token}");
        }
    }
}
