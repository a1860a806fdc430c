//! The probes and lifecycle hooks of a container.

use kube_model::api::core_v1::{
    Container, ExecAction, HTTPGetAction, LifecycleHandler, PodSpec, Probe, TCPSocketAction,
};

use crate::{kinds::core::union::Union, prelude::*};

pub(super) fn validate(container: Container<'_>, spec: PodSpec<'_>, e: &mut Errors) {
    let lifecycle = container.lifecycle();
    for handler in
        [lifecycle.post_start(), lifecycle.pre_stop()].into_iter().filter(|handler| handler.is_set())
    {
        hook(handler, spec.termination_grace_period_seconds().get(), e);
    }
    if let Some(liveness) = container.liveness_probe().given() {
        deciding_probe(liveness, e);
    }
    if let Some(readiness) = container.readiness_probe().given() {
        probe(readiness, e);
        e.check(readiness.termination_grace_period_seconds())
            .that(false, "must not be set for readinessProbes");
    }
    if let Some(startup) = container.startup_probe().given() {
        deciding_probe(startup, e);
    }
}

/// A probe whose failure restarts the container.
fn deciding_probe(deciding: Probe<'_>, e: &mut Errors) {
    probe(deciding, e);
    e.check(deciding.success_threshold()).that(deciding.success_threshold().get() == 1, "must be 1");
}

fn probe(probe: Probe<'_>, e: &mut Errors) {
    let handler = common_handlers(probe.exec(), probe.http_get(), probe.tcp_socket(), e).member(
        probe.grpc(),
        |grpc, e| {
            e.check(grpc.port()).port();
        },
    );
    if !handler.is_taken() {
        e.required(probe, "must specify a handler type");
    }
    for number in [
        probe.initial_delay_seconds(),
        probe.timeout_seconds(),
        probe.period_seconds(),
        probe.success_threshold(),
        probe.failure_threshold(),
    ] {
        e.check(number).not_negative();
    }
    let grace = probe.termination_grace_period_seconds();
    e.check(grace).that(grace.get() > 0, "must be greater than 0");
}

fn hook(hook: LifecycleHandler<'_>, grace_secs: i64, e: &mut Errors) {
    let handler = common_handlers(hook.exec(), hook.http_get(), hook.tcp_socket(), e).member(
        hook.sleep(),
        |sleep, e| {
            if !(0..=grace_secs).contains(&sleep.seconds().get()) {
                let why = format!(
                    "must be non-negative and less than terminationGracePeriodSeconds ({grace_secs})"
                );
                e.invalid_value(sleep, sleep.seconds(), why);
            }
        },
    );
    if !handler.is_taken() {
        e.required(hook, "must specify a handler type");
    }
}

fn common_handlers<'e>(
    exec: ExecAction<'_>,
    http: HTTPGetAction<'_>,
    tcp: TCPSocketAction<'_>,
    e: &'e mut Errors,
) -> Union<'e> {
    Union::new("may not specify more than 1 handler type", e)
        .member(exec, |exec, e| {
            e.check(exec.command()).required();
        })
        .member(http, http_get)
        .member(tcp, |tcp, e| {
            e.check(tcp.port()).port_or_name();
        })
}

fn http_get(get: HTTPGetAction<'_>, e: &mut Errors) {
    e.check(get.port()).port_or_name();
    e.check(get.scheme()).one_of(&["HTTP", "HTTPS"]);
    for header in get.http_headers() {
        e.check(header.name().at(&get.http_headers().field_path())).format(Format::HttpHeaderName);
    }
}
