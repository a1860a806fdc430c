//! Checks that the backups of earlier releases can be restored, and that a writer resumes them.

use compat::stored::backup::{self, Backup, Packing, State};
use e2e::server::run_command;
use proto::etcdserverpb::PutRequest;

#[test]
fn a_plain_backup() {
    restores_and_resumes(Packing::Plain);
}

#[test]
fn an_encrypted_backup() {
    restores_and_resumes(Packing::Encrypted);
}

fn restores_and_resumes(packing: Packing) {
    if let Some(release) = compat::recording() {
        backup::store(&release, packing);
    }
    for (release, stored) in backup::of_all_releases(packing) {
        let backup = Backup::unpack(&stored, packing);
        let states = State::expected(&stored);
        let [_, earlier, newest] = &states[..] else { panic!("{release}: not three states") };
        verify(&backup);
        for state in &states[..2] {
            assert_eq!(
                backup.restored_keys(Some(state.revision)),
                state.keys,
                "{release}: {}",
                state.revision
            );
        }
        assert_eq!(backup.restored_keys(None), newest.keys, "{release}: the newest state");
        if packing == Packing::Encrypted {
            let without_key = run_command(backup.command(&["restore", "--from"]).arg("--data-dir=restored"));
            assert!(
                without_key.code != Some(0) && without_key.stderr.contains("--key-file"),
                "{without_key:?}"
            );
        }

        let lineage = backup.fulls()[0]["lineage"].clone();
        let member = backup.member();
        let writer = backup.write(&member);
        member.client().ok(PutRequest { key: b"resumed".to_vec().into(), ..Default::default() });
        let resumed = backup.catch_up(&member.client());
        writer.stop();
        let fulls = backup.fulls();
        assert!(fulls.iter().all(|full| full["lineage"] == lineage), "{release}: it began anew: {fulls:?}");
        assert!(fulls[0]["until"].as_i64() >= Some(resumed.revision), "{release}: a gap: {fulls:?}");
        verify(&backup);
        assert_eq!(backup.restored_keys(None), resumed.keys, "{release}: resumed");
        assert_eq!(backup.restored_keys(Some(earlier.revision)), earlier.keys, "{release}: resumed");
    }
}

fn verify(backup: &Backup) {
    let exit = run_command(&mut backup.command_with_key(&["backup", "verify", "--to"]));
    assert_eq!(exit.code, Some(0), "{exit:?}");
}
