//! Sanitizes the messages of other programs for logging.

/// Maximum number of characters that are kept.
const CHARS_MAX: usize = 300;
/// Minimum length of a word that may be a key or a token.
const SECRET_CHARS_MIN: usize = 24;

/// Truncates a message, and removes control characters and words that may be secrets. A secret can end up in a
/// message because a shell, for example, echoes a command that it cannot run.
pub(crate) fn text(message: &str) -> String {
    let is_suspect = |word: &str| {
        let mut runs = word.split(|letter: char| !letter.is_ascii_alphanumeric() && !"+/-_".contains(letter));
        runs.any(|run| run.len() >= SECRET_CHARS_MIN && run.contains(|letter: char| letter.is_ascii_digit()))
    };
    let words = message.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let words = words.filter(|word| !word.is_empty()).map(|word| if is_suspect(word) { "..." } else { word });
    words.collect::<Vec<_>>().join(" ").chars().take(CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_control_characters_are_left_out() {
        let message = "sh: 1: +/8+CiPRyLemlYRzYlFA/+7dzLuqmYh3ZlVEMyIRAPE=: not\x1bfound\n";
        assert_eq!(text(message), "sh: 1: ... not found");
        assert_eq!(
            text("cat: /etc/mainstay/encryption/key: denied"),
            "cat: /etc/mainstay/encryption/key: denied"
        );
        assert_eq!(text(&"a ".repeat(1000)).len(), CHARS_MAX);
    }
}
