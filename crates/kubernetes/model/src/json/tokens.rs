//! Splits JSON into tokens without checking or building anything.

/// A part of a text. Commas and white space are skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Token<'t> {
    BeginObject,
    BeginList,
    End,
    /// The name of a field, with its quotes.
    Name(&'t [u8]),
    /// A string with its quotes, a number or a literal.
    Scalar(&'t [u8]),
}

/// Yields tokens for any input. They are right up to the first syntax error.
pub(crate) struct Tokens<'t>(pub(crate) &'t [u8]);

impl<'t> Iterator for Tokens<'t> {
    type Item = Token<'t>;

    fn next(&mut self) -> Option<Token<'t>> {
        while let [b',' | b':' | b' ' | b'\t' | b'\r' | b'\n', rest @ ..] = self.0 {
            self.0 = rest;
        }
        let text = self.0;
        let first = *text.first()?;
        let mut end = 1;
        if first == b'"' {
            while end < text.len() && text[end] != b'"' {
                end += if text[end] == b'\\' { 2 } else { 1 };
            }
            end = text.len().min(end + 1);
        } else if !matches!(first, b'{' | b'[' | b'}' | b']') {
            while end < text.len() && !matches!(text[end], b',' | b'{' | b'[' | b'}' | b']' | b'"' | ..=b' ')
            {
                end += 1;
            }
        }
        self.0 = &text[end..];
        Some(match first {
            b'{' => Token::BeginObject,
            b'[' => Token::BeginList,
            b'}' | b']' => Token::End,
            b'"' if matches!(self.0.trim_ascii_start(), [b':', ..]) => Token::Name(&text[..end]),
            _ => Token::Scalar(&text[..end]),
        })
    }
}

/// Whether objects and lists are nested more deeply than this.
pub(super) fn is_deeper(text: &[u8], levels: usize) -> bool {
    let mut depth = 0_usize;
    // Counting is much faster than splitting, and settles it for most texts.
    let brackets = text.iter().filter(|byte| matches!(byte, b'{' | b'[')).count();
    brackets > levels
        && Tokens(text).any(|token| {
            match token {
                Token::BeginObject | Token::BeginList => depth += 1,
                Token::End => depth = depth.saturating_sub(1),
                Token::Name(_) | Token::Scalar(_) => {}
            }
            depth > levels
        })
}
