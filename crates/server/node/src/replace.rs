//! Replaces a member that has lost its log or its votes: the others remove it, and add it again as a learner
//! with another id (RELIABILITY.md, P3). This module decides the next step and stores notes on disk. The caller talks
//! to the other members: it carries out one step at a time, and checks the membership again after each.
//!
//! With an old id, such a member could vote twice in the same term, and confirm entries that it has lost. So its
//! ids are recorded before any request is sent, and the learner's id is recorded when it starts. No recorded id is
//! ever used for another start. The note remains until the member is a voter, so an interrupted replacement resumes
//! at the next start.

use std::{
    io,
    path::{Path, PathBuf},
};

use proto::etcdserverpb::Member;
use types::MemberId;
use vfs::{Disk, OpenMode};

use crate::{boot_error::BootError, config::Config};

/// The next step of a replacement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The member with this id must be removed, because it is the lost member. Its id must be recorded first
    /// ([`Note::add`]).
    Remove(MemberId),
    /// A learner must be added at the peer URLs.
    Add,
    /// The member can start with this id, which was never used.
    Join(MemberId),
    /// Another member is being added, and has not started or does not vote yet. Only one can be added at a
    /// time.
    Wait(MemberId),
    /// An operator must decide; the text tells why.
    Refuse(String),
}

/// The next step for a member that has lost its log and has recorded the ids in `had`. `members` is the
/// cluster as a quorum has just reported it. `runs` tells whether another server answers clients under an id.
pub fn next_step(
    config: &Config,
    had: &[MemberId],
    members: &[Member],
    runs: impl Fn(&Member) -> bool,
) -> Step {
    let own = &config.advertise_peer_urls;
    let is_ours = |member: &&Member| {
        had.contains(&MemberId(member.id)) || member.peer_ur_ls.iter().any(|url| own.contains(url))
    };
    let (ours, others): (Vec<&Member>, Vec<&Member>) = members.iter().partition(is_ours);
    if others.is_empty() {
        return Step::Refuse("no other member has the lost data".into());
    }
    if let Some(member) = ours.iter().find(|member| runs(member)) {
        let id = MemberId(member.id);
        return Step::Refuse(format!("another server is running as member {id} at this member's peer URLs"));
    }
    // Until an id is recorded, the directory belongs to the member with these URLs, whether it has started or
    // not.
    let had_by_us = |member: &&&Member| had.is_empty() || had.contains(&MemberId(member.id));
    let next = match (ours.iter().find(had_by_us), ours.first()) {
        (Some(lost), _) => Step::Remove(MemberId(lost.id)),
        (None, Some(new)) if new.name.is_empty() => return Step::Join(MemberId(new.id)),
        (None, Some(other)) => {
            let id = MemberId(other.id);
            let why = format!("another member, {id}, has started at this member's peer URLs");
            return Step::Refuse(why);
        }
        (None, None) if had.is_empty() => {
            return Step::Refuse("the cluster does not list this member; to add it, start it with an empty data directory and --join".into());
        }
        (None, None) => Step::Add,
    };
    // Wait until this member can be added again: if it were removed and the addition then failed, it would be worse off
    // than before.
    let learners: Vec<&&Member> = others.iter().filter(|member| member.is_learner).collect();
    let room = learners.len() < config.learners_max;
    let coming = others.iter().find(|member| member.name.is_empty());
    match coming.or(if room { None } else { learners.first().copied() }) {
        Some(member) => Step::Wait(MemberId(member.id)),
        None => next,
    }
}

/// The earlier ids of a member that is being replaced, stored on its disk. The file is next to the `member` directory,
/// where etcd ignores it.
pub struct Note<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
}

/// The file's name in the data directory. It contains one id per line, as 16 hexadecimal digits.
pub const NOTE: &str = "replacing";

impl Note<'_> {
    /// The note in the directory of `config`, which may not exist.
    pub fn of<'a>(config: &'a Config, disk: &'a dyn Disk) -> Note<'a> {
        Note { disk, dir: &config.data_dir }
    }

    /// The recorded ids; none when no replacement is in progress.
    ///
    /// # Errors
    /// When the file cannot be read, or is not a valid note.
    pub fn ids(&self) -> io::Result<Vec<MemberId>> {
        let path = self.dir.join(NOTE);
        if !self.disk.exists(&path)? {
            return Ok(Vec::new());
        }
        let file = self.disk.open(&path, OpenMode::Read)?;
        let bytes = file.read_vec_at(file.len()?.min(BYTES_MAX) as usize, 0)?;
        let text = String::from_utf8_lossy(&bytes);
        let ids = text.lines().map(|line| u64::from_str_radix(line, 16).map(MemberId));
        ids.collect::<Result<_, _>>().map_err(|_| {
            let what = format!("{} is not a list of member ids", path.display());
            io::Error::new(io::ErrorKind::InvalidData, what)
        })
    }

    /// Adds an id and syncs the file.
    ///
    /// # Errors
    /// When the id may not be durable. Then no request may be sent.
    pub fn add(&self, id: MemberId) -> io::Result<()> {
        let mut ids = self.ids()?;
        if ids.contains(&id) {
            return Ok(());
        }
        ids.push(id);
        let text: String = ids.iter().map(|id| format!("{:016x}\n", id.0)).collect();
        vfs::replace_file(self.disk, &self.dir.join(NOTE), text.as_bytes())?;
        // On a new disk, the data directory was just created.
        let parent = self.dir.parent().filter(|parent| !parent.as_os_str().is_empty());
        parent.map_or(Ok(()), |parent| vfs::sync_dir_above(self.disk, parent))
    }

    /// Removes the note, because the member is a voter again.
    ///
    /// # Errors
    /// When the file cannot be removed.
    pub fn end(&self) -> io::Result<()> {
        self.disk.remove_file(&self.dir.join(NOTE))?;
        self.disk.sync_dir(self.dir)
    }
}

/// Largest valid file; far more than any member needs.
const BYTES_MAX: u64 = 1 << 16;

/// Called before a member creates its log. A replaced member may start only once with each id.
///
/// # Errors
/// `LogLost` when it has used this id before; `Directory`.
pub(crate) fn begin(config: &Config, disk: &dyn Disk, id: MemberId) -> Result<(), BootError> {
    let note = Note::of(config, disk);
    let had = noted(config, note.ids())?;
    if had.contains(&id) {
        return Err(BootError::LogLost(format!(
            "member {id} has lost its log and is being replaced; start with --replace-lost-member to continue its replacement, or remove {} and add the member again",
            config.data_dir.join(NOTE).display()
        )));
    }
    if had.is_empty() { Ok(()) } else { noted(config, note.add(id)) }
}

/// Whether the empty log of a member was created with an id that the other members have assigned. They will connect to
/// this member, whatever the flags say about a new cluster.
///
/// # Errors
/// `Directory`.
pub(crate) fn was_begun(config: &Config, disk: &dyn Disk, id: MemberId) -> Result<bool, BootError> {
    Ok(noted(config, Note::of(config, disk).ids())?.contains(&id))
}

/// Converts an error from reading or writing a note.
fn noted<T>(config: &Config, done: io::Result<T>) -> Result<T, BootError> {
    done.map_err(|source| BootError::Directory { path: config.data_dir.join(NOTE), source })
}

/// Renames the files of a member, so that a new member can start in its place. Nothing is deleted. Returns the new
/// names.
///
/// # Errors
/// When the disk fails.
pub fn set_aside(config: &Config, disk: &dyn Disk) -> io::Result<Vec<PathBuf>> {
    let mut named = Vec::new();
    let member = config.data_dir.join("member");
    // A dedicated WAL directory is renamed first: without it, the remaining files are no longer a member.
    for dir in config.wal_dir.iter().chain([&member]) {
        if !disk.exists(dir)? {
            continue;
        }
        let aside = unused(disk, |number| dir.with_added_extension(format!("lost-{number}")))?;
        match disk.rename(dir, &aside) {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => named.extend(empty(dir, disk)?),
            renamed => {
                renamed?;
                disk.sync_dir(dir.parent().unwrap_or(Path::new("/")))?;
                named.push(aside);
            }
        }
    }
    Ok(named)
}

/// The first numbered name that is not in use.
fn unused(disk: &dyn Disk, name: impl Fn(u32) -> PathBuf) -> io::Result<PathBuf> {
    let mut number = 1;
    loop {
        let name = name(number);
        if !disk.exists(&name)? {
            return Ok(name);
        }
        number += 1;
    }
}

/// Empties a mount point, which cannot be renamed, by moving its content into a subdirectory. Returns `None`
/// when it was empty.
fn empty(dir: &Path, disk: &dyn Disk) -> io::Result<Option<PathBuf>> {
    let stays = |name: &str| name == "lost+found" || name.starts_with("lost-");
    let mut entries: Vec<_> = disk.list(dir)?.into_iter().filter(|entry| !stays(&entry.name)).collect();
    // Move the key ring last, so that any files left after a crash still have their keys.
    entries.sort_by_key(|entry| entry.name == "keyring");
    if entries.is_empty() {
        return Ok(None);
    }
    let aside = unused(disk, |number| dir.join(format!("lost-{number}")))?;
    disk.create_dir_all(&aside)?;
    for entry in entries {
        disk.rename(&dir.join(&entry.name), &aside.join(&entry.name))?;
    }
    disk.sync_dir(&aside)?;
    disk.sync_dir(dir)?;
    Ok(Some(aside))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vfs::SimDisk;

    use super::*;

    fn member(id: u64, name: &str, is_learner: bool) -> Member {
        let url = if id > 10 { "http://own".into() } else { format!("http://m{id}") };
        Member { id, name: name.into(), peer_ur_ls: vec![url], client_ur_ls: Vec::new(), is_learner }
    }

    fn next(had: &[u64], members: &[Member]) -> Step {
        let had: Vec<MemberId> = had.iter().copied().map(MemberId).collect();
        next_step(&config(), &had, members, |_| false)
    }

    fn config() -> Config {
        Config { advertise_peer_urls: vec!["http://own".into()], ..Config::new("c", "/data") }
    }

    #[test]
    fn a_lost_member_is_removed_and_added_with_another_id() {
        let a = member(1, "a", false);
        let b = member(2, "b", false);
        let others = [a.clone(), b.clone()];
        let with = |own| [a.clone(), b.clone(), own];
        assert_eq!(next(&[], &with(member(11, "c", false))), Step::Remove(MemberId(11)));
        assert_eq!(next(&[11], &with(member(11, "c", false))), Step::Remove(MemberId(11)), "repeated");
        assert_eq!(next(&[11], &others), Step::Add);
        assert_eq!(next(&[11], &with(member(12, "", true))), Step::Join(MemberId(12)));
        // It started as that learner, and has lost its log again.
        assert_eq!(next(&[11, 12], &with(member(12, "", true))), Step::Remove(MemberId(12)));
        // Its first log was lost before it had published its name.
        assert_eq!(next(&[], &with(member(11, "", false))), Step::Remove(MemberId(11)));
    }

    #[test]
    fn a_note_on_a_new_disk_survives_a_power_loss() {
        let config = config();
        let disk = SimDisk::new();
        Note::of(&config, &disk).add(MemberId(11)).unwrap();
        let disk = disk.crash(vfs::CrashPlan::LoseUnsynced);
        assert_eq!(Note::of(&config, &disk).ids().unwrap(), [MemberId(11)]);
    }

    #[test]
    fn unclear_cases_are_refused() {
        let a = member(1, "a", false);
        let b = member(2, "b", false);
        assert!(matches!(next(&[], &[member(11, "c", false)]), Step::Refuse(_)), "a cluster of one");
        assert!(matches!(next(&[], &[a.clone(), b.clone()]), Step::Refuse(_)), "it was removed already");
        let coming = [a.clone(), b.clone(), member(3, "", true), member(11, "c", false)];
        assert_eq!(next(&[], &coming), Step::Wait(MemberId(3)));
        // Where several learners are allowed, two members that were lost together can be added together.
        let both = [a.clone(), b.clone(), member(3, "", true), member(12, "", true)];
        assert_eq!(next(&[11], &both), Step::Join(MemberId(12)));
        // With a limit of one learner, this member would be removed but could not be added.
        let full = [a.clone(), b.clone(), member(3, "d", true), member(11, "c", false)];
        assert_eq!(next(&[], &full), Step::Wait(MemberId(3)));
        let whole = [a, b, member(11, "c", false)];
        let refused = next_step(&config(), &[], &whole, |member| member.id == 11);
        assert!(matches!(refused, Step::Refuse(_)), "another server runs with that id");
        assert!(matches!(next(&[12], &whole), Step::Refuse(_)), "another member took its place");
    }

    #[test]
    fn a_mount_point_is_emptied() {
        let disk = SimDisk::new();
        let dir = Path::new("/logs");
        for (number, name) in [(1, "a.wal"), (2, "b.wal")] {
            disk.create_dir_all(&dir.join("lost+found")).unwrap();
            disk.open(&dir.join(name), OpenMode::Create).unwrap();
            let aside = dir.join(format!("lost-{number}"));
            assert_eq!(empty(dir, &disk).unwrap(), Some(aside.clone()));
            assert!(disk.exists(&aside.join(name)).unwrap() && !disk.exists(&dir.join(name)).unwrap());
        }
        assert_eq!(empty(dir, &disk).unwrap(), None);
    }

    #[test]
    fn ids_are_noted_and_directories_set_aside() {
        let disk: Arc<dyn Disk> = Arc::new(SimDisk::new());
        let config = Config { wal_dir: Some("/logs/wal".into()), ..Config::new("m", "/data") };
        let note = Note::of(&config, &*disk);
        assert_eq!(note.ids().unwrap(), []);
        for id in [11, 12, 11] {
            note.add(MemberId(id)).unwrap();
        }
        assert_eq!(note.ids().unwrap(), [MemberId(11), MemberId(12)]);
        for number in 1..3 {
            disk.create_dir_all(Path::new("/logs/wal")).unwrap();
            disk.create_dir_all(Path::new("/data/member/snap")).unwrap();
            let names = [format!("/logs/wal.lost-{number}"), format!("/data/member.lost-{number}")];
            assert_eq!(set_aside(&config, &*disk).unwrap(), names.map(PathBuf::from));
        }
        assert!(disk.exists(Path::new("/data/member.lost-2/snap")).unwrap());
        assert_eq!(set_aside(&config, &*disk).unwrap(), [] as [PathBuf; 0]);
        let again = begin(&config, &*disk, MemberId(12)).unwrap_err();
        assert!(again.has_lost_log(), "{again}");
        begin(&config, &*disk, MemberId(13)).unwrap();
        assert!(begin(&config, &*disk, MemberId(13)).is_err(), "once");
        note.end().unwrap();
        begin(&config, &*disk, MemberId(12)).unwrap();
        assert_eq!(note.ids().unwrap(), []);
    }
}
