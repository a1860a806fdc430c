//! The query of a request: `?name=value&…`, percent-decoded.

/// Names and values in their order. A name can occur several times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    pairs: Vec<(String, String)>,
    has_malformed_selector: bool,
}

impl Query {
    pub fn parse(text: &str) -> Query {
        let mut query = Query::default();
        for pair in text.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = decode(name, true);
            // Go drops a malformed pair. Selectors are kept: a deletion without its selector would remove everything.
            match name.as_str() {
                "watch" if is_malformed(value) => continue,
                "fieldSelector" | "labelSelector" if is_malformed(value) => {
                    query.has_malformed_selector = true;
                }
                _ => {}
            }
            query.pairs.push((name, decode(value, true)));
        }
        query
    }

    /// Whether kube-apiserver would drop a selector.
    pub(crate) fn has_malformed_selector(&self) -> bool {
        self.has_malformed_selector
    }

    /// The first value of a name. An empty value counts as absent.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.pairs
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.as_str())
            .filter(|value| !value.is_empty())
    }

    /// All names, including repeated ones.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.pairs.iter().map(|(name, _)| name.as_str())
    }

    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pairs.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub fn has(&self, name: &str) -> bool {
        self.pairs.iter().any(|(key, _)| key == name)
    }

    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.pairs.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Whether a flag is set. A name without a value counts as true, as in `?watch`.
    pub fn flag(&self, name: &str) -> bool {
        self.pairs
            .iter()
            .find(|(key, _)| key == name)
            .is_some_and(|(_, value)| !matches!(value.to_ascii_lowercase().as_str(), "false" | "0"))
    }
}

/// Decodes percent-encoded text such as `%20`. Invalid escapes are kept. In queries, a plus sign is a space.
pub fn decode(text: &str, plus: bool) -> String {
    let bytes = text.as_bytes();
    let mut out = Vec::with_capacity(bytes.len());
    let mut at = 0;
    while at < bytes.len() {
        let hex = text.get(at + 1..at + 3).and_then(|hex| u8::from_str_radix(hex, 16).ok());
        match (bytes[at], hex) {
            (b'%', Some(byte)) => {
                out.push(byte);
                at += 3;
                continue;
            }
            (b'+', _) if plus => out.push(b' '),
            (byte, _) => out.push(byte),
        }
        at += 1;
    }
    String::from_utf8_lossy(&out).into_owned()
}

/// Whether a value has a semicolon, or a percent sign without two hexadecimal digits.
fn is_malformed(value: &str) -> bool {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    value.contains(';') || !value.split('%').skip(1).all(is_escape)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries() {
        let query = Query::parse("labelSelector=a%3Db%2Cc&watch&limit=5&x=a+b&x=%zz&force=false&empty=");
        assert_eq!(query.get("labelSelector"), Some("a=b,c"));
        assert!(query.flag("watch") && !query.flag("force") && !query.flag("other"));
        assert_eq!(query.all("x").collect::<Vec<_>>(), ["a b", "%zz"]);
        assert_eq!(query.get("empty"), None);
        assert!(query.has("empty"));
        assert!(!Query::parse("watch=1;x&watch=%zz&watch=1%").has("watch"));
        assert!(Query::parse("watch=%31").flag("watch"));
        assert_eq!(decode("100%", false), "100%");
    }
}
