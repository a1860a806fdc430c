//! `get`: reads keys.

use client::{Client, prefix_end};
use cmdline::{Flags, words};
use proto::etcdserverpb::{
    self as pb,
    range_request::{SortOrder, SortTarget},
};

use crate::{
    context::{Context, serializable},
    fail::{BAD_FEATURE, Done, Failed},
    flag,
    print::Format,
};

pub(crate) async fn run(mut context: Context) -> Done {
    let request = request(&context.flags, &context.args)?;
    let (client, mut printer) = context.connect().await?;
    let reply = if context.flags.get(flag::STREAM) {
        streamed(&client, request, context.command_timeout()).await?
    } else {
        client.range(request).await?
    };
    if context.flags.get(flag::COUNT_ONLY) && !printer.is(Format::Fields) {
        return Err(Failed::args("--count-only is only for `--write-out=fields`"));
    }
    if context.flags.get(flag::PRINT_VALUE_ONLY) {
        if !printer.is(Format::Simple) {
            return Err(Failed::args("print-value-only is only for `--write-out=simple`"));
        }
        printer.value_only = true;
    }
    printer.range(&reply)
}

/// Combines the chunks of a stream into one reply.
async fn streamed(
    client: &Client,
    request: pb::RangeRequest,
    limit: std::time::Duration,
) -> Result<pb::RangeResponse, Failed> {
    let gathered = async {
        let mut whole = pb::RangeResponse::default();
        let mut pieces = client.range_stream(request).await?;
        while let Some(piece) = pieces.next().await? {
            let Some(piece) = piece.range_response else { continue };
            // Not every chunk contains these fields.
            whole.header = piece.header.or(whole.header);
            whole.kvs.extend(piece.kvs);
            whole.more |= piece.more;
            whole.count += piece.count;
        }
        Ok(whole)
    };
    tokio::time::timeout(limit, gathered)
        .await
        .unwrap_or_else(|_| Err(client::Error::TimeUp(client.trouble())))
        .map_err(Failed::from)
}

/// Builds the request from flags and arguments.
///
/// # Errors
/// When they contradict each other.
pub(crate) fn request(flags: &Flags, args: &[String]) -> Result<pb::RangeRequest, Failed> {
    let [key, rest @ ..] = args else {
        return Err(Failed::args(
            "get command needs one argument as key and an optional argument as range_end",
        ));
    };
    let prefix = flags.get(flag::PREFIX);
    let from_key = flags.get(flag::FROM_KEY);
    if prefix && from_key {
        return Err(Failed::args("`--prefix` and `--from-key` cannot be set at the same time, choose one"));
    }
    if flags.get(flag::KEYS_ONLY) && flags.get(flag::COUNT_ONLY) {
        return Err(Failed::args(
            "`--keys-only` and `--count-only` cannot be set at the same time, choose one",
        ));
    }
    let serializable = serializable(flags.get(flag::CONSISTENCY), flags.get(flag::CONSISTENCY))?;
    if !rest.is_empty() && (prefix || from_key) {
        return Err(Failed::args(
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
        ));
    }
    let order = match flags.get(flag::ORDER).to_uppercase().as_str() {
        "" => SortOrder::None,
        "ASCEND" => SortOrder::Ascend,
        "DESCEND" => SortOrder::Descend,
        _ => return Err(Failed::new(BAD_FEATURE, format!("bad sort order {}", flags.get(flag::ORDER)))),
    };
    let target = match flags.get(flag::SORT_BY).to_uppercase().as_str() {
        "" | "KEY" => SortTarget::Key,
        "CREATE" => SortTarget::Create,
        "MODIFY" => SortTarget::Mod,
        "VALUE" => SortTarget::Value,
        "VERSION" => SortTarget::Version,
        _ => return Err(Failed::new(BAD_FEATURE, format!("bad sort target {}", flags.get(flag::SORT_BY)))),
    };
    let between = |name: &str, min: i64, max: i64| {
        if max > 0 && min > max {
            let text = format!("getMin{name}Rev(={min}) > getMax{name}Rev(={max})");
            Err(Failed::new(BAD_FEATURE, text))
        } else {
            Ok((min.max(0), max.max(0)))
        }
    };
    let (min_create_revision, max_create_revision) =
        between("Create", flags.get(flag::MIN_CREATE_REV), flags.get(flag::MAX_CREATE_REV))?;
    let (min_mod_revision, max_mod_revision) =
        between("Mod", flags.get(flag::MIN_MOD_REV), flags.get(flag::MAX_MOD_REV))?;
    let (key, range_end) = range(key, rest.first().map(String::as_str), prefix, from_key);
    // Keys are already in ascending order.
    let order = if target == SortTarget::Key && order == SortOrder::Ascend { SortOrder::None } else { order };
    Ok(pb::RangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        limit: flags.get(flag::LIMIT),
        revision: flags.get(flag::REV).max(0),
        sort_order: order.into(),
        sort_target: target.into(),
        serializable,
        keys_only: flags.get(flag::KEYS_ONLY),
        count_only: flags.get(flag::COUNT_ONLY),
        min_mod_revision,
        max_mod_revision,
        min_create_revision,
        max_create_revision,
    })
}

/// Returns key and `range_end` for a key, an optional end, and the two flags. An empty key means the first
/// key.
pub(crate) fn range(key: &str, end: Option<&str>, prefix: bool, from_key: bool) -> (Vec<u8>, Vec<u8>) {
    let key = words::to_bytes(key);
    let first = |key: Vec<u8>| if key.is_empty() { vec![0] } else { key };
    match end {
        Some(end) => (key, words::to_bytes(end)),
        None if from_key => (first(key), vec![0]),
        None if prefix => {
            let end = prefix_end(&key);
            (first(key), end)
        }
        None => (key, Vec::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges() {
        assert_eq!(range("a", None, false, false), (b"a".to_vec(), vec![]));
        assert_eq!(range("a", Some("b"), false, false), (b"a".to_vec(), b"b".to_vec()));
        assert_eq!(range("a", None, true, false), (b"a".to_vec(), b"b".to_vec()));
        assert_eq!(range("", None, true, false), (vec![0], vec![0]));
        assert_eq!(range("a", None, false, true), (b"a".to_vec(), vec![0]));
        assert_eq!(range("", None, false, true), (vec![0], vec![0]));
    }
}
