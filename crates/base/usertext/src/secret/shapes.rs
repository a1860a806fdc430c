//! Finds secrets by what they look like. A message may have quoted or shortened them, and may be JSON.

use std::ops::Range;

/// The length of 32 bytes in base64, without the padding.
const KEY_DIGITS: usize = 43;
/// The longest user and password in a URL.
const LOGIN_BYTES_MAX: usize = 512;

/// Whether a text has a private key of age or in PEM, which nothing else resembles.
pub fn is_private_key(text: &str) -> bool {
    !private_keys(text).is_empty()
}

/// Whether a whole value looks like 32 bytes in hex. In a message, that is more often a hash.
pub(super) fn may_be_key(value: &str) -> bool {
    value.len() == 64 && value.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The secret parts of a text, which may overlap.
pub(super) fn find(text: &str) -> Vec<Range<usize>> {
    let mut found = private_keys(text);
    found.extend(
        runs(text, "eyJ", |c| c.is_ascii_alphanumeric() || "-_.".contains(c))
            .into_iter()
            .filter_map(|run| text[run.clone()].contains(".eyJ").then_some(run.start - "eyJ".len()..run.end)),
    );
    found.extend(text.match_indices("://").filter_map(|(at, marker)| url_password(text, at + marker.len())));
    found
}

/// The runs of 32 bytes in base64.
pub(super) fn base64_keys(text: &str) -> Vec<Range<usize>> {
    text.match_indices('=').filter_map(|(at, _)| base64_key(text.as_bytes(), at)).collect()
}

fn is_base64(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '+' || c == '/'
}

/// The runs of certain characters that follow a marker.
fn runs(text: &str, marker: &str, belongs: impl Fn(char) -> bool) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut end = 0;
    while let Some(at) = text[end..].find(marker) {
        let start = end + at + marker.len();
        end = text[start..].find(|c| !belongs(c)).map_or(text.len(), |len| start + len);
        found.extend((end > start).then_some(start..end));
    }
    found
}

fn private_keys(text: &str) -> Vec<Range<usize>> {
    let of_age = ["AGE-SECRET-KEY-1", "age-secret-key-1"]
        .map(|marker| runs(text, marker, |c| c.is_ascii_alphanumeric()));
    let bodies = runs(text, "KEY-----", |c| is_base64(c) || c.is_ascii_whitespace() || "=\\%".contains(c));
    let of_pem = bodies.into_iter().filter_map(|run| {
        let label = text[..run.start].trim_end_matches('-').rsplit('-').next()?;
        // A backslash at the end belongs to the quote that follows.
        let body = text[run.clone()].trim_end_matches('\\');
        let has_content = body.split(|c| !is_base64(c)).any(|word| word.len() >= 16);
        (has_content && label.contains("BEGIN") && label.contains("PRIVATE"))
            .then_some(run.start..run.start + body.len())
    });
    of_age.into_iter().flatten().chain(of_pem).collect()
}

/// The password of the URL whose scheme ends at `start`. It may have slashes, as the keys of AWS do.
pub(super) fn url_password(text: &str, start: usize) -> Option<Range<usize>> {
    let rest = &text[start..text.floor_char_boundary(start + LOGIN_BYTES_MAX)];
    let url = rest.split(|c: char| c.is_whitespace() || "\"\\,".contains(c)).next()?;
    let (login, _) = url.rsplit_once('@')?;
    let (user, password) = login.split_once(':')?;
    let is_port = password.split_once('/').is_some_and(|(port, _)| port.parse::<u16>().is_ok());
    let is_hidden = password.bytes().all(|byte| b"*x".contains(&byte)) || password == "PASSWORD";
    (!is_port && !is_hidden && !user.contains(['/', '[']))
        .then_some(start + user.len() + 1..start + login.len())
}

/// 32 bytes in base64 whose padding is at `at`, as in the keys for encryption at rest.
fn base64_key(text: &[u8], at: usize) -> Option<Range<usize>> {
    let start = at.checked_sub(KEY_DIGITS)?;
    let digits = &text[start..at];
    let is_whole =
        text[..start].last() != Some(&b'\\') && !text.get(at + 1).is_some_and(u8::is_ascii_alphanumeric);
    let is_random = digits.iter().all(|digit| is_base64(char::from(*digit)))
        && digits.iter().any(u8::is_ascii_uppercase)
        && digits.iter().any(u8::is_ascii_lowercase);
    (is_whole && is_random).then_some(start..at + 1)
}
