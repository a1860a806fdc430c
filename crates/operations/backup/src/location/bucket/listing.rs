//! Checks a page of a listing before `object_store` parses it. That crate treats any unrelated document as an empty
//! bucket, and fails on some names that other programs may have stored in the same bucket.

use bytes::Bytes;
use http::Uri;
use object_store::path::Path;

/// The elements of a listing in one protocol.
pub(super) struct Format {
    /// The query parameter that marks a request as a listing.
    parameter: &'static str,
    root: &'static str,
    object: &'static str,
    name: &'static str,
}

static FORMATS: [Format; 2] = [
    Format { parameter: "list-type=2", root: "ListBucketResult", object: "Contents", name: "Key" },
    Format { parameter: "comp=list", root: "EnumerationResults", object: "Blob", name: "Name" },
];

impl Format {
    /// The format of the response, if the request asks for a listing.
    pub(super) fn of(uri: &Uri) -> Option<&'static Format> {
        let query = uri.query()?;
        FORMATS.iter().find(|format| query.split('&').any(|parameter| parameter == format.parameter))
    }

    /// Returns the page without the objects whose names are not valid paths. No backup has such a name.
    ///
    /// # Errors
    /// If the document is not a listing, or is truncated and has no continuation token.
    pub(super) fn check(&self, page: &[u8]) -> Result<Bytes, String> {
        let page = String::from_utf8_lossy(page);
        if !page.contains(&format!("<{}", self.root)) {
            return Err(
                "the server there is not an object store of this kind: it sends no listing".to_owned()
            );
        }
        let has_next = text(&page, "NextContinuationToken").is_some_and(|token| !token.is_empty());
        if text(&page, "IsTruncated") == Some("true") && !has_next {
            return Err("the server sends a partial listing without a continuation token".to_owned());
        }
        let begin = format!("<{}>", self.object);
        let end = format!("</{}>", self.object);
        let mut pieces = page.split(&begin);
        let mut kept = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let (object, behind) = piece.split_once(&end).ok_or("the server sends an incomplete listing")?;
            let name = text(object, self.name).and_then(|name| quick_xml::escape::unescape(name).ok());
            if name.is_some_and(|name| Path::parse(&name).is_ok_and(|path| path.as_ref() == name)) {
                kept.extend([begin.as_str(), object, end.as_str()]);
            }
            kept.push_str(behind);
        }
        Ok(kept.into())
    }
}

/// The raw text of the first element with this name.
fn text<'a>(document: &'a str, name: &str) -> Option<&'a str> {
    let (_, behind) = document.split_once(&format!("<{name}>"))?;
    behind.split('<').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listings_pass_and_only_with_valid_names() {
        let format = Format::of(&Uri::from_static("/b?list-type=2&prefix=a")).unwrap();
        let page = |names: &[&str], rest: &str| {
            let objects: Vec<_> =
                names.iter().map(|name| format!("<Contents><Key>{name}</Key></Contents>")).collect();
            format!("<ListBucketResult>{}{rest}</ListBucketResult>", objects.concat())
        };
        let all = page(&["a//b", "a&amp;b", "/c", "d/", "e/../f", "g&#9;", "h/i"], "");
        assert_eq!(format.check(all.as_bytes()).unwrap(), page(&["a&amp;b", "h/i"], ""));
        for wrong in ["", "<html>Welcome</html>", &page(&[], "<IsTruncated>true</IsTruncated>"), &all[..30]] {
            assert!(format.check(wrong.as_bytes()).is_err(), "{wrong}");
        }
        assert!(Format::of(&Uri::from_static("/c/a?comp=blocklist")).is_none());
    }

    proptest::proptest! {
        #[test]
        fn any_page_is_checked(parts in proptest::collection::vec(0..10_usize, 0..30)) {
            let pieces = ["<Contents>", "</Contents>", "<Key>", "</Key>", "&", "#9", ";", "/", "ä", "<"];
            let page = parts.iter().fold("<ListBucketResult>".to_owned(), |page, part| page + pieces[*part]);
            if let Ok(kept) = FORMATS[0].check(page.as_bytes()) {
                proptest::prop_assert!(kept.len() <= page.len());
            }
        }
    }
}
