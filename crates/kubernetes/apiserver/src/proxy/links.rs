//! Rewrites the links of a proxied page, so that they point back through this server.

use std::{convert::Infallible, io::Read};

use flate2::read::GzDecoder;
use html5gum::{
    Span, Tokenizer,
    emitters::callback::{CallbackEmitter, CallbackEvent},
};
use http::HeaderValue;
use kube_model::query::decode;

/// Maximum size of a page, before and after it is decompressed and rewritten.
pub(crate) const PAGE_BYTES_MAX: usize = 16 << 20;

/// The HTML attributes that hold a single URL, each with the elements that have that attribute.
const LINKS: [(&str, &[&str]); 15] = [
    ("action", &["form"]),
    ("background", &["body"]),
    ("cite", &["blockquote", "del", "ins", "q"]),
    ("classid", &["object"]),
    ("codebase", &["applet", "object"]),
    ("data", &["object"]),
    ("formaction", &["button", "input"]),
    ("href", &["a", "area", "base", "link"]),
    ("icon", &["command"]),
    ("longdesc", &["frame", "iframe", "img"]),
    ("manifest", &["html"]),
    ("poster", &["video"]),
    ("profile", &["head"]),
    ("src", &["audio", "embed", "frame", "iframe", "img", "input", "script", "source", "video"]),
    ("usemap", &["img", "input", "object"]),
];

/// Maps the paths of a backend to paths on this server.
#[derive(Clone, Debug)]
pub(crate) struct Links {
    /// `host:port` of the backend.
    pub(crate) authority: String,
    /// The path that ends with `/proxy`, as the client has sent it.
    pub(crate) prefix: String,
}

impl Links {
    /// The path of an absolute link to the backend. `None` for a link that needs no change.
    fn path_of<'a>(&self, link: &'a str) -> Option<&'a str> {
        let without_host = |scheme| link.strip_prefix(scheme)?.strip_prefix(&self.authority);
        let path = ["http://", "https://", "//"].into_iter().find_map(without_host).unwrap_or(link);
        (path.starts_with('/') && !path.starts_with("//") && !path.starts_with(&self.prefix)).then_some(path)
    }

    pub(crate) fn changed(&self, link: &str) -> Option<String> {
        self.path_of(link).map(|path| format!("{}{path}", self.prefix))
    }

    /// Whether a link, once it is [changed](Links::changed), leads back to the same backend through this server.
    pub(crate) fn stays_within(&self, link: &HeaderValue) -> bool {
        let Ok(link) = link.to_str() else { return false };
        let link = self.changed(link).unwrap_or_else(|| link.to_owned());
        let path = link.split(['?', '#']).next().unwrap_or_default();
        let is_inside = match path.strip_prefix(&self.prefix) {
            Some(rest) => rest.starts_with('/'),
            // A colon in the first segment ends a scheme.
            None => path.split('/').next().is_some_and(|first| !first.is_empty() && !first.contains(':')),
        };
        // Browsers drop tabs, and take a backslash for a slash.
        is_inside && !path.contains(['\\', '\t']) && decode(path, false).split('/').all(|word| word != "..")
    }

    /// Changes the links, and no other byte.
    ///
    /// # Errors
    /// When the page cannot be decompressed, or is too large.
    pub(crate) fn page(&self, body: &[u8], is_gzip: bool) -> Result<Vec<u8>, String> {
        let mut unpacked = Vec::new();
        if is_gzip {
            let read = GzDecoder::new(body).take(PAGE_BYTES_MAX as u64 + 1).read_to_end(&mut unpacked);
            read.map_err(|error| format!("the page cannot be decompressed: {error}"))?;
        }
        let page = if is_gzip { &unpacked } else { body };
        let prefix = attribute_text(&self.prefix);
        let mut changed = Vec::with_capacity(page.len());
        let mut copied = 0;
        for Span { start, end } in links_in(page) {
            let link = page.get(start..end).and_then(|link| str::from_utf8(link).ok());
            if let Some(path) = link.and_then(|link| self.path_of(link))
                && start >= copied
                && changed.len() <= PAGE_BYTES_MAX
            {
                changed.extend_from_slice(&page[copied..start]);
                changed.extend_from_slice(prefix.as_bytes());
                copied = end - path.len();
            }
        }
        changed.extend_from_slice(&page[copied..]);
        if page.len().max(changed.len()) <= PAGE_BYTES_MAX {
            Ok(changed)
        } else {
            Err(format!("the page is larger than {} MiB: use port-forward", PAGE_BYTES_MAX >> 20))
        }
    }
}

/// Escapes any character that could end an attribute value, whether the value is quoted or not.
fn attribute_text(text: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/:.-_%".contains(letter);
    text.chars()
        .map(|letter| if is_plain(letter) { letter.into() } else { format!("&#{};", letter as u32) })
        .collect()
}

fn links_in(page: &[u8]) -> impl Iterator<Item = Span> {
    let mut element = Vec::new();
    let mut is_link = false;
    let mut emitter = CallbackEmitter::new(move |event: CallbackEvent<'_>, span: Span| {
        match event {
            CallbackEvent::OpenStartTag { name } => name.clone_into(&mut element),
            CallbackEvent::AttributeName { name } => {
                let known = LINKS.iter().find(|(attribute, _)| attribute.as_bytes() == name);
                is_link =
                    known.is_some_and(|(_, elements)| elements.iter().any(|own| own.as_bytes() == element));
            }
            CallbackEvent::AttributeValue { .. } if is_link => return Some(span),
            _ => {}
        }
        None
    });
    // Text inside `script` and `style` elements must not be parsed as tags.
    emitter.naively_switch_states(true);
    Tokenizer::new_with_emitter(page, emitter).map(|Ok(span): Result<Span, Infallible>| span)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn links(prefix: &str) -> Links {
        Links { authority: "pod:80".to_owned(), prefix: prefix.to_owned() }
    }

    #[test]
    fn only_absolute_links_to_the_backend_change() {
        // In these samples, the prefix is expected at each `@`, and in place of each `#`.
        for marked in [
            r#"<a href="@/a?b&amp;c">/é</a><IMG alt="/a" SRC='@/'><form action=@/a>"#,
            "\u{feff}<p>\r\n<a\r\nhref = \"#/a\">",
            r#"<a href="a"><a href="//other/a"><a href="http://pod:8080/a"><a href="/proxy/a"><a href><p href="/a">"#,
            r#"<!-- <a href="/a"> --><script src="@/s">'<a href="/a">'</script>"#,
        ] {
            let page = marked.replace('@', "").replace('#', "http://pod:80");
            let changed = links("/proxy").page(page.as_bytes(), false).unwrap();
            assert_eq!(String::from_utf8(changed).unwrap(), marked.replace(['@', '#'], "/proxy"));
        }
    }

    #[test]
    fn the_path_of_a_request_stays_text() {
        assert_eq!(links("/'>").page(b"<a href='/a'>", false).unwrap(), b"<a href='/&#39;&#62;/a'>");
    }

    #[test]
    fn a_page_is_unpacked_and_cannot_grow_without_a_limit() {
        let mut packer = flate2::write::GzEncoder::new(Vec::new(), Default::default());
        packer.write_all(&b"<a href=/a>".repeat(20)).unwrap();
        let packed = packer.finish().unwrap();
        assert_eq!(links("/p").page(&packed, true).unwrap(), b"<a href=/p/a>".repeat(20));
        assert!(links("/p").page(&packed[1..], true).unwrap_err().contains("decompressed"));
        assert!(links(&"p".repeat(1 << 20)).page(&packed, true).unwrap_err().contains("larger"));
    }
}
