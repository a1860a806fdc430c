use super::*;
use archive::{Entry, Tree, gzip, tar};

fn release() -> Release {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is in the workspace").to_owned();
    Release {
        root,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        etcd: "3.7.5".to_owned(),
        time: 1_700_000_000,
        url: LOCAL_URL.to_owned(),
    }
}

/// The start of an executable with this ELF machine number.
fn elf(machine: u8) -> Vec<u8> {
    [b"\x7fELF\x02\x01\x01".as_slice(), &[0; 9], &[2, 0, machine, 0]].concat()
}

fn files(arch: Arch) -> Files {
    let manuals = Manuals {
        pages: [("mainstay.1".to_owned(), b".TH MAINSTAY 1\n".to_vec())].into(),
        completions: vec![("bash", "mainstay".to_owned(), b"complete mainstay\n".to_vec())],
    };
    Files { arch, binary: format!("binary for {arch}").into_bytes(), manuals }
}

/// The path, mode and content of each entry. Links have their target as the content.
fn listed(tar: &[u8]) -> Vec<(String, u32, String)> {
    let mut archive = tar::Archive::new(tar);
    let mut found = Vec::new();
    for entry in archive.entries().unwrap() {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().display().to_string();
        let mode = entry.header().mode().unwrap();
        let mut content = String::new();
        match entry.link_name().unwrap() {
            Some(target) => content = format!("-> {}", target.display()),
            None => {
                std::io::Read::read_to_string(&mut entry, &mut content).unwrap_or_default();
            }
        }
        found.push((path, mode, content));
    }
    found
}

fn unzip(content: &[u8]) -> Vec<u8> {
    let mut plain = Vec::new();
    std::io::Read::read_to_end(&mut flate2::read::GzDecoder::new(content), &mut plain).unwrap();
    plain
}

#[test]
fn archives_have_folders_before_what_is_in_them_and_are_equal_each_time() {
    let mut tree = Tree::new();
    tree.insert("a/b/file".into(), Entry::File(0o600, b"text".to_vec()));
    tree.insert("a/link".into(), Entry::Link("b/file".into()));
    let made = tar(&tree, "x/", 1).unwrap();
    let expected = [
        ("x/a/", 0o755, ""),
        ("x/a/b/", 0o755, ""),
        ("x/a/b/file", 0o600, "text"),
        ("x/a/link", 0o777, "-> b/file"),
    ];
    assert_eq!(listed(&made), expected.map(|(path, mode, text)| (path.to_owned(), mode, text.to_owned())));
    assert_eq!(gzip(&made).unwrap(), gzip(&tar(&tree, "x/", 1).unwrap()).unwrap());
}

#[test]
fn packages_have_what_dpkg_reads() {
    let package = deb::mainstay(&release(), &files(Arch::Amd64)).unwrap();
    assert!(
        package.starts_with(b"!<arch>\ndebian-binary   1700000000  0     0     100644  4         `\n2.0\n")
    );
    let etcd = deb::etcd(&release()).unwrap();
    for package in [&package, &etcd] {
        // Each file starts at the next even offset after the previous one.
        let mut offset = 8;
        let mut names = Vec::new();
        while offset < package.len() {
            let head = std::str::from_utf8(&package[offset..offset + 60]).unwrap();
            assert!(head.ends_with("`\n"), "{head:?}");
            let size: usize = head[48..58].trim().parse().unwrap();
            names.push(head[..16].trim().to_owned());
            offset += 60 + size + size % 2;
        }
        assert_eq!(names, ["debian-binary", "control.tar.gz", "data.tar.gz"]);
    }
}

#[test]
fn a_purge_leaves_the_data_of_etcd() {
    let script = String::from_utf8(release().read("packaging/deb/mainstay-etcd/postrm").unwrap()).unwrap();
    // Runs the script in a temporary root directory, with only `rm` on the PATH.
    let script = script.replace("/run/systemd/system", "ROOT/systemd").replace("/var/lib/etcd", "ROOT/data");
    assert!(!script.contains(" /"), "it names other places: {script}");
    let root = tempfile::tempdir().unwrap();
    let programs = root.path().join("bin");
    let data = root.path().join("data");
    fs::create_dir(&programs).unwrap();
    std::os::unix::fs::symlink("/bin/rm", programs.join("rm")).unwrap();
    fs::create_dir(&data).unwrap();
    let script = script.replace("ROOT", root.path().to_str().unwrap());
    let mut shell = Command::new("/bin/sh");
    let ended = shell.args(["-c", &script, "postrm", "purge"]).env("PATH", &programs).output().unwrap();
    assert!(ended.status.success() && data.exists(), "{ended:?}");
}

#[test]
fn a_purge_leaves_data_and_keys() {
    let files = [("var/lib/mainstay/default/db", "data"), ("etc/mainstay/backup.key", "key")];
    let check = "purge; systemctl() { echo 0; }; trap 'cat ./var/lib/mainstay/default/db ./etc/mainstay/backup.key' EXIT";
    let (succeeds, output) = run_scripts(&["deb/mainstay/postrm"], check, &files);
    assert!(succeeds && output.contains("datakey"), "{output}");
}

/// Runs scripts of `packaging` in a new root directory with these files. Shell functions replace the programs that would
/// change the machine, and `systemctl` prints its arguments. Returns whether they succeed, and their output.
fn run_scripts(scripts: &[&str], call: &str, files: &[(&str, &str)]) -> (bool, String) {
    const PROGRAMS: &str = r#"
        getent() { return 2; }; useradd() { :; }; chown() { echo chown; }; install() { :; }
        timeout() { [ "$2" = deb-systemd-invoke ] && shift 2 && systemctl "$@"; }
        systemctl() {
            echo "$*"
            case "$*" in "enable $2") : >"is-enabled-$2" ;; *disable*) rm -f "is-enabled-$3" ;; is-*) [ -e "$1-$3" ] ;; esac
        }
    "#;
    let root = tempfile::tempdir().unwrap();
    for (path, text) in [("run/systemd/system/any", ""), ("etc/default/etcd", "")].iter().chain(files) {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let read = |name: &&str| release().fill(&format!("packaging/{name}")).unwrap();
    let mut script: String = scripts.iter().map(read).collect();
    // The paths in the patterns for a unit's lines follow other characters.
    for top in ["etc", "lib", "proc", "run", "usr", "var"] {
        for before in [" ", ">", "old="] {
            script = script.replace(&format!("{before}/{top}/"), &format!("{before}./{top}/"));
        }
    }
    let script = format!("{PROGRAMS}\nset -e -- {call}\ncheck() {{ :; }}\n{script}\ncheck \"$@\"");
    let ended = Command::new("/bin/sh").args(["-c", &script]).current_dir(root.path()).output().unwrap();
    (ended.status.success(), String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap())
}

fn configure(before: &str, files: &[(&str, &str)]) -> String {
    let call = format!("configure {before}");
    let (succeeds, output) = run_scripts(&["deb/mainstay-etcd/postinst"], &call, files);
    assert!(succeeds, "{output}");
    output
}

/// The two services conflict. If the script started `etcd.service`, systemd would stop the service that has the data
/// and start an empty member.
#[test]
fn the_names_of_etcd_do_not_stop_a_running_member() {
    // Neither the script nor a user who follows its advice starts the other service.
    for before in ["", "0.0.9"] {
        let beside = configure(before, &[("is-active-mainstay.service", "")]);
        assert!(beside.contains("mainstay.service stays in use"), "{beside}");
        assert!(!beside.contains("\nstart") && !beside.contains("enable "), "{beside}");
    }
    let upgraded = configure("0.0.9", &[("is-active-etcd.service", "")]);
    assert!(
        upgraded.contains("\ntry-restart etcd.service\n") && !upgraded.contains("\nenable"),
        "{upgraded}"
    );
}

#[test]
fn beside_a_trace_of_etcd_only_an_enabled_service_starts() {
    let starts = |files: &[(&str, &str)]| configure("", files).contains("\nstart etcd.service\n");
    let enabled = ("is-enabled-etcd.service", "");
    assert!(starts(&[]) && starts(&[("var/lib/etcd/lost+found/1", "")]));
    let data = ("var/lib/etcd/member/snap/db", "");
    for trace in [
        data,
        ("etc/default/etcd", "ETCD_NAME=a"),
        ("etc/systemd/system/etcd.service", ""),
        ("var/log/dpkg.log", "2026-01-01 10:00:00 remove etcd-client:amd64 3.4.23-4 <none>"),
        ("proc/net/tcp", "0: 0100007F:094B 00000000:0000 0A"),
    ] {
        assert!(!starts(&[trace]) && starts(&[trace, enabled]), "{trace:?}");
    }
    assert!(!starts(&[data, enabled, ("etc/kubernetes/manifests/etcd.yaml", "")]));
    assert!(configure("", &[]).contains("chown") && !configure("", &[data]).contains("chown"));
}

#[test]
fn only_a_unit_that_is_understood_is_replaced() {
    const VENDOR: &str = "usr/lib/systemd/system/etcd.service";
    const RPM: &str = "[Unit]\r\nAfter=network.target\n\n[Service]\n# ExecStart=x \\\n User = etcd \n\
                       EnvironmentFile=-/etc/etcd/etcd.conf\nExecStart=/usr/bin/etcd";
    const DEB: &str = "[Service]\nUser=etcd\nEnvironment=ETCD_NAME=%H\nEnvironment=ETCD_DATA_DIR=/var/lib/etcd/default\n\
                       EnvironmentFile=-/etc/default/%p\nExecStart=/usr/bin/etcd $DAEMON_ARGS";
    for (script, stock, first, upgrade) in [
        ("rpm/mainstay-etcd/scripts", RPM, "1", "2"),
        ("deb/mainstay-etcd/preinst", DEB, "install", "upgrade 0.0.9"),
    ] {
        let run = |call, files: &[(&str, &str)]| run_scripts(&["unit-check", script], call, files);
        assert_eq!(run(first, &[]), (true, String::new()));
        assert_eq!(run(first, &[(VENDOR, stock)]), (true, String::new()));
        for (unit, named) in [
            (format!("{stock} \\\n# a comment\n  --cert-file=/a"), "--cert-file=/a"),
            (format!("{stock} --name=${{ETCD_DATA_DIR}}"), "--name"),
            (format!("{stock}\nEnvironment=ETCD_CLIENT_CERT_AUTH=true"), "ETCD_CLIENT_CERT_AUTH"),
            (format!("{stock}\n[Unit]\nRequiresMountsFor=/data"), "RequiresMountsFor"),
            (format!("{stock}\nUser=root"), "User=root"),
            (stock.replacen("User", "#", 1), "User is missing"),
            (stock.replace("File=-/etc/", "File=-/opt/"), "/opt/"),
        ] {
            let (succeeds, output) = run(first, &[(VENDOR, &unit)]);
            assert!(!succeeds && output.contains(named), "{unit}: {output}");
            assert!(run(upgrade, &[(VENDOR, &unit)]).0);
            assert!(run(first, &[(VENDOR, &unit), ("etc/systemd/system/etcd.service", &unit)]).0);
        }
    }
    let through_shell = r#"/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd --name=\"${ETCD_NAME}\"""#;
    let unit = RPM.replace("/usr/bin/etcd", through_shell);
    assert!(run_scripts(&["unit-check", "rpm/mainstay-etcd/scripts"], "1", &[(VENDOR, &unit)]).0);
}

#[test]
fn the_chart_belongs_to_the_release() {
    chart::package(&release()).unwrap();
    let refused = chart::package(&Release { version: "0.0.0".to_owned(), ..release() }).unwrap_err();
    assert!(refused.to_string().contains("version: 0.0.0"), "{refused}");
}

#[test]
fn the_image_holds_blobs_under_their_digests() {
    let image = Image::new(&release(), &files(Arch::Amd64)).unwrap().archive(&release()).unwrap();
    let mut blobs = std::collections::BTreeMap::new();
    let mut archive = tar::Archive::new(image.as_slice());
    for entry in archive.entries().unwrap() {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().display().to_string();
        let mut content = Vec::new();
        std::io::Read::read_to_end(&mut entry, &mut content).unwrap();
        if let Some(name) = path.strip_prefix("blobs/sha256/").filter(|name| !name.is_empty()) {
            assert_eq!(name, hex(&Sha256::digest(&content)));
        }
        blobs.insert(path, content);
    }
    let json = |path: &str| serde_json::from_slice::<serde_json::Value>(&blobs[path]).unwrap();
    let at = |digest: &serde_json::Value| format!("blobs/{}", digest.as_str().unwrap().replace(':', "/"));
    let manifest = json(&at(&json("index.json")["manifests"][0]["digest"]));
    let config = json(&at(&manifest["config"]["digest"]));
    let layer = unzip(&blobs[&at(&manifest["layers"][0]["digest"])]);
    assert_eq!(config["rootfs"]["diff_ids"][0], format!("sha256:{}", hex(&Sha256::digest(&layer))));
    let links = listed(&layer).into_iter().filter(|(_, _, text)| text == "-> mainstay").count();
    assert_eq!(links, 4, "etcd, etcdctl, etcdutl and kube-apiserver");
    assert_eq!(json("manifest.json")[0]["Layers"][0], at(&manifest["layers"][0]["digest"]));
}

#[test]
fn each_architecture_has_its_files_and_they_are_equal_each_time() {
    let made = |arches: &[Arch]| {
        let out = tempfile::tempdir().unwrap();
        let all: Vec<Files> = arches.iter().copied().map(files).collect();
        let named = |path: PathBuf| {
            let name = path.file_name().unwrap().to_str().unwrap().replace(&release().version, "V");
            (name, fs::read(path).unwrap())
        };
        make(&release(), &all, out.path()).unwrap().into_iter().map(named).collect::<BTreeMap<_, _>>()
    };
    let one = made(&[Arch::Amd64]);
    let both = made(&Arch::ALL);
    assert!(both == made(&Arch::ALL));
    let (old, added): (Vec<_>, Vec<_>) = both.keys().partition(|name| one.contains_key(*name));
    let of_amd64 =
        ["mainstay-V-linux-amd64.image.tar", "mainstay-V-linux-amd64.tar.gz", "mainstay_V_amd64.deb"];
    let count = if cfg!(feature = "rpm") { 12 } else { 10 };
    assert!(old.len() == count && of_amd64.iter().all(|name| one[*name] == both[*name]), "{old:?}");
    let of_arm64 = [
        #[cfg(feature = "rpm")]
        "mainstay-V-1.aarch64.rpm",
        "mainstay-V-linux-arm64.envtest.tgz",
        "mainstay-V-linux-arm64.image.tar",
        "mainstay-V-linux-arm64.tar.gz",
        "mainstay-V-linux.oci.tar",
        "mainstay_V_arm64.deb",
    ];
    assert_eq!(added, of_arm64);
    let path = format!("mainstay-{}-linux-arm64/mainstay", release().version);
    let tarball = listed(&unzip(&both["mainstay-V-linux-arm64.tar.gz"]));
    assert!(tarball.contains(&(path, 0o755, "binary for arm64".to_owned())));
}

#[test]
fn a_binary_is_packed_only_for_the_architecture_in_its_header() {
    let folder = tempfile::tempdir().unwrap();
    let mut narrow = elf(62);
    narrow[4] = 1;
    let script = b"#!/bin/sh\nexec mainstay \"$@\"\n".to_vec();
    let contents =
        [("x86", elf(62)), ("arm", elf(183)), ("riscv", elf(243)), ("x32", narrow), ("script", script)];
    for (name, content) in contents.into_iter().chain([("empty", Vec::new())]) {
        fs::write(folder.path().join(name), content).unwrap();
    }
    let given = |line: &str| {
        let words: Vec<String> =
            line.split(' ').map(|word| word.replace('@', &format!("{}/", folder.path().display()))).collect();
        Options::parse(&words).unwrap().given_binaries()
    };
    let both = given("--binary @arm --arch arm64,amd64 --binary @x86").unwrap();
    assert!(both[&Arch::Amd64].ends_with("x86") && both[&Arch::Arm64].ends_with("arm"), "{both:?}");
    for (line, reason) in [
        ("--arch arm64 --binary @x86", "is for amd64, which --arch does not name"),
        ("--arch amd64 --binary @arm", "is for arm64, which --arch does not name"),
        ("--binary @arm --binary @arm", "both for arm64"),
        ("--binary @riscv", "neither for amd64 nor for arm64"),
        ("--binary @x32", "neither for amd64 nor for arm64"),
        ("--binary @script", "not a Linux executable"),
        ("--binary @empty", "not a Linux executable"),
    ] {
        let refused = given(line).unwrap_err().to_string();
        assert!(refused.contains(reason), "{line}: {refused}");
    }
    assert!(Options::parse(&["--arch".to_owned(), "amd64,riscv64".to_owned()]).is_none());
}

#[test]
fn the_list_contains_linked_crates() {
    let list: serde_json::Value =
        serde_json::from_slice(&parts::list(&release(), &Arch::ALL).unwrap()).unwrap();
    let names: Vec<&str> =
        list["components"].as_array().unwrap().iter().map(|part| part["name"].as_str().unwrap()).collect();
    assert!(names.contains(&"rustls") && names.contains(&"node"), "{names:?}");
    assert!(!names.contains(&"proptest"), "only tests use it");
}

#[test]
fn the_embedded_list_tells_linked_crates_from_tools() {
    let list = auditable::list(&release().root, Arch::Amd64).unwrap();
    let packages = list["packages"].as_array().unwrap();
    let index = |name: &str| packages.iter().position(|package| package["name"] == name);
    let of = |name| &packages[index(name).unwrap()];
    for (name, source, kind) in [
        ("rustls", "crates.io", "runtime"),
        ("node", "local", "runtime"),
        ("cc", "crates.io", "build"),
        ("prost-derive", "crates.io", "build"),
    ] {
        assert!(of(name)["source"] == source && of(name)["kind"] == kind, "{}", of(name));
    }
    assert!(of("rustls")["dependencies"].as_array().unwrap().contains(&index("ring").into()));
    assert_eq!(index("proptest"), None);
}

#[test]
fn etcd_completes_its_flags() {
    for shell in completion::SHELLS {
        let script = (shell.etcd)();
        assert!(script.contains("initial-cluster-token"), "{}: {script}", shell.name);
    }
}
