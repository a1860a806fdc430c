//! `put`: writes a key.

use std::io::Read;

use cmdline::{Flags, words};
use proto::etcdserverpb as pb;

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    text::parse_int,
};

const USAGE: &str = "put command needs 1 argument and input from stdin or 2 arguments";

pub(crate) async fn run(mut context: Context) -> Done {
    let request = request(&context.flags, &context.args, from_stdin)?;
    let (client, printer) = context.connect().await?;
    printer.put(&client.put(request).await?)
}

fn from_stdin() -> Option<Vec<u8>> {
    let mut value = Vec::new();
    std::io::stdin().lock().read_to_end(&mut value).ok()?;
    Some(value).filter(|value| !value.is_empty())
}

/// Builds the request from flags and arguments. `otherwise` reads the value if it is not an argument.
///
/// # Errors
/// When the flags and arguments contradict each other.
pub(crate) fn request(
    flags: &Flags,
    args: &[String],
    otherwise: impl FnOnce() -> Option<Vec<u8>>,
) -> Result<pb::PutRequest, Failed> {
    let [key, rest @ ..] = args else { return Err(Failed::args(USAGE)) };
    let ignore_value = flags.get(flag::IGNORE_VALUE);
    if ignore_value && !rest.is_empty() {
        return Err(Failed::args("put command needs only 1 argument when 'ignore-value' is set"));
    }
    let value = match rest.first() {
        _ if ignore_value => Vec::new(),
        Some(value) => words::to_bytes(value),
        None => otherwise().ok_or_else(|| Failed::args(USAGE))?,
    };
    let lease = parse_int(flags.get(flag::LEASE), 16)
        .map_err(|error| Failed::args(format!("bad lease ID ({error}), expecting ID in Hex")))?;
    Ok(pb::PutRequest {
        key: words::to_bytes(key).into(),
        value: value.into(),
        lease,
        prev_kv: flags.get(flag::PREV_KV),
        ignore_value,
        ignore_lease: flags.get(flag::IGNORE_LEASE),
    })
}
