//! The page of a member that does not serve yet. It has no scripts, because their calls would not be answered.

use bytes::Bytes;
use http::{
    HeaderValue, Response,
    header::{CACHE_CONTROL, CONTENT_TYPE, REFRESH},
    request::Parts,
};
use routes::Route;
use serde_json::Value;
use serve::Peer;
use usertext::html::{escaped, sentence};

use webpage::{
    Assets,
    guard::{Names, refuse_name, refuse_site},
    protect,
};

/// Answers for the pages at `/ui/` until the member serves.
#[derive(Clone)]
pub struct StartupSite {
    names: Names,
    assets: Assets,
}

impl StartupSite {
    /// `names` are those of the member.
    pub fn new(names: Names) -> StartupSite {
        StartupSite { names, assets: Assets::default() }
    }

    /// The refusal of a request that names another host, or comes from another site.
    pub fn refuse_other_sites(&self, peer: &Peer, request: &Parts) -> Option<Response<Bytes>> {
        refuse_site(&self.names, peer.secure, request)
    }

    /// The page, or one of its files. `findings` are like those of [`crate::Doctor`].
    pub fn answer(&self, peer: &Peer, request: &Parts, findings: &Value) -> Response<Bytes> {
        let name = request.uri.path().strip_prefix(Route::UiFiles.path()).filter(|name| name.contains('.'));
        refuse_name(&self.names, peer.secure, request)
            .or_else(|| self.assets.answer(name.filter(|name| *name != "index.html")?, &request.headers))
            .unwrap_or_else(|| page(findings))
    }
}

fn page(findings: &Value) -> Response<Bytes> {
    let items: String = findings.as_array().into_iter().flatten().map(item).collect();
    let html = format!(
        r#"<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark"><title>Not serving · Mainstay</title>
<link rel="icon" type="image/svg+xml" href="/ui/icon.svg"><link rel="stylesheet" href="/ui/style.css"></head>
<body><main><h1>This member does not serve yet</h1><p class="note">This page is replaced when it does.</p>
<ul class="findings">{items}</ul></main></body></html>
"#
    );
    let mut response = Response::new(Bytes::from(html));
    let headers = response.headers_mut();
    protect(headers);
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(REFRESH, HeaderValue::from_static("3"));
    response
}

fn item(finding: &Value) -> String {
    let text = |field: &str| finding[field].as_str().unwrap_or_default();
    let members: Vec<&str> =
        finding["at"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let at = if members.is_empty() { String::new() } else { format!(" on {}", members.join(", ")) };
    format!(
        r#"<li class="is-{}" data-id="{}"><h2>{}<span class="muted">{}</span></h2><p>{}.</p><p class="next"><strong>What to do:</strong> {}.</p></li>"#,
        escaped(text("weight")),
        escaped(text("id")),
        sentence(text("what")),
        escaped(&at),
        sentence(text("why")),
        sentence(text("next")),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_members_stay_text() {
        let finding =
            serde_json::json!({ "id": "\"", "what": "<i> is down", "at": ["<b>"], "next": "run `<u>`" });
        let html = item(&finding);
        assert!(["<i>", "<b>", "<u>", "\"\"\""].iter().all(|markup| !html.contains(markup)), "{html}");
        assert!(html.contains("&lt;i&gt; is down") && html.contains("&lt;u&gt;</code>"), "{html}");
    }
}
