//! Follows the demo as a newcomer does, and then makes the mistakes that an operator has to undo.

use std::{fs, time::Duration};

use starter::{Process, poll_every};

use crate::home::Home;

const TIMEOUT: Duration = Duration::from_secs(90);

/// Starts the demo, and pastes its variables.
pub(crate) fn demo() -> (Process, Home) {
    let home = Home::new();
    let mut demo = Process::start(&mut home.shell("exec mainstay demo --stay >&2")).unwrap();
    demo.wait_for_line(TIMEOUT, "Ctrl-C").unwrap();
    let log = demo.log();
    let exports: String =
        log.lines().filter(|line| line.starts_with("export ")).flat_map(|line| [line, "\n"]).collect();
    fs::write(home.path("profile"), exports + "export MAINSTAY_CONTEXT=demo MAINSTAY_TIMEOUT=30\n").unwrap();
    fs::remove_dir_all(home.path("bin")).unwrap();
    wait_for_backup(&home);
    (demo, home)
}

/// Waits until the backup has the next full second.
fn wait_for_backup(home: &Home) {
    let next = backup::Time(backup::clock().0 + 1000);
    let line = format!(
        "[[ $(mainstay backup show -o jsonl) =~ safe_until...([^\\\"]*) && ${{BASH_REMATCH[1]}} > {next} ]]"
    );
    let passed =
        poll_every(Duration::from_millis(300), TIMEOUT, || (home.run(&line).0 == Some(0)).then_some(()));
    assert!(passed.is_some(), "{}", home.run("mainstay backup show").1);
}

#[test]
fn the_printed_commands_work_and_deleted_keys_return_in_two_steps() {
    let (demo, home) = demo();
    let log = demo.log();
    let steps: Vec<&str> =
        log.lines().filter(|line| line.starts_with("  mainstay") && !line.ends_with(" ui")).collect();
    let expected =
        ["context demo: ", "3", "deleted  app/users", "3 keys brought back", "revision", "watcher"];
    assert_eq!(steps.len(), expected.len());
    for (step, part) in steps.into_iter().zip(expected) {
        let asks = step.contains(" del ") || step.contains(" undo ");
        if asks {
            home.says(step, 2, "In context demo, cluster ");
        }
        home.says(&[step, if asks { " --yes" } else { "" }].concat(), 0, part);
    }
    home.says("mainstay del app/orders -y && mainstay del --prefix app/ -y", 0, "");
    let hint = home.says("mainstay get --prefix app/", 0, "if keys were deleted: ");
    let undo = hint.lines().next().unwrap().split_once(": ").unwrap().1;
    home.says("mainstay put app/new 1 && mainstay put app/settings better", 0, "");
    home.says(&format!("{undo} --yes"), 0, "1 key brought back, 0 changed back, 0 deleted");
    home.says(&format!("{undo} --yes"), 0, "Nothing to undo");
    home.says("mainstay get app/orders", 1, "mainstay --context=demo history app/orders");
    home.says(
        "mainstay get app/new && mainstay get app/settings && mainstay get app/users",
        0,
        "1\nbetter\nann,ben\n",
    );
    home.says("mainstay undo --prefix other/ --yes", 2, "no deletion is known");
    home.says("mainstay --context demo get app/new --revision 9999", 1, "`mainstay --context=demo status`");
    home.says(
        r#"echo '{"key":"k","value":"v"}' | mainstay kv import --dry-run -o json"#,
        0,
        r#""action": "new""#,
    );
    home.says("mainstay __complete member lead :", 0, "m1\t");
    home.says("mainstay etcdctl member add m2 --learner --peer-urls unix://absent:1", 0, "");
    home.says(
        "mainstay --context demo doctor -o jsonl",
        0,
        r#"["mainstay","--context=demo","member","remove","#,
    );
}

#[test]
fn what_history_prints_can_be_undone_after_a_compaction() {
    let (_demo, home) = demo();
    home.says("mainstay del --prefix app/ -y && mainstay put other 1", 0, "");
    wait_for_backup(&home);
    home.says("mainstay compact -y", 0, "");
    let line = home.says("mainstay history app/users --since 1h 2> /dev/null | grep ^deleted", 0, "Z");
    let (revision, time) = line.trim().split_once("at revision ").unwrap().1.split_once(", ").unwrap();
    home.says("mainstay undo --prefix app/ --no-backup -y", 2, "compacted");
    home.says(
        &format!("mainstay undo --prefix app/ --rev {revision} -y"),
        0,
        &format!("use --before {revision}"),
    );
    home.says(&format!("mainstay undo --prefix app/ --before {revision} --dry-run"), 0, "3 to bring back");
    // After a stall of the backup's writer, the time is only an upper bound.
    if !time.starts_with("before") {
        home.says(&format!("mainstay undo --prefix app/ --before {time} --dry-run"), 0, "3 to bring back");
    }
    home.says(&format!("mainstay get app/users --revision $(({revision} - 1))"), 0, "ann,ben");
    home.says("mainstay undo --prefix app/ -y", 0, "3 keys brought back");

    let users = "for line in 'user add root:r' 'user grant-role root root' 'user add ann:secret' 'role add app' \
                 'role grant-permission app readwrite --prefix app/' 'user grant-role ann app' 'auth enable'; \
                 do mainstay etcdctl $line || exit; done";
    home.says(users, 0, "");
    home.says(
        "echo secret > password && mainstay context add demo --overwrite --user ann --password-file password",
        0,
        "",
    );
    let refusal = home.says("mainstay backup show", 2, "only to users who may read every key");
    assert!(!refusal.contains("/backup"));
    home.says("mainstay etcdctl del app/users && mainstay undo app/users -y", 0, "1 key brought back");
}

#[test]
fn the_advice_for_a_missing_key_brings_back_that_key_alone() {
    let (_demo, home) = demo();
    home.says("for key in u/1 u/10 u/11; do mainstay put $key old; done", 0, "");
    home.says("mainstay del u/1 -y && mainstay put u/10 new && mainstay del --prefix u/1 -y", 0, "");
    for (asking, code) in [("get", 1), ("history", 0)] {
        let advice = home.says(&format!("mainstay {asking} u/1"), code, "mainstay --context=demo undo u/1\n");
        assert!(!advice.contains("undo --prefix"), "{advice}");
    }
    home.says("mainstay undo u/1 -y", 0, "1 key brought back");
    home.says("mainstay get u/1 && mainstay get u/10", 1, "old\n");
    home.says("mainstay undo u/1 -y", 0, "Nothing to undo");
    home.says("mainstay undo u/ -y", 2, "--prefix u/, for all keys");
    home.says("mainstay undo u/ --revision 2 -y", 1, "--prefix u/, for all keys");
}

#[test]
fn scripts_can_rely_on_the_daily_commands() {
    let (_demo, home) = demo();
    home.says(
        "printf 'a\\0\\377\\n\\n' > f && mainstay put k - < f && mainstay get k -o raw | cmp - f",
        0,
        "",
    );
    home.says("mainstay get --prefix k -o raw", 2, "one key");
    home.says("mainstay status -o raw", 2, "no format");

    home.says(
        "echo new | mainstay lock l --wait 0 --stdin -- mainstay put k - && mainstay get k",
        0,
        "new\n",
    );
    home.says("echo new | mainstay lock l -- wc -c", 0, "0\n");
    for wait in ["0", "200ms"] {
        home.says(&format!("mainstay lock l -- mainstay lock l --wait {wait} -- true"), 1, "gave up");
    }
    home.says("mainstay get --prefix l/ --count", 0, "0\n");

    let base64 = "q83vEjRWeJCrze8SNFZ4kKvN7xI0Vni+q83vEjRW/JA=";
    for key in ["5f".repeat(32), format!("blobs/{base64}")] {
        home.says(&format!("mainstay get {key}"), 1, &format!("undo {key}"));
    }
    home.says(&format!("mainstay get k --lineage {base64} --from {base64} 2>&1 | grep -c q83v"), 1, "0");
}

#[test]
fn a_slip_of_the_pen_is_not_taken_for_a_wish() {
    let (_demo, home) = demo();
    home.says("mainstay put s/k old && mainstay put s/k $UNSET < /dev/null", 2, "the value is missing");
    home.says("mainstay get s/k", 0, "old\n");
    home.says("mainstay put s/k - < /dev/null && mainstay put s/k '' && echo new | mainstay put s/k", 0, "");

    for prefix in ["/s/", "s/*"] {
        home.says(&format!("mainstay undo --prefix '{prefix}' --revision 2 -y"), 0, "no key begins with");
    }
    let undo = "mainstay undo --prefix s/ --revision $(mainstay put other 1 -o json | grep -o '[0-9]*' | tail -1) -y";
    assert!(!home.says(undo, 0, "Nothing to undo").contains("no key begins with"));

    let restore = "mainstay restore --from . --data-dir d --initial-cluster a=http://a.test:1 --name NAME";
    home.says(restore, 2, "has no member \"NAME\": a=http://a.test:1");
}
