//! Command lines that are accepted and refused.

use super::*;

fn parse(program: Program, words: &str) -> Result<Settings, String> {
    let words: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
    match Settings::parse(program, &words)? {
        Command::Serve(settings) => Ok(*settings),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_flags_of_envtest_are_understood() {
    let settings = parse(
        Program::Kubernetes,
        "--allow-privileged=true --authorization-mode=RBAC --bind-address=127.0.0.1 --cert-dir=/c --client-ca-file=/c/ca.crt \
         --disable-admission-plugins=ServiceAccount --etcd-servers=http://127.0.0.1:2379 --secure-port=7000 \
         --service-account-issuer=https://127.0.0.1:7000/ --service-account-key-file=/c/sa.crt \
         --service-account-signing-key-file=/c/sa.key --service-cluster-ip-range=10.0.0.0/24",
    )
    .unwrap();
    assert_eq!((settings.port, &settings.authorization[..]), (7000, &[Authorization::Rbac][..]));
    assert!(settings.anonymous);
    assert_eq!(settings.etcd_servers, ["http://127.0.0.1:2379"]);
    assert!(settings.allow_privileged && settings.ignored.is_empty());
    assert_eq!(
        (&settings.accounts.issuers, settings.accounts.issuers.len()),
        (&settings.accounts.audiences, 1)
    );
    assert_eq!(
        (settings.accounts.signing_key, settings.accounts.public_keys),
        (Some("/c/sa.key".into()), vec!["/c/sa.crt".into()])
    );
    let help = help(Program::Kubernetes);
    // This is how controller-runtime checks whether the flag exists.
    assert!(!help.lines().any(|line| line.trim_start().starts_with("--insecure-port")));
}

#[test]
fn flags_are_spelled_as_for_kube_apiserver() {
    let words = "--data_dir a_b --allow_privileged -v 2 -v=3 --etcd-prefix=/a --etcd_prefix=/b_c \
                 --service-account-issuer=x --service-account-issuer y";
    let settings = parse(Program::Kubernetes, words).unwrap();
    assert_eq!(settings.data_dir, Some("a_b".into()));
    assert_eq!(settings.etcd_prefix, "/b_c");
    assert_eq!(settings.accounts.issuers, ["x", "y"]);
    assert!(settings.allow_privileged);
}

#[test]
fn only_kube_apiserver_advertises_an_address_by_default() {
    let address = |program, flags: &str| {
        let mut settings = parse(program, &format!("--data-dir d {flags}")).unwrap();
        settings.select_address(|to| Ok(if to.is_ipv4() { "10.1.1.1" } else { "fd00::1" }.parse().unwrap()));
        settings.advertise_address.map(|own| own.to_string()).unwrap_or_default()
    };
    for (flags, wanted) in [
        ("", "10.1.1.1"),
        ("--advertise-address 0.0.0.0", "10.1.1.1"),
        ("--bind-address :: --service-cluster-ip-range fd01::/108", "fd00::1"),
        ("--bind-address 10.2.2.2", "10.2.2.2"),
        ("--bind-address 10.2.2.2 --advertise-address 10.3.3.3", "10.3.3.3"),
        ("--bind-address 127.0.0.1", ""),
    ] {
        assert_eq!(address(Program::Kubernetes, flags), wanted, "{flags}");
    }
    assert_eq!(address(Program::Mainstay, "--bind-address 10.2.2.2"), "");
}

/// `TestDefaults` in `tests/interop/judge/takeover` compares the file with what kube-apiserver reports.
#[test]
fn each_default_of_kube_apiserver_changes_nothing() {
    // Some flags are read only together with others.
    let base = "--etcd-servers e:1 --audit-policy-file p --audit-log-path l --audit-webhook-config-file w \
        --authentication-token-webhook-config-file w --authorization-mode Webhook --authorization-webhook-config-file w \
        --oidc-issuer-url https://i --oidc-client-id c";
    let usual = parse(Program::Kubernetes, base).unwrap();
    let differs = |line: &&str| {
        let name = line.trim_start_matches('-').split('=').next().unwrap();
        treatment(name) == Some("works")
            && parse(Program::Kubernetes, &format!("{base} {line}")) != Ok(usual.clone())
    };
    let different: Vec<&str> =
        include_str!("../../data/kube-apiserver-defaults.txt").lines().filter(differs).collect();
    // These mean the same as ours, which are resolved later.
    assert_eq!(
        different,
        ["--audit-log-maxsize=0", "--cert-dir=/var/run/kubernetes", "--oidc-signing-algs=RS256"]
    );
}

#[test]
fn the_older_flag_turns_plugins_off_only_if_it_names_none() {
    let is_off = |flag: &str, plugin: &str| {
        parse(Program::Mainstay, &format!("--data-dir d {flag}"))
            .unwrap()
            .plugins_off
            .contains(&plugin.to_owned())
    };
    assert!(
        is_off("--admission-control=", "ServiceAccount")
            && is_off("--admission-control=AlwaysAdmit", "PodSecurity")
    );
    assert!(!is_off("--admission-control=PodSecurity", "ServiceAccount"));
    assert!(
        !is_off("--enable-admission-plugins=PodNodeSelector", "ServiceAccount")
            && is_off("", "PodNodeSelector")
    );
}

#[test]
fn unsupported_and_invalid_flags_are_refused() {
    for (words, part) in [
        ("--data-dir d --oidc-issuer-url https://x", "need --oidc-issuer-url and --oidc-client-id"),
        ("--data-dir d --authorization-policy-file=f", "ignoring it would be unsafe"),
        ("--data-dir d --audit-webhook-config-file=f --audit-webhook-mode=blocking-strict", "must be batch"),
        ("--data-dir d --authorization-mode ABAC", "use RBAC"),
        ("--data-dir d --authorization-config f --authorization-mode RBAC", "mutually exclusive"),
        ("--data-dir d --authorization-mode Webhook", "needs --authorization-webhook-config-file"),
        ("--data-dir d --authorization-webhook-config-file f", "needs Webhook"),
        ("--data-dir d --authentication-config f --oidc-client-id c", "mutually exclusive"),
        ("--data-dir d --enable-admission-plugins=ImagePolicyWebhook", "ImagePolicyWebhook is not supported"),
        ("--data-dir d --admission-control=AlwaysDeny", "AlwaysDeny is not supported"),
        ("--data-dir d --tls-min-version 1.3", "VersionTLS12 or VersionTLS13"),
        ("--data-dir d --tls-sni-cert-key a.crt:example.com", "CERT,KEY"),
        ("--data-dir d --etcd-servers-overrides=/events#e:1,/secrets#e:2", "cannot have its own store"),
        ("--data-dir d --runtime-config=batch/v1=off", "true or false"),
        ("--etcd-servers e:1 --quota-backend-bytes 1000", "needs --data-dir"),
        ("--etcd-servers e:1 --backup-to /b", "need --data-dir"),
        ("--data-dir d --quota-backend-bytes 2X", "is not a size"),
        ("--data-dir d --no-such-flag", "unknown flag: --no-such-flag"),
        ("--data-dir d --etcd-servers e:1", "mutually exclusive"),
        ("", "no store: specify"),
        ("--data-dir", "flag needs an argument"),
        ("--data-dir d --secure-port 70000", "a port between"),
        ("--data-dir d --tls-cert-file x", "must be used together"),
        ("--data-dir d --event-ttl soon", "--event-ttl"),
        ("--data-dir d --service-account-max-token-expiration 59m", "between 1h and"),
        ("--data-dir d --service-cluster-ip-range 10.0.0.0/31", "at least four addresses"),
        ("--data-dir d --service-node-port-range 5-4", "ports such as"),
        ("--data-dir d --watch-cache-sizes pods", "like events#0"),
        ("--data-dir d --goaway-chance 0.1", "between 0 and 0.02"),
        ("--data-dir d --goaway-chance NaN", "between 0 and 0.02"),
        ("--data-dir d --cors-allowed-origins example.com", "a whole host"),
        ("--data-dir d --cors-allowed-origins ^($", "--cors-allowed-origins: "),
        ("--data-dir d --strict-transport-security-directives max-age=long", "max-age=SECONDS"),
        ("--data-dir d --endpoint-reconciler-type other", "lease or none"),
        ("--data-dir d --anonymous-auth=maybe", "--anonymous-auth"),
        ("--data-dir d --rehearse", "needs --check"),
        ("word", "unexpected argument"),
    ] {
        let error = parse(Program::Mainstay, words).unwrap_err();
        assert!(error.contains(part), "{words}: {error}");
    }
    let all = parse(Program::Kubernetes, "--etcd-servers e:1").unwrap();
    assert_eq!((all.authorization, all.anonymous), (vec![Authorization::AlwaysAllow], false));
}

#[test]
fn the_manual_explains_each_flag_that_does_not_work() {
    let mut page = "# Flags of kube-apiserver that do not work here\n\n\
        `mainstay apiserver --help` lists those that do. This page has all others.\n\n\
        <!-- written by UPDATE_DOCS=1 cargo test -p apiserver the_manual -->\n"
        .to_owned();
    for (treatment, heading) in [
        ("refused", "Refused"),
        ("missing", "Not implemented, and accepted with a warning"),
        ("ignored", "Without a meaning here, and accepted with a warning"),
    ] {
        let mut reasons: Vec<(&str, String)> = Vec::new();
        for row in rows(FLAGS).filter(|row| row.get(2) == treatment) {
            assert!(!row.get(3).is_empty(), "--{} needs a reason", row.get(0));
            match reasons.iter_mut().find(|(reason, _)| *reason == row.get(3)) {
                Some((_, flags)) => *flags += &format!(", `--{}`", row.get(0)),
                None => reasons.push((row.get(3), format!("`--{}`", row.get(0)))),
            }
        }
        page += &format!("\n## {heading}\n\n| flags | here |\n|---|---|\n");
        page.extend(reasons.iter().map(|(reason, flags)| format!("| {flags} | {reason} |\n")));
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/apiserver-flags.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, &page).unwrap();
    }
    assert_eq!(std::fs::read_to_string(path).unwrap(), page);
}

#[test]
fn values_that_restrict_nothing_are_accepted() {
    let words = "--data-dir d --admission-control=AlwaysAdmit,PodSecurity --etcd-servers-overrides=events.k8s.io/events#e:1 \
                 --authorization-mode=Node,RBAC --runtime-config=api/all=true,batch/v2alpha1";
    let settings = parse(Program::Mainstay, words).unwrap();
    assert_eq!(
        settings.ignored,
        ["etcd-servers-overrides=events.k8s.io/events", "runtime-config=batch/v2alpha1"]
    );
    assert!(settings.allow_privileged && !parse(Program::Kubernetes, words).unwrap().allow_privileged);
}
