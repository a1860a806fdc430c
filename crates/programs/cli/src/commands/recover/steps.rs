//! Prints the plan, with the commands for each machine.

use advice::{Cluster, local, mainstay};
use etcdutl::{Peer, Survivor};

use super::{
    judge::{Verdict, label, voters},
    source::Live,
};
use crate::{
    commands::backup::doubts::RESTART_KUBERNETES,
    output::{count, quoted},
};

/// The plan as text. `key_flags` are the encryption key flags that the user passed.
pub(super) fn text(
    verdict: &Verdict,
    left: &[Survivor],
    live: &[Live],
    key_flags: &str,
    cluster: &Cluster,
) -> String {
    let (all, present) = voters(left, live);
    let number = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
    let verb = if present.len() == 1 { "is" } else { "are" };
    let here = format!("{} of {} {verb} left", present.len(), count(number(all.len()), "voting member"));
    match verdict {
        Verdict::Start => format!(
            "{here}, which is a majority. Start them as before, each with its own data directory: nothing is lost.\n"
        ),
        Verdict::Stop => format!(
            "{here}, but a quorum needs {}. The logs of running members cannot be compared: stop them, and run this command with\n\
             their data directories. On another machine, `{}` prints what this\n\
             command needs to know; copy the file here, and pass it instead of the directory.\n",
            all.len() / 2 + 1,
            mainstay!("recover plan DIRECTORY -o json > m2.json").render(cluster)
        ),
        Verdict::Renew { chosen } => {
            let best = &left[*chosen];
            let name = label(&best.name, &best.id);
            let mut text = if all.iter().eq([&best.id]) {
                format!("{name} is the only voting member, and cannot start: {}.", best.damage)
            } else {
                format!("{here}, but a quorum needs {}. {}", all.len() / 2 + 1, choice(left, *chosen))
            };
            if best.complete && !best.damage.is_empty() {
                text.push_str(&format!(" The files still give every write that {name} had."));
            }
            text.push_str("\n\n");
            let apply = mainstay!(
                "recover apply {}{}{} --state {}",
                quoted(&best.data_dir),
                wal_flag(best),
                key_flags_of(best, key_flags),
                best.state
            );
            text.push_str(&format!(
                "On the machine of {name}, as the user that runs the member, and with no member running on {}:\n\n  {}\n\n{}",
                best.data_dir,
                apply.render(cluster),
                after_apply(best, key_flags)
            ));
            text
        }
    }
}

/// A warning if the survivor's own files show that it lacks writes.
pub(super) fn damage_warning(survivor: &Survivor) -> Option<String> {
    let name = label(&survivor.name, &survivor.id);
    let why = if survivor.itself().is_some_and(|own| own.outside) {
        format!(
            "{name} was removed from the cluster, or had not finished joining it, and has no later writes"
        )
    } else if survivor.dropped > 0 {
        let entries = if survivor.dropped == 1 { "entry" } else { "entries" };
        format!(
            "{name} lacks the latest writes, because {}: a recovery drops {} {entries} of the log, from index {} on",
            survivor.damage,
            survivor.dropped,
            survivor.last().1 + 1
        )
    } else if !survivor.damage.is_empty() && !survivor.complete {
        format!("{name} may lack the latest writes, because {}", survivor.damage)
    } else {
        return None;
    };
    Some(why)
}

/// Where the survivor's data ends. `now` is in seconds since 1970.
pub(super) fn age(survivor: &Survivor, now: u64) -> String {
    let seconds = i64::try_from(now.saturating_sub(survivor.written)).unwrap_or(i64::MAX);
    let age = match seconds {
        _ if survivor.written == 0 => "at an unknown time".to_owned(),
        ..120 => format!("{} ago", count(seconds, "second")),
        120..7_200 => format!("{} ago", count(seconds / 60, "minute")),
        7_200..172_800 => format!("{} ago", count(seconds / 3_600, "hour")),
        _ => format!("{} ago", count(seconds / 86_400, "day")),
    };
    format!(
        "The data of {} ends at revision {}, and its log was last written {age}.",
        label(&survivor.name, &survivor.id),
        survivor.revision
    )
}

/// Describes which survivor was chosen, why, and what is lost.
fn choice(left: &[Survivor], chosen: usize) -> String {
    let best = &left[chosen];
    let name = label(&best.name, &best.id);
    let others = left.iter().enumerate().filter(|(at, _)| *at != chosen).map(|(_, other)| other);
    let mut said = vec![format!("{name} has the newest data of those that are left.")];
    for other in others {
        let other_name = label(&other.name, &other.id);
        said.push(match other.surplus(best) {
            0 => format!("{other_name} has nothing that {name} lacks."),
            surplus => format!(
                "{other_name} has entries of the log that {name} lacks ({surplus}); the cluster continued without them, so no \
                 client was told that they were written."
            ),
        });
    }
    let gone = best.members.iter().filter(|member| left.iter().all(|survivor| survivor.id != member.id));
    let gone: Vec<String> = gone.map(|member| label(&member.name, &member.id)).collect();
    if !gone.is_empty() {
        said.push(format!("Writes that only {} had are lost.", gone.join(", ")));
    }
    said.join(" ")
}

/// The steps after `apply`: the survivor starts, and the others join it.
pub(super) fn after_apply(survivor: &Survivor, key_flags: &str) -> String {
    let Some(own) = survivor.itself() else { return String::new() };
    let wal = wal_flag(survivor);
    let key = key_flags_of(survivor, key_flags);
    let mut text = format!("Then start it:\n\n  {}{wal}{key}\n", start(own, &survivor.data_dir));
    let others: Vec<&Peer> = survivor.members.iter().filter(|member| member.id != survivor.id).collect();
    let url = own.client_urls.first();
    if let Some(url) = url.filter(|_| !others.is_empty()) {
        text.push_str(
            "\nThen join the other members, each on its own machine with an empty data directory:\n\n",
        );
        for other in others {
            text.push_str(&format!("  {} --join {}{key}\n", start(other, "DIRECTORY"), quoted(url)));
        }
        if config::Url::parse(url).is_ok_and(|url| url.is_local()) {
            text.push_str(&format!(
                "\n{url} cannot be reached from other machines. For members there, start the first one with\n\
                 --listen-client-urls and --advertise-client-urls for an address that they can reach, and give them that\n\
                 address with --join.\n"
            ));
        }
    }
    text.push_str("\nAdd their other flags, such as those for certificates.\n");
    if survivor.uses.kubernetes {
        text.push_str(&format!("Then, {RESTART_KUBERNETES}"));
    }
    text
}

/// The key flags for an encrypted survivor. `given` may be empty if the survivor was read on another machine.
fn key_flags_of<'a>(survivor: &Survivor, given: &'a str) -> &'a str {
    match given {
        _ if !survivor.encrypted => "",
        "" => " --encryption-key-file FILE",
        given => given,
    }
}

fn wal_flag(survivor: &Survivor) -> String {
    match survivor.wal_dir.as_str() {
        "" => String::new(),
        dir => format!(" --wal-dir {}", quoted(dir)),
    }
}

/// The command that starts a member at its old addresses.
fn start(member: &Peer, data_dir: &str) -> String {
    let name =
        if member.name.is_empty() { String::new() } else { format!("--name {} ", quoted(&member.name)) };
    let mut command = local!("server {name}--data-dir {}", quoted(data_dir));
    let urls = [
        (&member.peer_urls, "--listen-peer-urls", "--initial-advertise-peer-urls"),
        (&member.client_urls, "--listen-client-urls", "--advertise-client-urls"),
    ];
    for (urls, listen, advertise) in urls.into_iter().filter(|(urls, ..)| !urls.is_empty()) {
        let listened: Vec<String> = urls.iter().map(|url| listened(url)).collect();
        let listened = quoted(&listened.join(","));
        let urls = quoted(&urls.join(","));
        command.push_str(&format!(" \\\n    {listen} {listened} {advertise} {urls}"));
    }
    command
}

/// The listen URL that corresponds to an advertised URL. A host name becomes `0.0.0.0`, because it may refer to any
/// address of the machine.
fn listened(url: &str) -> String {
    match config::Url::parse(url) {
        Ok(parsed) if !parsed.is_bindable() => format!("{}://0.0.0.0:{}", parsed.scheme(), parsed.port()),
        _ => url.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::judge::survivor, *};

    #[test]
    fn a_plan_has_the_commands_for_each_machine() {
        let mut left = [survivor(1, (5, 20)), survivor(2, (4, 30))];
        left[0].state = "5-20-abc".into();
        left[0].members[3].client_urls = vec!["https://db4.example:2379".into()];
        let text = text(&Verdict::Renew { chosen: 0 }, &left, &[], "", &Cluster::default());
        for part in [
            "2 of 5 voting members are left, but a quorum needs 3. m1 has the newest data of those that are left.",
            "m2 has entries of the log that m1 lacks (27);",
            "Writes that only m3, m4, m5 had are lost.",
            "\n  mainstay recover apply /data/1 --state 5-20-abc\n",
            "\n  mainstay server --name m1 --data-dir /data/1 \\\n    --listen-peer-urls http://10.0.0.1:2380 --initial-advertise-peer-urls http://10.0.0.1:2380",
            "\n  mainstay server --name m2 --data-dir DIRECTORY \\\n",
            "--listen-client-urls https://0.0.0.0:2379 --advertise-client-urls https://db4.example:2379 --join http://10.0.0.1:2379\n",
        ] {
            assert!(text.contains(part), "{part:?} is not in\n{text}");
        }
    }

    #[test]
    fn an_address_that_only_this_machine_reaches_is_explained() {
        let mut survivor = survivor(1, (5, 20));
        let note = "cannot be reached from other machines";
        assert!(!after_apply(&survivor, "").contains(note));
        survivor.members[0].client_urls = vec!["http://localhost:2379".into()];
        assert!(after_apply(&survivor, "").contains(&format!("\nhttp://localhost:2379 {note}.")));
    }

    #[test]
    fn every_survivor_has_an_age_and_a_removed_or_damaged_one_a_warning() {
        let mut survivor = Survivor { written: 1_000, revision: 9, ..survivor(1, (5, 20)) };
        assert!(age(&survivor, 12_000).ends_with("revision 9, and its log was last written 3 hours ago."));
        assert_eq!(damage_warning(&survivor), None);
        survivor.damage = "its log is damaged".into();
        assert!(damage_warning(&survivor).unwrap().contains("may lack the latest writes"));
        survivor.complete = true;
        assert_eq!(damage_warning(&survivor), None);
        (survivor.complete, survivor.dropped) = (false, 2);
        assert!(damage_warning(&survivor).unwrap().contains("drops 2 entries of the log, from index 21 on"));
        survivor.members[0].outside = true;
        assert!(damage_warning(&survivor).unwrap().starts_with("m1 was removed"));
    }

    #[test]
    fn words_are_quoted_for_shells() {
        assert_eq!(quoted("/var/lib/etcd"), "/var/lib/etcd");
        assert_eq!(quoted("it's here"), r"'it'\''s here'");
        assert_eq!(quoted(""), "''");
    }
}
