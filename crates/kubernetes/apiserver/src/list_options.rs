//! The query parameters of lists and watches, and the tokens that continue a list.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use golang::quote;
use kube_json::{Value, json};
use kube_storage::At;

use kube_model::{
    query::Query,
    status::{Cause, Named, Result, Status},
};

const TOKEN_VERSION: &str = "meta.k8s.io/v1";
const MATCH: &str = "resourceVersionMatch";
const INITIAL: &str = "sendInitialEvents";
const NOT_OLDER: &str = "NotOlderThan";

/// The content of a `continue` token.
#[derive(Debug, PartialEq)]
pub(crate) struct Token {
    /// Negative for the current state.
    pub(crate) revision: i64,
    /// The first key of the next page, without the prefix of the list. So a token cannot point outside its list.
    pub(crate) start: String,
}

impl Token {
    pub(crate) fn write(&self) -> String {
        URL_SAFE_NO_PAD
            .encode(json!({"v": TOKEN_VERSION, "rv": self.revision, "start": self.start}).to_string())
    }

    fn read(text: &str) -> Result<Token> {
        let wrong = |why: &str| {
            Status::bad_request(format!("invalid continue token: continue key is not valid: {why}"))
        };
        let parts = URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok();
        let parts: Option<Value> = parts.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let parts = parts.ok_or_else(|| wrong("this server did not create it"))?;
        let [version, start] = ["v", "start"].map(|name| parts[name].as_str().unwrap_or_default());
        match parts["rv"].as_i64().unwrap_or_default() {
            _ if version != TOKEN_VERSION => {
                Err(wrong(&format!("server does not recognize this encoded version {version}")))
            }
            0 => Err(wrong(&format!("incorrect encoded start resourceVersion (version {version})"))),
            _ if start.is_empty() => Err(wrong(&format!("encoded start key empty (version {version})"))),
            _ if start.split('/').any(|word| matches!(word, "." | "..")) => Err(wrong(start)),
            // The tokens of kube-apiserver can begin with a slash.
            revision => Ok(Token { revision, start: start.strip_prefix('/').unwrap_or(start).to_owned() }),
        }
    }
}

/// The options of a list request.
#[derive(Debug, PartialEq)]
pub(crate) struct ListOptions {
    pub(crate) at: At,
    /// The maximum number of objects.
    pub(crate) limit: usize,
    /// See [`Token::start`]. `None` for the first page.
    pub(crate) start: Option<String>,
}

impl ListOptions {
    /// # Errors
    /// `BadRequest` for a parameter that cannot be read, `Invalid` for parameters that do not go together.
    pub(crate) fn read(query: &Query) -> Result<ListOptions> {
        let limit = limit_of(query)?;
        integer(query, "timeoutSeconds")?;
        let version = query.get("resourceVersion");
        let matching = query.get(MATCH);
        let mut causes = Vec::new();
        if let Some(matching) = matching {
            if version.is_none() {
                causes.push(forbidden_match("is forbidden unless resourceVersion is provided"));
            }
            causes.extend(
                query.get("continue").map(|_| forbidden_match("is forbidden when continue is provided")),
            );
            if !matches!(matching, "Exact" | NOT_OLDER) {
                causes.push(Cause::unsupported(MATCH, &matching.into(), &["Exact", NOT_OLDER, ""]));
            }
            if (matching, version) == ("Exact", Some("0")) {
                causes.push(forbidden_match("\"exact\" is forbidden for resourceVersion \"0\""));
            }
        }
        if query.has(INITIAL) {
            causes.push(Cause::forbidden(INITIAL, "sendInitialEvents is forbidden for list"));
        }
        refuse(causes)?;
        if let Some(token) = query.get("continue") {
            if version.is_some_and(|version| version != "0") {
                return Err(Status::bad_request(
                    "specifying resource version is not allowed when using continue",
                ));
            }
            let Token { revision, start } = Token::read(token)?;
            let at = if revision < 0 { At::Latest } else { At::Exactly(revision) };
            return Ok(ListOptions { at, limit, start: Some(start) });
        }
        let unreadable =
            |status: Status| Status::bad_request(format!("invalid resource version: {}", status.message));
        let (at, limit) = match (state_of(query).map_err(unreadable)?, matching) {
            // Informers request pages with `resourceVersion=0`, and are better served in a single response.
            (At::Any, _) => (At::Any, usize::MAX),
            (At::NotOlder(revision), Some("Exact")) => (At::Exactly(revision), limit),
            // For compatibility, a limit without `resourceVersionMatch` requests exactly this revision.
            (At::NotOlder(revision), None) if limit < usize::MAX => (At::Exactly(revision), limit),
            (at, _) => (at, limit),
        };
        Ok(ListOptions { at, limit, start: None })
    }
}

/// The options of a watch request.
#[derive(Debug, PartialEq)]
pub(crate) struct WatchOptions {
    /// The state that is sent first, or after which changes are sent.
    pub(crate) at: At,
    pub(crate) sends_initial: bool,
    /// Whether a bookmark follows the initial events.
    pub(crate) marks_initial: bool,
    pub(crate) bookmarks: bool,
    /// `None` if the server decides.
    pub(crate) seconds: Option<u64>,
}

impl WatchOptions {
    /// # Errors
    /// As for a list.
    pub(crate) fn read(query: &Query) -> Result<WatchOptions> {
        limit_of(query)?;
        let seconds = u64::try_from(integer(query, "timeoutSeconds")?).ok().filter(|seconds| *seconds > 0);
        let asked = query.has(INITIAL).then(|| query.flag(INITIAL));
        let matching = query.get(MATCH);
        let is_plain =
            asked.is_none() && matching.is_none() && matches!(query.get("resourceVersion"), None | Some("0"));
        let mut causes = Vec::new();
        if asked.is_some() && matching != Some(NOT_OLDER) {
            let why = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan";
            causes.push(Cause::forbidden(MATCH, why));
        }
        if asked.is_none() && matching.is_some() {
            causes.push(forbidden_match("is forbidden for watch unless sendInitialEvents is provided"));
        }
        if let Some(other) = matching.filter(|matching| *matching != NOT_OLDER) {
            causes.push(Cause::unsupported(MATCH, &other.into(), &[NOT_OLDER]));
        }
        if query.get("continue").is_some() && (is_plain || matching.is_some()) {
            causes.push(forbidden_match("is forbidden when continue is provided"));
        }
        refuse(causes)?;
        let at = state_of(query)?;
        let bookmarks = query.flag("allowWatchBookmarks");
        let sends_initial = asked.unwrap_or(!matches!(at, At::NotOlder(_)));
        Ok(WatchOptions { at, sends_initial, marks_initial: sends_initial && bookmarks, bookmarks, seconds })
    }
}

/// The oldest state that `resourceVersion` allows.
///
/// # Errors
/// If it is not a number. Kubernetes answers with 500.
pub(crate) fn state_of(query: &Query) -> Result<At> {
    let Some(text) = query.get("resourceVersion") else { return Ok(At::Latest) };
    match text.parse::<u64>().ok().filter(|_| !text.starts_with('+')) {
        Some(0) => Ok(At::Any),
        Some(revision) => Ok(At::NotOlder(i64::try_from(revision).unwrap_or(i64::MAX))),
        None => {
            let message = format!(
                "resourceVersion: Invalid value: {}: {}",
                quote(text),
                not_a_number("ParseUint", text)
            );
            Err(Status { code: 500, reason: "", message, details: None })
        }
    }
}

/// The maximum number of objects, from the parameter `limit`.
pub(crate) fn limit_of(query: &Query) -> Result<usize> {
    Ok(usize::try_from(integer(query, "limit")?).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX))
}

/// The length of the selectors. The work per object grows with this length.
pub(crate) fn selector_bytes(query: &Query) -> usize {
    ["labelSelector", "fieldSelector"].into_iter().filter_map(|name| query.get(name)).map(str::len).sum()
}

/// Zero if the parameter is absent.
fn integer(query: &Query, name: &str) -> Result<i64> {
    let text = query.get(name).unwrap_or("0");
    text.parse().map_err(|_| Status::bad_request(not_a_number("ParseInt", text)))
}

fn not_a_number(function: &str, text: &str) -> String {
    let why =
        if text.bytes().all(|byte| byte.is_ascii_digit()) { "value out of range" } else { "invalid syntax" };
    format!("strconv.{function}: parsing {}: {why}", quote(text))
}

fn forbidden_match(why: &str) -> Cause {
    Cause::forbidden(MATCH, &format!("{MATCH} {why}"))
}

fn refuse(causes: Vec<Cause>) -> Result<()> {
    let options = Named { group: "meta.k8s.io", kind: "ListOptions" };
    if causes.is_empty() { Ok(()) } else { Err(Status::invalid(options, "", causes)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: usize = usize::MAX;

    #[test]
    fn lists() {
        let read =
            |query: &str| ListOptions::read(&Query::parse(query)).map(|options| (options.at, options.limit));
        let token = |revision: i64, start: &str| Token { revision, start: start.to_owned() }.write();
        for (query, expected) in [
            ("", Ok((At::Latest, ALL))),
            ("limit=-1", Ok((At::Latest, ALL))),
            ("resourceVersion=0&limit=1", Ok((At::Any, ALL))),
            ("resourceVersion=5", Ok((At::NotOlder(5), ALL))),
            ("resourceVersion=5&limit=1", Ok((At::Exactly(5), 1))),
            ("resourceVersion=5&resourceVersionMatch=Exact", Ok((At::Exactly(5), ALL))),
            ("resourceVersion=5&limit=1&resourceVersionMatch=NotOlderThan", Ok((At::NotOlder(5), 1))),
            (&format!("continue={}&resourceVersion=0&limit=2", token(5, "a")), Ok((At::Exactly(5), 2))),
            (&format!("continue={}", token(-1, "a")), Ok((At::Latest, ALL))),
            (&format!("continue={}&resourceVersion=5", token(5, "a")), Err(400)),
            (&format!("continue={}", token(0, "a")), Err(400)),
            (&format!("continue={}", token(5, "../a")), Err(400)),
            ("continue=e30", Err(400)),
            ("limit=some", Err(400)),
            ("resourceVersion=-1", Err(400)),
            ("resourceVersionMatch=Exact", Err(422)),
            ("resourceVersion=0&resourceVersionMatch=Exact", Err(422)),
            ("resourceVersion=1&resourceVersionMatch=x", Err(422)),
            ("sendInitialEvents=false", Err(422)),
        ] {
            assert_eq!(read(query).map_err(|status| status.code), expected, "{query}");
        }
        assert_eq!(
            Token::read(&token(5, "/n/a\0")).unwrap(),
            Token { revision: 5, start: "n/a\0".to_owned() }
        );
    }

    #[test]
    fn watches() {
        let read = |query: &str| {
            WatchOptions::read(&Query::parse(query)).map(|options| (options.at, options.sends_initial))
        };
        for (query, expected) in [
            ("", Ok((At::Latest, true))),
            ("resourceVersion=0", Ok((At::Any, true))),
            ("resourceVersion=5&limit=1", Ok((At::NotOlder(5), false))),
            ("sendInitialEvents=false&resourceVersionMatch=NotOlderThan", Ok((At::Latest, false))),
            (
                "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&resourceVersion=5",
                Ok((At::NotOlder(5), true)),
            ),
            ("sendInitialEvents=true", Err(422)),
            ("resourceVersion=5&resourceVersionMatch=NotOlderThan", Err(422)),
            ("continue=x", Err(422)),
            ("timeoutSeconds=x", Err(400)),
        ] {
            assert_eq!(read(query).map_err(|status| status.code), expected, "{query}");
        }
    }
}
