//! Tells how the restored keys differ from those of the moment, and which leases nothing is known about.

use std::{cmp::Reverse, collections::BTreeMap};

use backup::{Amendment, Fate};
use keyspace::Own;
use serde_json::{Value, json};

use crate::output::{count, shown};

/// Maximum number of lines of a list in the text. JSON has all.
const LINES_MAX: usize = 20;

/// The keys below one prefix that were left out.
#[derive(Clone, Copy, Debug, Default)]
struct Group {
    ended: i64,
    changed_hands: i64,
}

impl Group {
    fn keys(self) -> i64 {
        self.ended + self.changed_hands
    }
}

/// The users' keys that were left out, by what precedes the last slash. The largest group comes first.
fn groups(amendment: &Amendment) -> Vec<(&[u8], Group)> {
    let mut groups = BTreeMap::<&[u8], Group>::new();
    for (key, fate) in &amendment.left_out {
        let prefix = key.iter().rposition(|byte| *byte == b'/').map_or(&key[..], |slash| &key[..=slash]);
        match fate {
            Fate::Ended => groups.entry(prefix).or_default().ended += 1,
            Fate::ChangedHands => groups.entry(prefix).or_default().changed_hands += 1,
            Fate::OwnLock => {}
        }
    }
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|(_, group)| Reverse(group.keys()));
    groups
}

pub(super) fn left_out(amendment: &Amendment) -> Value {
    let row = |(prefix, group): (&[u8], Group)| {
        let Group { ended, changed_hands } = group;
        json!({ "prefix": shown(prefix), "keys": group.keys(), "ended": ended, "changed_hands": changed_hands })
    };
    groups(amendment).into_iter().map(row).collect()
}

pub(super) fn carried(amendment: &Amendment) -> Value {
    let row =
        |(key, value): &(Vec<u8>, Option<Vec<u8>>)| json!({ "key": shown(key), "deleted": value.is_none() });
    amendment.carried.iter().map(row).collect()
}

pub(super) fn text(amendment: &Amendment) -> String {
    let mut text = String::new();
    let groups = groups(amendment);
    if !groups.is_empty() {
        let keys = count(groups.iter().map(|(_, group)| group.keys()).sum(), "key");
        let line = |(prefix, group): &(&[u8], Group)| {
            let fates = [(group.ended, "ended"), (group.changed_hands, "changed hands")];
            let fates =
                fates.iter().filter(|(keys, _)| *keys > 0).map(|(keys, fate)| format!("{keys} {fate}"));
            format!("{}  {}", shown(prefix), fates.collect::<Vec<_>>().join(", "))
        };
        let title = format!(
            "left out: {keys} with a lease that ended or changed hands later (--exact restores them)"
        );
        text.push_str(&list(&title, groups.iter().map(line).collect()));
    }
    for own in Own::ALL {
        let line = |(key, value): &(Vec<u8>, Option<Vec<u8>>)| {
            format!("{}  {}", shown(key), if value.is_some() { "written later" } else { "deleted later" })
        };
        let carried = amendment.carried.iter().filter(|(key, _)| Own::of(key) == Some(own));
        text.push_str(&list(&format!("carried forward: {}", own.title()), carried.map(line).collect()));
    }
    text
}

/// Nothing if there are no lines.
fn list(title: &str, mut lines: Vec<String>) -> String {
    if lines.is_empty() {
        return String::new();
    }
    if lines.len() > LINES_MAX {
        let more = lines.len() - LINES_MAX;
        lines.truncate(LINES_MAX);
        lines.push(format!("and {more} more; -o json lists all"));
    }
    format!("{title}\n  {}\n", lines.join("\n  "))
}

/// What the restored keys' leases are known by. No backup shows what happened after its end, so they are always in doubt.
pub(super) fn known_of_leases(revision: i64, amendment: Option<&Amendment>) -> String {
    match amendment {
        None => format!("exactly as at revision {revision}"),
        Some(Amendment { is_partial: true, .. }) => "and some later changes are not known".to_owned(),
        Some(later) => {
            format!("and nothing is known after revision {}", later.seen_until.unwrap_or(revision))
        }
    }
}

/// The point after which revocations are not known.
pub(super) fn end_of_revocations(amendment: Option<&Amendment>) -> &'static str {
    if amendment.is_some_and(|later| !later.is_partial) {
        "the end of the backup"
    } else {
        "the restored revision"
    }
}

/// The warnings about what the later changes leave open.
pub(super) fn doubts(amendment: &Amendment) -> String {
    let mut text = String::new();
    if amendment.is_partial {
        text.push_str(
            "Warning: the backup lacks some later changes, so a later limit or the mark of a member that was removed later may be missing\n",
        );
    }
    let some = |mut names: Vec<String>| {
        if names.len() > LINES_MAX {
            names.truncate(LINES_MAX);
            names.push("...".to_owned());
        }
        names.join(" ")
    };
    if !amendment.spared.is_empty() {
        text.push_str(&format!(
            "Note: restored {} with a lease that a later deletion took together with data, which counts as a mistake. If it \
             released a lock, delete that key again: {}\n",
            count(amendment.spared.len() as i64, "key"),
            some(amendment.spared.iter().map(|key| shown(key)).collect())
        ));
    }
    if !amendment.unaware.is_empty() {
        text.push_str(&format!(
            "Note: processes have taken a lock after this moment. Their leases are left out, which tells them that it is gone: {}\n",
            some(amendment.unaware.iter().map(|lease| format!("{lease:x}")).collect())
        ));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_listed_by_prefix_and_long_lists_are_cut() {
        let many = (0..25).map(|n| (format!("z{n:02}"), Fate::Ended));
        let few =
            [("db/a", Fate::Ended), ("db/b", Fate::ChangedHands), ("mainstay/restart/hold", Fate::OwnLock)];
        let keys = few.map(|(key, fate)| (key.to_owned(), fate)).into_iter().chain(many);
        let amendment = Amendment {
            left_out: keys.map(|(key, fate)| (key.into_bytes(), fate)).collect(),
            carried: vec![(b"mainstay/removed/db4".to_vec(), Some(Vec::new()))],
            ..Amendment::default()
        };
        let text = text(&amendment);
        assert!(text.starts_with("left out: 27 keys with a lease"), "{text}");
        assert!(text.contains("\n  db/  1 ended, 1 changed hands\n  z00  1 ended\n"), "{text}");
        let end = "  and 6 more; -o json lists all\ncarried forward: marks of removed members\n  mainstay/removed/db4  written later\n";
        assert!(text.ends_with(end), "{text}");
        assert_eq!(left_out(&amendment).as_array().unwrap().len(), 26);
        assert_eq!(super::text(&Amendment::default()), "");
    }

    #[test]
    fn leases_are_known_only_up_to_the_end_of_the_backup() {
        let seen = Amendment { seen_until: Some(9), ..Amendment::default() };
        let partial = Amendment { is_partial: true, ..seen.clone() };
        assert!(doubts(&seen).is_empty() && doubts(&partial).contains("removed later may be missing"));
        assert!(known_of_leases(5, Some(&seen)).ends_with("nothing is known after revision 9"));
        assert!(known_of_leases(5, Some(&Amendment::default())).ends_with("after revision 5"));
    }
}
