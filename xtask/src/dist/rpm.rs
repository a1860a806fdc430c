//! Creates the RPMs `mainstay` and `mainstay-etcd`. The second one replaces the package `etcd`.
//!
//! `rpmbuild` is not used, because its output depends on its version and on the macros of the host.

use anyhow::Result;
use rpm::{
    BuildConfig, CompressionWithLevel, Dependency, FileOptions, FileOptionsBuilder, FileVerifyFlags,
    PackageBuilder, Scriptlet,
};

use super::{
    Release,
    archive::{Entry, Tree},
    files::Files,
    layout,
};

/// The number of the packaging, after the version.
const REVISION: &str = "1";
const LICENCES: &str = "usr/share/licenses/";

#[derive(Default)]
struct Package<'a> {
    name: &'a str,
    arch: &'a str,
    summary: &'a str,
    description: &'a str,
    /// The name of its service and of its user.
    service: &'a str,
    data: Tree,
    /// A file of settings that belongs to the package, but that rpm neither writes nor deletes.
    ghost: Option<&'a str>,
    provides: Option<Dependency>,
    requires: Option<Dependency>,
    obsoletes: Option<Dependency>,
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
    const SETTINGS: &str = "/etc/etcd/etcd.conf";
    let source = |file| release.read(&format!("packaging/rpm/mainstay-etcd/{file}"));
    let mut data = layout::etcd();
    data.insert("usr/lib/systemd/system/etcd.service".into(), Entry::File(0o644, source("etcd.service")?));
    data.insert("usr/share/mainstay-etcd".into(), Entry::Folder(0o755));
    data.insert("usr/share/mainstay-etcd/etcd.conf".into(), Entry::File(0o644, source("etcd.conf")?));
    Package {
        name: "mainstay-etcd",
        arch: "noarch",
        summary: "Mainstay under the names of etcd and its tools",
        description: "The commands etcd, etcdctl and etcdutl, and a service with the name, user,\n\
                      directory and settings of the package etcd, which this package replaces.",
        service: "etcd",
        data,
        ghost: Some(SETTINGS),
        provides: Some(Dependency::eq("etcd", &release.etcd)),
        requires: Some(Dependency::eq("mainstay", version(release))),
        // The data of a later minor version may not open.
        obsoletes: Some(Dependency::less("etcd", "3.8")),
    }
    .pack(release)
}

/// A version has no hyphen in an RPM. With a tilde, a release candidate is older than the release.
fn version(release: &Release) -> String {
    release.version.replace('-', "~")
}

impl Package<'_> {
    fn pack(mut self, release: &Release) -> Result<(String, Vec<u8>)> {
        let licences = format!("{LICENCES}{}", self.name);
        for file in ["LICENSE", "NOTICE"] {
            self.data.insert(format!("{licences}/{file}"), Entry::File(0o644, release.read(file)?));
        }
        self.data.insert(licences, Entry::Folder(0o755));
        let version = version(release);
        let config = BuildConfig::v4()
            .compression(CompressionWithLevel::Gzip(9))
            .source_date(u32::try_from(release.time)?);
        let mut builder = PackageBuilder::new(self.name, &version, "Apache-2.0", self.arch, self.summary);
        builder.using_config(config).release(REVISION).description(self.description);
        builder.requires(Dependency::script_pre("/bin/sh")).requires(Dependency::any("/usr/sbin/useradd"));
        self.add_scripts(release, &mut builder)?;
        self.provides.into_iter().fold(&mut builder, PackageBuilder::provides);
        self.requires.into_iter().fold(&mut builder, PackageBuilder::requires);
        self.obsoletes.into_iter().fold(&mut builder, PackageBuilder::obsoletes);
        for (path, entry) in self.data {
            add_entry(&mut builder, &path, entry)?;
        }
        if let Some(path) = self.ghost {
            let settings = FileOptions::ghost(path).permissions(0o644).config().noreplace();
            builder.with_ghost(settings.verify(FileVerifyFlags::empty()))?;
        }
        let mut content = Vec::new();
        builder.build()?.write(&mut content)?;
        Ok((format!("{}-{version}-{REVISION}.{}.rpm", self.name, self.arch), content))
    }

    /// Each script has the functions of both packages and of this one, and calls the function of its own name.
    fn add_scripts(&self, release: &Release, builder: &mut PackageBuilder) -> Result<()> {
        let functions = release.fill("packaging/unit-check")?
            + &release.fill("packaging/rpm/scripts")?
            + &release.fill(&format!("packaging/rpm/{}/scripts", self.name))?;
        let script = |name: &str| {
            Scriptlet::new(format!("service={}\n{functions}\n{name} \"$@\"\n", self.service))
                .prog(vec!["/bin/sh"])
        };
        builder
            .pre_install_script(script("pre"))
            .post_install_script(script("post"))
            .pre_uninstall_script(script("preun"))
            .post_uninstall_script(script("postun"))
            .post_trans_script(script("posttrans"));
        Ok(())
    }
}

fn add_entry(builder: &mut PackageBuilder, path: &str, entry: Entry) -> Result<()> {
    let at = format!("/{path}");
    let with_kind = |options: FileOptionsBuilder| match path {
        // An upgrade keeps an edited file.
        _ if path.starts_with("etc/") => options.config().noreplace(),
        _ if path.starts_with("usr/share/man/") => options.doc(),
        _ if path.starts_with(LICENCES) => options.license(),
        _ => options,
    };
    match entry {
        Entry::Folder(mode) => builder.with_dir_entry(FileOptions::dir(at).permissions(mode.try_into()?)),
        Entry::File(mode, content) => {
            builder.with_file_contents(content, with_kind(FileOptions::new(at)).permissions(mode.try_into()?))
        }
        Entry::Link(target) => builder.with_symlink(with_kind(FileOptions::symlink(at, target))),
    }?;
    Ok(())
}
