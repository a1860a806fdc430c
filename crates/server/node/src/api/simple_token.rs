//! The text of a simple token: random letters, a dot, and a log index (contract/semantics.md 7.4).
//!
//! etcd writes the index of the entry before the login. Earlier releases of Mainstay write the index of the login
//! itself, which is the legacy form. Members store etcd's form, and accept both.

/// The log index in a simple token; `None` when the token is malformed.
pub(crate) fn index_of(token: &str) -> Option<u64> {
    let (_, index) = token.split_once('.')?;
    let is_number = !index.is_empty() && index.bytes().all(|byte| byte.is_ascii_digit());
    index.parse().ok().filter(|_| is_number)
}

/// The stored form of `token`, assuming that it has the legacy form.
pub(crate) fn from_legacy(token: &str) -> Option<String> {
    let (prefix, _) = token.split_once('.')?;
    let index = index_of(token)?.checked_sub(1)?;
    Some(format!("{prefix}.{index}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simple_tokens_contain_an_index() {
        assert_eq!(index_of("abc.17"), Some(17));
        assert_eq!(from_legacy("abc.17").as_deref(), Some("abc.16"));
        assert_eq!(from_legacy("abc.0"), None);
        for token in ["", "abc", "abc.", "abc.x", "abc.+1", "abc.1.2", "abc.18446744073709551616"] {
            assert_eq!(index_of(token), None, "{token}");
        }
    }
}
