//! Commands run as the user that was named, grant what they say, and print text as text.

use super::setup::{KEY, Security, Setup, VALUE, mainstay, succeeded};

#[test]
fn a_named_user_never_runs_with_the_certificate_of_root() {
    let setup = Setup::start(Security::CertsDir, 1);
    assert!(setup.etcdctl(&format!("get {KEY}")).contains(VALUE));
    for program in [&["etcdctl"][..], &[]] {
        let get =
            |user: &str, key: &str| setup.run(&[program, &["get", "--prefix", "--user", user, key]].concat());
        for user in ["ann", "ann:", "ann:secret"] {
            succeeded(get(user, "ann/"));
            let refused = get(user, KEY);
            assert!(refused.stderr.contains("permission denied"), "{program:?} {user}: {refused:?}");
        }
        for user in ["bob", "bob:", ":", ":secret"] {
            let refused = get(user, KEY);
            assert!(
                refused.code != Some(0) && !refused.stdout.contains(VALUE),
                "{program:?} {user}: {refused:?}"
            );
        }
    }
    let certs = setup.certs();
    let endpoint = setup.members[0].client.to_string();
    for variable in ["ETCDCTL_USER", "MAINSTAY_USER"] {
        let variables = [
            ("MAINSTAY_CERTS_DIR", certs.to_str().unwrap()),
            ("MAINSTAY_ENDPOINTS", &endpoint),
            (variable, "ann"),
        ];
        let refused = mainstay(&["etcdctl", "get", KEY], &variables);
        assert!(refused.stderr.contains("permission denied"), "{variable}: {refused:?}");
    }
}

#[test]
fn a_certificate_gets_only_the_roles_that_were_named() {
    let setup = Setup::start(Security::CertsDir, 1);
    setup.etcdctl("user add ops --no-password");
    setup.etcdctl("user grant-role ops root");
    for (user, role, reason) in
        [("ops", "ann", "would also have these roles: root"), ("new", "mistyped", "does not exist")]
    {
        let refused = setup.run(&["cert", "user", user, "--role", role]);
        assert!(refused.code == Some(1) && refused.stderr.contains(reason), "{refused:?}");
        assert!(!setup.certs().join(format!("{user}.key")).exists());
    }
    assert_eq!(setup.etcdctl("user list"), "all\nann\nops\nroot\n");
    assert_eq!(setup.etcdctl("user get ops"), "User: ops\nRoles: root\n");
    succeeded(setup.run(&["cert", "user", "ops", "--role", "ann,root"]));
    succeeded(setup.run(&["cert", "user", "new", "--role", "ann"]));
    assert_eq!(setup.etcdctl("user get new"), "User: new\nRoles: ann\n");
}

#[test]
fn advice_is_quoted_and_documents_are_escaped() {
    let setup = Setup::without_users(Security::CertsDir, 1);
    for (args, advice) in [
        (&["get", "$(id)"][..], " get --prefix '$(id)'\n"),
        (&["get", "a\u{202e}"], r" get --prefix $'a\342\200\256'"),
        (&["cert", "user", "a;id"], "/a;id.key' status\n"),
        (&["cert", "user", "b;id"], "--user 'b;id'\n"),
        (&["cert", "member", "c;id", "localhost"], "--name 'c;id'\n"),
        (&["cert", "user", "d", "--role", "`id`"], "role add '`id`'"),
        (&["member", "add", "e;id", "https://127.0.0.1:1"], "--name 'e;id' --data-dir 'e;id.etcd'"),
    ] {
        let exit = setup.run(args);
        assert!(exit.stdout.contains(advice) || exit.stderr.contains(advice), "{args:?}: {exit:?}");
        assert!(!exit.stdout.contains("--peer-trusted-ca-file"), "these flags would admit users as members");
    }
    let text = "odd\u{9b}\u{202e}";
    succeeded(setup.run(&["put", text, text]));
    for format in ["json", "jsonl", "yaml", "table", "name"] {
        let printed = succeeded(setup.run(&["get", "--prefix", "odd", "-o", format]));
        assert!(printed.contains("odd") || printed.contains("base64"), "{format}: {printed}");
        assert!(!printed.contains(['\u{9b}', '\u{202e}']), "{format}: {printed}");
    }
}
