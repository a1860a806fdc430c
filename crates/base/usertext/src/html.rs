//! Text in web pages that a server renders.

/// Capitalizes a message, and renders text in backticks as code.
#[must_use]
pub fn sentence(text: &str) -> String {
    let mut text = text.to_owned();
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    let mut html = String::new();
    let mut rest = text.as_str();
    while let Some((before, after)) = rest.split_once('`')
        && let Some((code, after)) = after.split_once('`')
    {
        html.push_str(&format!("{}<code class=\"inline\">{}</code>", escaped(before), escaped(code)));
        rest = after;
    }
    html + &escaped(rest)
}

/// Makes text safe in an element or a quoted attribute.
#[must_use]
pub fn escaped(text: &str) -> String {
    text.chars().fold(String::with_capacity(text.len()), |mut out, c| {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            // These are invisible, or change the direction of the text around them.
            c if crate::escape::is_control(c) || matches!(c, '\u{200b}'..='\u{200d}') => {
                out.extend(c.escape_unicode());
            }
            c => out.push(c),
        }
        out
    })
}
