//! Reads the flags that describe the API server. `kube_undo` checks with them whether it can read what is written past it.

use std::path::Path;

use cmdline::words;
use kube_encryption::Config;
pub(crate) use kube_undo::{ApiServer, Findings, Needs, Store};

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
};

/// `is_foreign` says that the objects may be those of another cluster.
pub(crate) fn api_server(context: &Context, is_foreign: bool) -> Done<ApiServer> {
    let flags = &context.flags;
    let mut server = ApiServer::new(flags.get(flag::ETCD_PREFIX));
    server.is_foreign = is_foreign;
    if flags.changed(flag::ASSUME_READABLE) {
        server.assume(flags.get(flag::ASSUME_READABLE))?;
    }
    let path = flags.get(flag::ENCRYPTION_PROVIDER_CONFIG);
    let read = || {
        let file = usertext::read_file(Path::new(&words::to_os(path))).map_err(|error| error.to_string())?;
        Config::parse(&String::from_utf8_lossy(&usertext::encoding::to_utf8(&file)))
    };
    server.encryption =
        flags.changed(flag::ENCRYPTION_PROVIDER_CONFIG).then(read).transpose().map_err(|why| {
            Failed::misused(format!("--encryption-provider-config {path}: {why}"))
                .next("the file that the API server has in its flag of that name, with its secrets")
        })?;
    Ok(server)
}
