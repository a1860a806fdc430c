//! Determines the result of a call from its trailers.

use http::{HeaderMap, HeaderValue, StatusCode};

use crate::decide::retry::{Failure, RESOURCE_EXHAUSTED, TOO_MANY_REQUESTS};

/// The status codes that Go's library uses for HTTP errors without a gRPC status.
const INTERNAL: u32 = 13;
const UNAUTHENTICATED: u32 = 16;
const PERMISSION_DENIED: u32 = 7;
const UNIMPLEMENTED: u32 = 12;
const UNAVAILABLE: u32 = 14;
const UNKNOWN: u32 = 2;
/// The trailer with which Mainstay confirms that a request which it refused for lack of memory was not executed.
const FATE: &str = "mainstay-fate";

/// # Errors
/// Returns the server's error, or `Broken` if there is no status.
pub(crate) fn end(trailers: &HeaderMap) -> Result<(), Failure> {
    let status = trailers.get("grpc-status").and_then(|status| status.to_str().ok()?.parse::<u32>().ok());
    match status {
        Some(0) => Ok(()),
        None => Err(Failure::Broken("the answer ended too early".to_owned())),
        Some(code) => {
            let message = trailers.get("grpc-message").map_or(&b""[..], HeaderValue::as_bytes);
            let message = unescaped(message);
            let is_confirmed = trailers.get(FATE).is_some_and(|fate| fate == "not-executed");
            if code == RESOURCE_EXHAUSTED && message == TOO_MANY_REQUESTS && !is_confirmed {
                return Err(Failure::Overloaded);
            }
            Err(Failure::Refused { code, message })
        }
    }
}

/// An HTTP error without a gRPC status, for example from a proxy, with the text of Go's library.
pub(crate) fn foreign(status: StatusCode) -> Failure {
    let code = match status.as_u16() {
        400 => INTERNAL,
        401 => UNAUTHENTICATED,
        403 => PERMISSION_DENIED,
        404 => UNIMPLEMENTED,
        429 | 502..=504 => UNAVAILABLE,
        _ => UNKNOWN,
    };
    let name = status.canonical_reason().unwrap_or_default();
    let message = format!("unexpected HTTP status code received from server: {} ({name})", status.as_u16());
    Failure::Refused { code, message }
}

/// Decodes percent-encoding, such as `%41` for `A`.
fn unescaped(text: &[u8]) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some((first, behind)) = rest.split_first() {
        let digits =
            behind.get(..2).filter(|_| *first == b'%').and_then(|digits| str::from_utf8(digits).ok());
        match digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => {
                bytes.push(byte);
                rest = &behind[2..];
            }
            None => {
                bytes.push(*first);
                rest = behind;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_errors_are_unescaped() {
        for (escaped, text) in
            [("a b", "a b"), ("100%25", "100%"), ("%e2%82%AC", "€"), ("%", "%"), ("%4", "%4")]
        {
            assert_eq!(unescaped(escaped.as_bytes()), text);
        }
    }

    #[test]
    fn a_lack_of_memory_is_a_refusal_only_if_the_server_says_so() {
        let refused = |code| Err(Failure::Refused { code, message: TOO_MANY_REQUESTS.to_owned() });
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-message", HeaderValue::from_static(TOO_MANY_REQUESTS));
        trailers.insert("grpc-status", HeaderValue::from(UNKNOWN));
        assert_eq!(end(&trailers), refused(UNKNOWN), "as etcd sends it");
        trailers.insert("grpc-status", HeaderValue::from(RESOURCE_EXHAUSTED));
        assert_eq!(end(&trailers), Err(Failure::Overloaded));
        trailers.insert(FATE, HeaderValue::from_static("not-executed"));
        assert_eq!(end(&trailers), refused(RESOURCE_EXHAUSTED));
    }

    #[test]
    fn a_proxy_without_a_server_counts_as_unavailable() {
        let Failure::Refused { code, message } = foreign(StatusCode::BAD_GATEWAY) else {
            panic!("no answer")
        };
        assert_eq!(code, UNAVAILABLE);
        assert_eq!(message, "unexpected HTTP status code received from server: 502 (Bad Gateway)");
    }
}
