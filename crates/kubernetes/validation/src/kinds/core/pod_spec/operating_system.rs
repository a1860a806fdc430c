//! Fields that only Linux or only Windows has.

use kube_model::api::core_v1::{PodSpec, WindowsSecurityContextOptions};

use super::{Scope, all_containers};
use crate::prelude::*;

const CREDENTIALS_KIB_MAX: usize = 64;
const DOMAIN_BYTES_BOUND: usize = 256;
const NET_BIOS_CHARS_MAX: usize = 15;
const USER_BYTES_MAX: usize = 104;
const NOT_IN_USERS: &str = r#""/\:;|=,+*?<>@[]"#;

pub(super) fn validate(spec: PodSpec<'_>, e: &mut Errors) {
    let os = spec.os();
    match os.name().get() {
        _ if !os.is_set() => {}
        "" => e.required(os.name(), ""),
        "linux" => {
            let of_containers =
                all_containers(spec).map(|container| container.security_context().windows_options());
            for options in [spec.security_context().windows_options()].into_iter().chain(of_containers) {
                e.check(options).forbidden("windows options cannot be set for a linux pod");
            }
        }
        "windows" => windows(spec, e),
        name => e.unsupported_value(os, name, &["linux", "windows"]),
    }
}

fn windows(spec: PodSpec<'_>, e: &mut Errors) {
    let pod = spec.security_context();
    let of_pod = [
        pod.app_armor_profile().node(),
        pod.se_linux_options().node(),
        pod.seccomp_profile().node(),
        pod.fs_group().node(),
        pod.fs_group_change_policy().node(),
        pod.sysctls().node(),
        pod.run_as_user().node(),
        pod.run_as_group().node(),
        pod.supplemental_groups_policy().node(),
        pod.se_linux_change_policy().node(),
        spec.host_users().node(),
        spec.host_pid().node(),
        spec.host_ipc().node(),
        spec.share_process_namespace().node(),
    ];
    if !pod.supplemental_groups().is_nil() {
        e.forbidden(pod.supplemental_groups(), "cannot be set for a windows pod");
    }
    let of_containers = all_containers(spec).map(|container| container.security_context()).flat_map(|own| {
        [
            own.app_armor_profile().node(),
            own.se_linux_options().node(),
            own.seccomp_profile().node(),
            own.capabilities().node(),
            own.read_only_root_filesystem().node(),
            own.privileged().node(),
            own.allow_privilege_escalation().node(),
            own.proc_mount().node(),
            own.run_as_user().node(),
            own.run_as_group().node(),
        ]
    });
    for field in of_pod.into_iter().chain(of_containers) {
        e.check(field).forbidden("cannot be set for a windows pod");
    }
}

/// Either all containers of a pod are Windows host processes, or none are.
pub(super) fn host_processes(scope: &Scope<'_>, e: &mut Errors) {
    let spec = scope.spec;
    let of_pod = spec.security_context().windows_options().host_process().opt();
    let mut any = false;
    let mut all = true;
    for own in
        all_containers(spec).map(|container| container.security_context().windows_options().host_process())
    {
        if let Some(of_pod) = of_pod.filter(|of_pod| own.opt() == Some(!of_pod)) {
            e.invalid(
                own,
                format!("pod hostProcess value must be identical if both are specified, was {of_pod}"),
            );
        }
        let is_host_process = own.opt().or(of_pod).unwrap_or_default();
        any |= is_host_process;
        all &= is_host_process;
    }
    if !any {
        return;
    }
    if !all {
        let why =
            "If pod contains any hostProcess containers then all containers must be HostProcess containers";
        e.invalid_value(spec, "", why);
    }
    let why = "hostNetwork must be true if pod contains any hostProcess containers";
    e.check(spec.host_network()).that(spec.host_network().get(), why);
    if !scope.allow_privileged {
        e.forbidden(spec, "hostProcess containers are disallowed by cluster policy");
    }
}

pub(super) fn windows_options(options: WindowsSecurityContextOptions<'_>, e: &mut Errors) {
    e.check(options.gmsa_credential_spec_name()).format(Format::DnsSubdomain);
    if let Some(credentials) = options.gmsa_credential_spec().given() {
        e.check(credentials).that(!credentials.is_empty(), "gmsaCredentialSpec cannot be an empty string");
        if credentials.get().len() > CREDENTIALS_KIB_MAX * 1024 {
            e.invalid(
                credentials,
                format!("gmsaCredentialSpec size must be under {CREDENTIALS_KIB_MAX} KiB"),
            );
        }
    }
    e.check(options.run_as_user_name()).format(Format::Own(account));
}

/// The problems with a Windows account name: `USER` or `DOMAIN\USER`.
fn account(account: &str) -> Vec<String> {
    let whole = |problem: &str| vec![format!("runAsUserName cannot {problem}")];
    let (domain, user) =
        account.split_once('\\').map_or((None, account), |(domain, user)| (Some(domain), user));
    if account.is_empty() {
        return whole("be an empty string");
    } else if account.contains(|c: char| c.is_ascii_control()) {
        return whole("contain control characters");
    } else if user.contains('\\') {
        return whole("contain more than one backslash");
    }
    let problems = [
        (
            domain.is_some_and(|domain| domain.len() >= DOMAIN_BYTES_BOUND),
            format!("Domain length must be under {DOMAIN_BYTES_BOUND} characters"),
        ),
        (
            domain.is_some_and(|domain| !is_domain(domain)),
            "Domain doesn't match the NetBios nor the DNS format".to_owned(),
        ),
        (user.is_empty(), "User cannot be empty".to_owned()),
        (
            user.len() > USER_BYTES_MAX,
            format!("User length must not be longer than {USER_BYTES_MAX} characters"),
        ),
        (
            !user.is_empty() && user.chars().all(|c| matches!(c, '.' | ' ')),
            "User cannot contain only periods or spaces".to_owned(),
        ),
        (
            user.contains(|c| NOT_IN_USERS.contains(c)),
            format!("User cannot contain the following characters: {NOT_IN_USERS}"),
        ),
    ];
    problems
        .into_iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, problem)| format!("runAsUserName's {problem}"))
        .collect()
}

fn is_domain(domain: &str) -> bool {
    let is_net_bios = (1..=NET_BIOS_CHARS_MAX).contains(&domain.chars().count())
        && !domain.starts_with('.')
        && !domain.contains(|c| r#"\/:*?"<>|"#.contains(c));
    is_net_bios || domain.split('.').all(|label| Format::DnsLabel.fits(&label.to_ascii_lowercase()))
}
