//! Escaped field names. CEL cannot use keywords and some characters in names, so Kubernetes replaces them:
//! `__dot__`, `__namespace__`.

const SIGNS: [(&str, &str); 4] =
    [("__underscores__", "__"), ("__dot__", "."), ("__dash__", "-"), ("__slash__", "/")];
/// Reserved words, which cannot be names.
pub(super) const KEYWORDS: [&str; 21] = [
    "true",
    "false",
    "null",
    "in",
    "as",
    "break",
    "const",
    "continue",
    "else",
    "for",
    "function",
    "if",
    "import",
    "let",
    "loop",
    "package",
    "namespace",
    "return",
    "var",
    "void",
    "while",
];

/// The original name of an escaped field. `None` if the name is not escaped.
pub(super) fn unescaped(name: &str) -> Option<String> {
    let keyword = name.strip_prefix("__").and_then(|name| name.strip_suffix("__"));
    if let Some(keyword) = keyword.filter(|keyword| KEYWORDS.contains(keyword)) {
        return Some(keyword.to_owned());
    }
    let mut out = String::new();
    let mut rest = name;
    while let Some(at) = rest.find("__") {
        let (before, behind) = rest.split_at(at);
        let (sign, meant) = SIGNS.into_iter().find(|(sign, _)| behind.starts_with(sign))?;
        out.push_str(before);
        out.push_str(meant);
        rest = &behind[sign.len()..];
    }
    (rest.len() < name.len()).then(|| out + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names() {
        for (written, meant) in [
            ("__namespace__", Some("namespace")),
            ("a__dot__b__dash__c", Some("a.b-c")),
            ("x__slash__y__underscores__z", Some("x/y__z")),
            ("plain", None),
            ("a__b", None),
            ("__other__", None),
        ] {
            assert_eq!(unescaped(written).as_deref(), meant, "{written}");
        }
    }
}
