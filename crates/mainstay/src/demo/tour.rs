//! The commands to try next. They work as printed, also if the binary is not on the `PATH`.

use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

use anyhow::{Result, ensure};
use client::Client;
use proto::etcdserverpb::PutRequest;
use usertext::escape::{shell_path, shell_word};

use super::say;

const KEYS: [(&str, &str); 3] =
    [("app/orders", "17"), ("app/settings", "color=blue"), ("app/users", "ann,ben")];
/// Each names its context, so that none can reach a real cluster, whatever the shell has set.
const STEPS: &str = "  mainstay --context demo status
  mainstay --context demo del --prefix app/
  mainstay --context demo history --prefix app/
  mainstay --context demo undo --prefix app/
  mainstay --context demo backup drill
  mainstay --context demo top
  mainstay --context demo ui";

pub(super) fn other_demos() -> Result<()> {
    let program = std::env::args_os().next().unwrap_or_default();
    let program = shell_word(program.as_encoded_bytes());
    say(format_args!(
        "\nnext, a member that stays, with a backup, a web page and a mistake to undo:\n  {program} demo --stay"
    ))?;
    Ok(say(format_args!(
        "or three members that lose their leader:\n  {program} demo --nodes 3 --load 500 --kill-leader-every 30s\n"
    ))?)
}

/// Writes keys to play with, and puts the programs and a context into `dir`. The user's own contexts are not touched.
pub(super) async fn begin(client: &Client, dir: &Path) -> Result<()> {
    for (key, value) in KEYS {
        client.put(PutRequest { key: key.into(), value: value.into(), ..Default::default() }).await?;
    }
    let (program, bin, contexts) = (std::env::current_exe()?, dir.join("bin"), dir.join("contexts.yaml"));
    fs::create_dir(&bin)?;
    ["mainstay", "etcdctl"].iter().try_for_each(|name| symlink(&program, bin.join(name)))?;
    let (endpoints, tls) = (client.settings().endpoints.join(","), &client.settings().tls);
    let mut add = Command::new(&program);
    add.env_clear().env("MAINSTAY_CONTEXT_FILE", &contexts).args([
        "context",
        "add",
        "demo",
        "--endpoints",
        &endpoints,
    ]);
    say(format_args!("\npaste this into another terminal:\n\nexport PATH={}:\"$PATH\"", shell_path(&bin)))?;
    say(format_args!(
        "export MAINSTAY_CONTEXT_FILE={}\nexport ETCDCTL_ENDPOINTS={endpoints}",
        shell_path(&contexts)
    ))?;
    for (name, path) in [("cacert", &tls.ca), ("cert", &tls.cert), ("key", &tls.key)] {
        if let Some(path) = path {
            add.arg(format!("--{name}")).arg(path);
            say(format_args!("export ETCDCTL_{}={}", name.to_uppercase(), shell_path(path)))?;
        }
    }
    let added = add.output()?;
    ensure!(
        added.status.success(),
        "the context cannot be saved: {}",
        String::from_utf8_lossy(&added.stderr)
    );
    Ok(say(format_args!(
        "\nthen delete some keys and get them back, one command at a time:\n\n{STEPS}\n\nCtrl-C here stops everything, and removes the data"
    ))?)
}
