//! `restore --certs-dir`: restores a member under the name and the peer URL that a server with this directory has.
//! Members that are restored with `http://` URLs and started with certificates never form a quorum.

use config::{Command, LoadError, Sources};

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    output::quoted,
};

/// The place of a restored member in its cluster.
pub(super) struct Membership {
    pub(super) name: String,
    /// As `--initial-cluster`.
    pub(super) cluster: String,
    /// The flag to add to the commands that the restore prints, after a space; or nothing.
    pub(super) flags: String,
}

pub(super) fn membership(context: &Context) -> Done<Membership> {
    let flags = &context.flags;
    let name = flags.get(flag::NAME);
    let cluster = flags.get(flag::INITIAL_CLUSTER);
    // The variable names the operator's directory for all commands, not that of a member.
    if !context.is_typed(flag::CERTS_DIR) {
        return Ok(Membership { name: name.to_owned(), cluster: cluster.to_owned(), flags: String::new() });
    }
    let dir = flags.get(flag::CERTS_DIR);
    let mut args = vec!["server".to_owned(), format!("--certs-dir={dir}")];
    args.extend(flags.changed(flag::NAME).then(|| format!("--name={name}")));
    let mut peer_urls = flags.get(flag::INITIAL_ADVERTISE_PEER_URLS).to_owned();
    if flags.changed(flag::INITIAL_CLUSTER) {
        args.push(format!("--initial-cluster={cluster}"));
        if peer_urls.is_empty() {
            peer_urls = super::restore::peer_urls(cluster, name);
        }
    }
    if !peer_urls.is_empty() {
        // With its URLs given, a member can be restored on another machine than its own.
        args.push(format!("--initial-advertise-peer-urls={peer_urls}"));
        args.push("--advertise-client-urls=https://localhost:2379".to_owned());
    }
    let sources = Sources {
        args: &args,
        variables: &[],
        read: &usertext::read_file,
        default_host: &config::default_host,
    };
    let settings = match config::load(&sources) {
        Ok(Command::Start(settings)) => settings,
        Ok(Command::Help | Command::Version) => return Err(Failed::misused("--certs-dir: it is not valid")),
        Err(error) => return Err(Failed::misused(reason(&error))),
    };
    let cluster = settings.cluster.initial;
    if let Some(member) = cluster.split(',').find(|member| member.contains("=http://")) {
        return Err(Failed::misused(format!(
            "members with --certs-dir only talk TLS, but the cluster would have {member}"
        ))
        .next("write https:// in all peer URLs"));
    }
    Ok(Membership { name: settings.member.name, cluster, flags: format!(" --certs-dir {}", quoted(dir)) })
}

/// The text of an error. A server logs it as a field of its last line.
fn reason(error: &LoadError) -> String {
    let LoadError::Logged { notices, .. } = error else { return error.to_string() };
    let fields = notices.last().into_iter().flat_map(|notice| &notice.fields);
    let field =
        fields.filter(|(name, _)| *name == "error").filter_map(|(_, value)| value.as_str()).next_back();
    field.map_or_else(|| error.to_string(), str::to_owned)
}
