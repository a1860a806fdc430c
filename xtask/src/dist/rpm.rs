//! Creates the RPMs `mainstay` and `mainstay-etcd`. The second one replaces the package `etcd`.
//!
//! An RPM has four parts: a lead of fixed size, a header with the digest of the next one, the header that describes the
//! package and its files, and a compressed cpio archive. `rpmbuild` is not used, because its output depends on its
//! version and on the macros of the host.

mod header;
mod payload;

use anyhow::Result;

use super::{
    Release,
    archive::{Entry, Tree, gzip},
    files::Files,
    layout, sha256,
};
use header::{Header, Tag};

/// The number of the packaging, after the version.
const REVISION: &str = "1";
/// OpenPGP's number for SHA-256.
const SHA256: u32 = 8;

// The flags of a dependency.
const LESS: u32 = 1 << 1;
const EQUAL: u32 = 1 << 3;
/// A script needs it before the files are installed.
const BEFORE_INSTALL: u32 = 1 << 9;
/// It is a feature of rpm itself.
const OF_RPM: u32 = 1 << 24 | LESS | EQUAL;

/// A name, flags, and a version if the flags compare one.
type Dependency<'a> = (&'a str, u32, &'a str);

#[derive(Default)]
struct Package<'a> {
    name: &'a str,
    arch: &'a str,
    summary: &'a str,
    description: &'a str,
    /// The name of its service and of its user.
    service: &'a str,
    data: Tree,
    /// A file in `data` that belongs to the package, but that rpm neither writes nor deletes.
    ghost: Option<&'a str>,
    provides: &'a [Dependency<'a>],
    requires: &'a [Dependency<'a>],
    obsoletes: &'a [Dependency<'a>],
}

/// Returns the file name and content of the package with the binary.
pub(super) fn mainstay(release: &Release, files: &Files) -> Result<(String, Vec<u8>)> {
    let mut data = layout::mainstay(release, files, "usr/share/zsh/site-functions")?;
    for folder in ["etc/mainstay", "usr/lib/mainstay"] {
        data.insert(folder.into(), Entry::Folder(0o755));
    }
    Package {
        name: "mainstay",
        arch: files.arch.machine(),
        summary: &format!("Key-value store that replaces etcd {}", release.etcd),
        description: "A strongly consistent, replicated key-value store with the API, flags, files\n\
                      and peer protocol of etcd, and commands to look after clusters of either.",
        service: "mainstay",
        data,
        ..Package::default()
    }
    .pack(release)
}

/// The same for the package that provides etcd's command and service names.
pub(super) fn etcd(release: &Release) -> Result<(String, Vec<u8>)> {
    // rpm would replace an unedited file of etcd's package with ours, which may name another data directory. If we did
    // not own the file at all, it would be removed with that package.
    const SETTINGS: &str = "etc/etcd/etcd.conf";
    let source = |file| release.read(&format!("packaging/rpm/mainstay-etcd/{file}"));
    let mut data = layout::etcd();
    data.insert("usr/lib/systemd/system/etcd.service".into(), Entry::File(0o644, source("etcd.service")?));
    data.insert("usr/share/mainstay-etcd".into(), Entry::Folder(0o755));
    data.insert("usr/share/mainstay-etcd/etcd.conf".into(), Entry::File(0o644, source("etcd.conf")?));
    data.insert(SETTINGS.into(), Entry::File(0o644, Vec::new()));
    Package {
        name: "mainstay-etcd",
        arch: "noarch",
        summary: "Mainstay under the names of etcd and its tools",
        description: "The commands etcd, etcdctl and etcdutl, and a service with the name, user,\n\
                      directory and settings of the package etcd, which this package replaces.",
        service: "etcd",
        data,
        ghost: Some(SETTINGS),
        provides: &[("etcd", EQUAL, &release.etcd)],
        requires: &[("mainstay", EQUAL, &version(release))],
        // The data of a later minor version may not open.
        obsoletes: &[("etcd", LESS, "3.8")],
    }
    .pack(release)
}

/// A version has no hyphen in an RPM. With a tilde, a release candidate is older than the release.
fn version(release: &Release) -> String {
    release.version.replace('-', "~")
}

impl Package<'_> {
    fn pack(mut self, release: &Release) -> Result<(String, Vec<u8>)> {
        let licences = format!("{}{}", payload::LICENCES, self.name);
        for file in ["LICENSE", "NOTICE"] {
            self.data.insert(format!("{licences}/{file}"), Entry::File(0o644, release.read(file)?));
        }
        self.data.insert(licences, Entry::Folder(0o755));
        let full_name = format!("{}-{}-{REVISION}", self.name, version(release));
        let time = u32::try_from(release.time)?;

        let mut header = self.describe(release);
        // Without this tag, rpm takes the file for a source package.
        header.text(Tag::SourceRpm, &format!("{full_name}.src.rpm"));
        header.numbers(Tag::BuildTime, [time]);
        self.add_scripts(release, &mut header)?;
        let plain = payload::pack(&self.data, self.ghost, time, &mut header)?;
        let payload = gzip(&plain)?;
        header.text(Tag::PayloadFormat, "cpio");
        header.text(Tag::PayloadCompressor, "gzip");
        header.text(Tag::PayloadFlags, "9");
        header.texts(Tag::PayloadDigest, [sha256(&payload)]);
        header.numbers(Tag::PayloadDigestAlgorithm, [SHA256]);
        header.numbers(Tag::FileDigestAlgorithm, [SHA256]);
        let header = header.encode();

        let sizes = [u32::try_from(header.len() + payload.len())?, u32::try_from(plain.len())?];
        let signature = header::signature(&sha256(&header), sizes);
        Ok((
            format!("{full_name}.{}.rpm", self.arch),
            [lead(&full_name), signature, header, payload].concat(),
        ))
    }

    fn describe(&self, release: &Release) -> Header {
        let mut header = Header::default();
        header.texts(Tag::Languages, ["C"]);
        header.text(Tag::Name, self.name);
        header.text(Tag::Version, &version(release));
        header.text(Tag::Release, REVISION);
        header.translated(Tag::Summary, self.summary);
        header.translated(Tag::Description, self.description);
        header.translated(Tag::Group, "Unspecified");
        header.text(Tag::License, "Apache-2.0");
        header.text(Tag::Os, "linux");
        header.text(Tag::Arch, self.arch);
        let own_version = format!("{}-{REVISION}", version(release));
        let provides = [self.provides, &[(self.name, EQUAL, &own_version)]].concat();
        let tools = [
            ("/bin/sh", BEFORE_INSTALL, ""),
            ("/usr/sbin/useradd", 0, ""),
            ("rpmlib(CompressedFileNames)", OF_RPM, "3.0.4-1"),
            ("rpmlib(FileDigests)", OF_RPM, "4.6.0-1"),
            ("rpmlib(PayloadFilesHavePrefix)", OF_RPM, "4.0-1"),
        ];
        for (list, [names, flags, versions]) in [
            (provides, [Tag::ProvideNames, Tag::ProvideFlags, Tag::ProvideVersions]),
            ([self.requires, &tools].concat(), [Tag::RequireNames, Tag::RequireFlags, Tag::RequireVersions]),
            (self.obsoletes.to_vec(), [Tag::ObsoleteNames, Tag::ObsoleteFlags, Tag::ObsoleteVersions]),
        ] {
            header.texts(names, list.iter().map(|(name, ..)| name));
            header.numbers(flags, list.iter().map(|(_, flags, _)| *flags));
            header.texts(versions, list.iter().map(|(.., version)| version));
        }
        header
    }

    /// Each script has the functions of both packages and of this one, and calls the function of its own name.
    fn add_scripts(&self, release: &Release, header: &mut Header) -> Result<()> {
        let functions = release.fill("packaging/unit-check")?
            + &release.fill("packaging/rpm/scripts")?
            + &release.fill(&format!("packaging/rpm/{}/scripts", self.name))?;
        for (name, script, interpreter) in [
            ("pre", Tag::Pre, Tag::PreInterpreter),
            ("post", Tag::Post, Tag::PostInterpreter),
            ("preun", Tag::PreUn, Tag::PreUnInterpreter),
            ("postun", Tag::PostUn, Tag::PostUnInterpreter),
            ("posttrans", Tag::PostTrans, Tag::PostTransInterpreter),
        ] {
            header.text(script, &format!("service={}\n{functions}\n{name} \"$@\"\n", self.service));
            header.text(interpreter, "/bin/sh");
        }
        Ok(())
    }
}

/// The first 96 bytes, by which programs recognise the format.
fn lead(name: &str) -> Vec<u8> {
    // The magic number, format 3.0, a binary package, and an architecture that rpm ignores.
    let mut lead = vec![0xed, 0xab, 0xee, 0xdb, 3, 0, 0, 0, 0, 0];
    lead.extend(name.bytes().take(65));
    lead.resize(76, 0);
    // Linux, and a signature in the form of a header.
    lead.extend([0, 1, 0, 5]);
    lead.resize(96, 0);
    lead
}
