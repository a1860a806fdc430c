//! The text of an error with its causes.

use config::Notice;

/// The reason for a refusal, taken from the last notice that has an error.
pub fn reason(notices: &[Notice]) -> String {
    let error = |notice: &Notice| {
        let (_, text) = notice.fields.iter().find(|(name, _)| *name == "error")?;
        text.as_str().map(str::to_owned)
    };
    let last = notices.last().map(|notice| notice.message.clone());
    notices.iter().rev().find_map(error).or(last).unwrap_or_default()
}

/// The text of an error with the texts of its causes. Many errors already contain the text of their cause,
/// which is then not repeated.
pub fn text_of(error: &anyhow::Error) -> String {
    let mut text = String::new();
    for cause in error.chain().map(ToString::to_string) {
        if text.is_empty() {
            text = cause;
        } else if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn each_cause_is_printed_once() {
        let denied = || io::Error::from(io::ErrorKind::PermissionDenied);
        let error = node::BootError::Directory { path: "/d".into(), source: denied() };
        let error = anyhow::Error::from(error).context("the member does not start");
        assert_eq!(text_of(&error), "the member does not start: cannot prepare /d: permission denied");
        let wrapped = anyhow::Error::from(denied()).context("a log");
        assert_eq!(text_of(&wrapped), "a log: permission denied");
    }
}
