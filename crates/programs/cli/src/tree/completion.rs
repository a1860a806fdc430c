//! Completion. The scripts for `mainstay` ask the program, which also knows contexts and members; that for `etcd` is a table.

use std::time::Duration;

use cmdline::{Cursor, Shell, Word, script_of_words};
use proto::etcdserverpb as pb;

use super::{PROGRAM, foreign};
use crate::{
    context::{Context, Run, file::ContextFile},
    fail::Done,
    output,
};

/// The scripts call this with the words up to the cursor. The last one follows a colon, as some shells drop an empty word.
pub(crate) const REQUEST: &str = "__complete";
/// How long the tab key may wait for a cluster.
const TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) async fn run(shell: Shell) -> Done {
    let script = match shell {
        Shell::Bash => include_str!("completion/mainstay.bash"),
        Shell::Zsh => include_str!("completion/mainstay.zsh"),
        Shell::Fish => include_str!("completion/mainstay.fish"),
        Shell::PowerShell => include_str!("completion/mainstay.ps1"),
    };
    let word = |flag: &'static config::Flag| {
        (format!("--{}", flag.name), flag.help.lines().next().unwrap_or_default())
    };
    let flags: Vec<Word> = config::flags().map(word).collect();
    output::say(script.to_owned() + &script_of_words("etcd", shell, &flags))
}

/// Prints the candidates, each with a tab and its description. Without any, the shell offers files.
pub(crate) async fn answer(words: &[String], variables: &[(String, String)]) -> Done {
    let Some((last, before)) = words.split_last() else { return Ok(()) };
    let mut begun = last.strip_prefix(':').unwrap_or(last);
    let mut before = before.strip_prefix(&["help".to_owned()]).unwrap_or(before).to_vec();
    let mut head = String::new();
    if let Some((flag, value)) = begun.split_once('=').filter(|_| begun.starts_with("--")) {
        before.push(flag.to_owned());
        (head, begun) = (format!("{flag}="), value);
    }
    let mut found = candidates(PROGRAM.cursor(&before), begun.starts_with('-'), variables).await;
    // Members choose their own names, and the shell would insert them unquoted.
    found.retain(|(word, _)| word.starts_with(begun) && output::quoted(word) == *word);
    found.sort();
    found.dedup();
    output::say(found.iter().map(|(word, about)| format!("{head}{word}\t{about}\n")).collect::<String>())
}

async fn candidates(cursor: Cursor<Run>, is_flag: bool, variables: &[(String, String)]) -> Vec<Word> {
    let bare = |word: &str| (word.to_owned(), "");
    let command = cursor.command;
    if foreign::is_foreign(command) {
        let help = foreign::help(command, &cursor.args).unwrap_or_default();
        return if is_flag {
            foreign::flags(&help).map(bare).collect()
        } else {
            foreign::subcommands(&help).map(bare).collect()
        };
    }
    let wanted = match cursor.value_of {
        Some(flag) if flag.name == "context" => "CONTEXT",
        Some(flag) => return flag.values.iter().copied().map(bare).collect(),
        None if is_flag => {
            let shown = cursor.flags.iter().map(|entry| entry.flag).filter(|flag| !flag.hidden);
            return shown
                .map(|flag| (format!("--{}", flag.name), flag.help))
                .chain([bare("--help")])
                .collect();
        }
        None if command.usage == "[MEMBER...]" => "MEMBER",
        None => command.usage.split(' ').nth(cursor.args.len()).unwrap_or_default(),
    };
    match wanted {
        "CONTEXT" => ContextFile::locate(variables)
            .read()
            .unwrap_or_default()
            .entries
            .iter()
            .map(|entry| bare(&entry.name))
            .collect(),
        "MEMBER" => tokio::time::timeout(TIMEOUT, members(cursor, variables))
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or_default(),
        _ => command.commands.iter().map(|below| (below.name.to_owned(), below.short)).collect(),
    }
}

async fn members(cursor: Cursor<Run>, variables: &[(String, String)]) -> Done<Vec<Word>> {
    let client = Context::of(&[], cursor.flags, Vec::new(), variables)?.connect().await?;
    let members = client.member_list(pb::MemberListRequest { linearizable: false }).await?.members;
    let name =
        |member: pb::Member| if member.name.is_empty() { format!("{:x}", member.id) } else { member.name };
    Ok(members.into_iter().map(|member| (name(member), "")).collect())
}
