//! Help, man pages, completion, and the check of a configuration.

use crate::home::Home;

#[test]
fn the_servers_have_their_own_help_and_man_pages() {
    let home = Home::new();
    home.says("mainstay help server 2> /dev/null", 0, "\nMember:\n  --name");
    home.says("mainstay help apiserver", 0, "\nAudit:\n      --audit-log");
    home.says("mainstay help etcdctl user add", 0, "--no-password");
    let page = home.says("mainstay man pages && cat pages/mainstay-server.1", 0, ".SH CLUSTERING");
    assert!(page.contains("backup\\-to") && !page.contains("\\-\\-cacert"));
    home.says("cat pages/mainstay-apiserver.1", 0, "write\\-kubeconfig FILE");
    home.says("mainstay version -o json", 0, "\"etcd_version\": \"3.7");
}

#[test]
fn bash_completes_commands_flags_values_and_contexts() {
    let home = Home::new();
    home.says(
        "mainstay context add prod --endpoints unix://one:1 && mainstay completion bash > profile",
        0,
        "",
    );
    for (typed, offered) in [
        ("kv ", "export import"),
        ("status -o js", "json jsonl"),
        ("status --output=y", "yaml"),
        ("--context ", "prod"),
        ("context use ", "prod"),
        ("--endpoints a:1 get --rev", "--revision"),
        ("server --data", "--data-dir"),
        ("apiserver --write-k", "--write-kubeconfig"),
        ("etcdctl user gr", "grant-role"),
        ("kv import ", ""),
    ] {
        let line = format!(
            "COMP_LINE='mainstay {typed}'; COMP_POINT=${{#COMP_LINE}}; _mainstay; echo \"[${{COMPREPLY[*]}}]\""
        );
        home.says(&line, 0, &format!("[{offered}]"));
    }
}

#[test]
fn a_configuration_is_judged_without_a_start() {
    let home = Home::new();
    let tls = "--listen-client-urls https://127.0.0.1:0 --advertise-client-urls https://127.0.0.1:1";
    for (before, flags, code, part) in [
        ("", "--data-dir data --backup-to $PWD/backup", 0, "is valid"),
        ("", &format!("{tls} --auto-tls"), 0, "is valid"),
        ("", &format!("{tls} --cert-file none.crt --key-file none.key"), 1, "none."),
        ("", tls, 1, "Error"),
        ("", "--name b --initial-cluster a=http://127.0.0.1:1", 1, "--initial-cluster"),
        ("", "--name a --initial-cluster a=http://127.0.0.1:1", 1, "--initial-cluster"),
        ("", "--log-outputs none/log", 1, "--log-outputs"),
        ("", "--bogus", 2, "bogus"),
        ("", "--backup-to $PWD/backup --backup-keep often", 1, "--backup-keep"),
        ("", "--encryption-key-file none.key", 1, "none.key"),
        ("ETCD_HEARTBEAT_INTERVAL=0", "", 1, "must be >0"),
        ("echo 'name: db1' > file;", "--config-file file", 0, "\"db1\""),
        ("echo 'backup-too: /b' > file;", "--config-file file", 1, "backup-too"),
        ("echo 'quota-backend-byte: 1' > file;", "--config-file file", 1, "quota-backend-byte"),
        ("echo 'encryption-key:' > file;", "--config-file file", 1, "encryption-key"),
        ("echo 'backup-to:' > file;", "--config-file file", 1, "backup-to"),
        ("echo 'wal-dir:' > file;", "--config-file file", 0, "is valid"),
        (": > file;", "--config-file file", 1, "no settings"),
        ("ETCD_BACKUP=/b", "", 1, "ETCD_BACKUP"),
        ("MAINSTAY_BACKUP_TO=/b", "", 1, "ETCD_BACKUP_TO"),
        ("ETCD_NAME= ETCD_SERVICE_HOST=a ETCD_PORT=tcp://a:1", "", 0, "is valid"),
        ("", "--mainstay-audit-log none/log", 1, "--mainstay-audit-log"),
    ] {
        home.says(&format!("{before} mainstay server --check-config {flags}"), code, part);
    }
    assert_eq!(home.run("ls").1, "bin\nfile\n");
}
