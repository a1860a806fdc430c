//! Private decoders for `tests/fuzz`, each as a function of bytes.
#![allow(clippy::missing_panics_doc, reason = "a panic is a finding")]

use http::{HeaderMap, HeaderName, HeaderValue, Request};

pub use crate::gateway::fuzzing::websocket;
use crate::{gateway, head, pages, tokens::Signer, tokens::SigningKeys};
use serve::message;

/// The head of a request: `VERB PATH`, then lines `name: value`.
pub fn head(bytes: &[u8]) {
    let mut lines = bytes.split(|byte| *byte == b'\n');
    let first = String::from_utf8_lossy(lines.next().unwrap_or_default());
    let (verb, path) = first.split_once(' ').unwrap_or(("POST", &first));
    let headers: HeaderMap = lines
        .filter_map(|line| {
            let colon = line.iter().position(|byte| *byte == b':')?;
            let value = line[colon + 1..].strip_prefix(b" ").unwrap_or(&line[colon + 1..]);
            Some((HeaderName::from_bytes(&line[..colon]).ok()?, HeaderValue::from_bytes(value).ok()?))
        })
        .collect();
    let Ok(request) = Request::builder().method(verb).uri(path).body(()) else { return };
    let mut parts = request.into_parts().0;
    parts.headers = headers;
    let _ = serve::head::wants_grpc(&parts.headers);
    let _ = head::parse(&parts);
    let _ = crate::Method::of_path(parts.uri.path());
    gateway::fuzzing::request(&parts);
    pages::fuzz_query(&parts);
}

/// A compressed message.
pub fn gunzip(bytes: &[u8], len_max: usize) {
    if let Ok(message) = message::gunzip(bytes, len_max) {
        assert!(message.len() <= len_max, "a message is longer than allowed");
    }
}

/// Files with keys for signing tokens by `method`.
pub fn signing_keys(method: &str, public: Option<Vec<u8>>, private: Option<Vec<u8>>) {
    let _ = Signer::new(method, &SigningKeys { public, private }, 1);
}

/// Checks the token of a request. Returns whether it is valid.
pub fn token(signer: &Signer, token: &[u8]) -> bool {
    signer.claims_of(&head::token(token)).is_some()
}

/// A valid token.
pub fn good_token(signer: &Signer, user: &str) -> String {
    let login = node::LoginClaim { password: node::PasswordDigest::of(b"hash"), index: 1 };
    signer.sign(user, 1, login, std::time::SystemTime::now()).expect("the key signs")
}

/// The JSON body of another member's request.
pub fn asked_revision(json: &[u8]) {
    pages::fuzz_revision(json);
}

/// A token with arbitrary header and claims, correctly signed. Returns whether it is valid.
pub fn signed_token(signer: &Signer, header: &[u8], claims: &[u8]) -> bool {
    signer.fuzz_signed(header, claims).is_some_and(|token| signer.claims_of(&token).is_some())
}
