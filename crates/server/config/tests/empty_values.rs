//! Mainstay's own flags need a value. Those of etcd accept what etcd accepts.

use config::{Kind, flags};

use crate::{
    common::{World, lines, refusal, settings},
    protection::PROTECTIONS,
};

fn from_file(text: &str) -> String {
    World { files: &[("f", text)], ..World::default() }.refusal(&["--config-file=f"])
}

#[test]
fn an_own_flag_needs_a_value_unless_its_help_says_what_none_means() {
    for flag in flags().filter(|flag| flag.is_own) {
        let name = flag.name;
        assert_eq!(flag.help.contains("empty"), flag.may_be_empty, "--{name}");
        let expected = format!("--{name} is empty");
        assert!(refusal(&[&format!("--{name}= ")]).starts_with(&format!("usage: {expected}")));
        if flag.may_be_empty {
            settings(&[&format!("--{name}=")]);
        } else {
            assert!(refusal(&[&format!("--{name}=")]).starts_with(&format!("usage: {expected}")));
            assert!(from_file(&format!("{name}: ''")).contains(&expected), "{name}");
        }
        if flag.kind != Kind::Bool {
            assert!(refusal(&[&format!("--{name}"), "--name=a"]).contains("followed by --name"), "{name}");
        }
    }
    assert!(refusal(&["--join=,"]).contains("--join is empty"));
    assert!(refusal(&["--backup-encrypt-to=a,"]).contains("has an empty element"));
    settings(&["--wal-dir=", "--cert-file", "", "--leader-priority", "-1"]);
}

#[test]
fn a_key_for_encryption_without_a_value_is_refused() {
    for name in PROTECTIONS {
        assert!(
            from_file(&format!("backup-to: /b\n{name}:\n")).contains(&format!("--{name} is empty")),
            "{name}"
        );
    }
    let of_etcd = "wal-dir:\nclient-transport-security:\n  cert-file:\n";
    World { files: &[("f", of_etcd)], ..World::default() }.settings(&["--config-file=f"]);
}

#[test]
fn an_empty_location_of_backups_is_logged() {
    let is_logged = |args| lines(&settings(args)).iter().any(|line| line.contains("takes no backups"));
    assert!(is_logged(&["--backup-to="]) && !is_logged(&[]) && !is_logged(&["--backup-to=/b"]));
}

#[test]
fn an_own_key_of_the_file_is_never_dropped() {
    assert!(from_file("backup-to: /a\nname: m\nbackup-to: /b\n").contains("backup-to is in the file twice"));
    assert!(from_file("backup-encrypt-to: age1\nbackup-encrypt-to:\n").contains("twice"));
    assert!(from_file("Backup-To: /a\nbackup-to: /b\n").contains("twice"));
    assert!(from_file("name: m\n---\nencryption-key-file: k\n").contains("in a second document"));
    let text = "ui: true\nui: true\nname: a\nname: b\nzone:\n---\nname: c\n";
    let read = World { files: &[("f", text)], ..World::default() }.settings(&["--config-file=f"]);
    assert_eq!(read.member.name, "b");
    assert!(lines(&read).iter().any(|line| line.ends_with("has no value; it is ignored: zone")));
}
