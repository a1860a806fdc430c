//! The files of an RPM: their contents in a cpio archive, and all else about them in the header.

use std::collections::BTreeSet;

use anyhow::{Context, Result};

use super::header::{Header, Tag, pad};
use crate::dist::{
    archive::{Entry, Tree},
    sha256,
};

pub(super) const LICENCES: &str = "usr/share/licenses/";

/// `%config(noreplace)`: an upgrade keeps an edited file.
const SETTINGS: u32 = 1 | 1 << 4;
const DOCUMENT: u32 = 1 << 1;
const GHOST: u32 = 1 << 6;
const LICENCE: u32 = 1 << 7;

#[derive(Default)]
struct File<'a> {
    /// With a slash at both ends.
    folder: String,
    name: &'a str,
    inode: u32,
    /// With the type of the file.
    mode: u32,
    flags: u32,
    content: &'a [u8],
    size: u32,
    digest: String,
    link: &'a str,
}

/// Describes the files in the header, and returns their archive.
pub(super) fn pack(data: &Tree, ghost: Option<&str>, time: u32, header: &mut Header) -> Result<Vec<u8>> {
    let mut files = Vec::new();
    let mut archive = Vec::new();
    for ((path, entry), inode) in data.iter().zip(1..) {
        let mut file = File::new(path, entry, inode)?;
        if ghost == Some(path) {
            file.flags |= GHOST;
            file.digest.clear();
        } else {
            append(&mut archive, &format!("./{path}"), &file, time);
        }
        files.push(file);
    }
    append(&mut archive, "TRAILER!!!", &File::default(), 0);
    describe(&files, time, header);
    Ok(archive)
}

impl<'a> File<'a> {
    fn new(path: &'a str, entry: &'a Entry, inode: u32) -> Result<File<'a>> {
        let (folder, name) =
            path.rsplit_once('/').context("packages have nothing directly below the root")?;
        let kinds = [("etc/", SETTINGS), ("usr/share/man/", DOCUMENT), (LICENCES, LICENCE)];
        let flags =
            kinds.into_iter().find(|(prefix, _)| path.starts_with(prefix)).map_or(0, |(_, flags)| flags);
        let file = File { folder: format!("/{folder}/"), name, inode, flags, ..File::default() };
        let file = match entry {
            Entry::Folder(mode) => File { mode: 0o040_000 | mode, flags: 0, ..file },
            Entry::File(mode, content) => {
                File { mode: 0o100_000 | mode, content, digest: sha256(content), ..file }
            }
            Entry::Link(link) => File { mode: 0o120_777, content: link.as_bytes(), link, ..file },
        };
        Ok(File { size: file.content.len().try_into()?, ..file })
    }
}

fn describe(files: &[File], time: u32, header: &mut Header) {
    let each = || files.iter();
    let folders: BTreeSet<&String> = each().map(|file| &file.folder).collect();
    header.texts(Tag::DirNames, &folders);
    let index = |file: &File| folders.iter().take_while(|folder| ***folder != file.folder).count() as u32;
    header.numbers(Tag::DirIndexes, each().map(index));
    header.texts(Tag::BaseNames, each().map(|file| file.name));
    header.numbers(Tag::Size, [each().map(|file| file.size).sum()]);
    header.numbers(Tag::FileSizes, each().map(|file| file.size));
    header.shorts(Tag::FileModes, each().map(|file| file.mode as u16));
    header.texts(Tag::FileDigests, each().map(|file| &file.digest));
    header.texts(Tag::FileLinks, each().map(|file| file.link));
    header.numbers(Tag::FileFlags, each().map(|file| file.flags));
    header.numbers(Tag::FileInodes, each().map(|file| file.inode));
    header
        .numbers(Tag::FileVerifyFlags, each().map(|file| if file.flags & GHOST == 0 { u32::MAX } else { 0 }));
    header.numbers(Tag::FileTimes, each().map(|_| time));
    header.numbers(Tag::FileDevices, each().map(|_| 1));
    header.shorts(Tag::FileSpecialDevices, each().map(|_| 0));
    header.texts(Tag::FileUsers, each().map(|_| "root"));
    header.texts(Tag::FileGroups, each().map(|_| "root"));
    header.texts(Tag::FileLanguages, each().map(|_| ""));
}

/// Appends an entry in cpio's format `newc`.
fn append(archive: &mut Vec<u8>, path: &str, file: &File, time: u32) {
    archive.extend(b"070701");
    // The constants are the owner and group, the number of links, two devices with two numbers each, and the checksum.
    for field in [file.inode, file.mode, 0, 0, 1, time, file.size, 0, 0, 0, 0, path.len() as u32 + 1, 0] {
        archive.extend(format!("{field:08x}").bytes());
    }
    archive.extend(path.bytes().chain([0]));
    pad(archive, 4);
    archive.extend_from_slice(file.content);
    pad(archive, 4);
}
