//! `backup get`: a full backup as a file.

use std::path::Path;

use backup::Archive;
use serde_json::json;

use super::{bytes, target};
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, size},
    table::Row,
};

pub(crate) async fn run(context: Context) -> Done {
    let to = context.arg(0);
    let revision = context.flags.get(flag::REVISION);
    let wanted = Some(revision).filter(|_| context.flags.changed(flag::REVISION));
    let full = Archive::read(&target(&context)?)?.get(wanted, Path::new(to))?;
    let length = std::fs::metadata(to).map_err(|error| Failed::new(format!("{to}: {error}")))?.len();
    let row = Row::new(
        [
            ("revision", json!(full.revision())),
            ("time", json!(full.time().to_string())),
            ("bytes", json!(length)),
            ("file", json!(to)),
        ],
        vec![full.revision().to_string()],
    );
    let plain = format!(
        "revision {}, from {}, {}\nrestore it:  etcdutl snapshot restore {} --data-dir DIRECTORY\n",
        full.revision(),
        full.time(),
        size(bytes(length)),
        output::quoted(to)
    );
    output::one(context.format, row, plain)
}
