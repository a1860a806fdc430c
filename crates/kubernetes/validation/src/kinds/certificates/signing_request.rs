//! Certificate signing requests, with their approval and their status.

use std::collections::BTreeMap;

use golang::quote;
use kube_model::api::certificates_v1::{
    CertificateSigningRequest as Request, CertificateSigningRequestCondition as Condition,
    CertificateSigningRequestMut as RequestMut,
};

use crate::{
    kinds::core::signer_name,
    prelude::*,
    x509::{self, Certificate, SigningRequest},
};

const LIFETIME_SECONDS_MIN: i64 = 600;
const USAGES: &[&str] = &[
    "any",
    "cert sign",
    "client auth",
    "code signing",
    "content commitment",
    "crl sign",
    "data encipherment",
    "decipher only",
    "digital signature",
    "email protection",
    "encipher only",
    "ipsec end system",
    "ipsec tunnel",
    "ipsec user",
    "key agreement",
    "key encipherment",
    "microsoft sgc",
    "netscape sgc",
    "ocsp signing",
    "s/mime",
    "server auth",
    "signing",
    "timestamping",
];

/// The conditions that only the subresource `approval` can write.
const DECISIONS: [&str; 2] = ["Approved", "Denied"];
/// The conditions that must be true, and cannot be removed.
const FINAL: [&str; 3] = ["Approved", "Denied", "Failed"];

pub(super) struct SigningRequests;

impl Strategy for SigningRequests {
    type Object<'a> = Request<'a>;
    type Mut<'a> = RequestMut<'a>;
    const RULES: Rules = Rules::named(Format::PathSegment).standard_finalizers().resets(&["spec", "status"]);

    /// Signers rely on the name of the requester, so a client cannot set it.
    fn prepare_create(mut request: RequestMut<'_>, cx: &Context<'_>) {
        let mut spec = request.spec();
        spec.username().set(&cx.user.name);
        spec.uid().set(&cx.user.uid);
        spec.groups().set(cx.user.groups.iter().map(String::as_str));
        spec.extra().clear();
        for (key, values) in &cx.user.extra {
            spec.extra().entry(key).set(values.iter().map(String::as_str));
        }
    }

    fn validate_create(request: Request<'_>, _: &Context<'_>, e: &mut Errors) {
        let spec = request.spec();
        if let Err(why) = verify(&spec.request().get()) {
            e.invalid(spec.request(), why);
        }
        e.check(spec.usages()).required();
        for usage in spec.usages() {
            e.check(usage).one_of(USAGES);
        }
        e.unique(spec.usages().iter());
        if spec.signer_name() == "kubernetes.io/legacy-unknown" {
            e.invalid(spec.signer_name(), "the legacy signerName is not allowed via this API version");
        } else {
            signer_name::validate(spec.signer_name(), e);
        }
        let is_long_enough = spec.expiration_seconds().get() >= LIFETIME_SECONDS_MIN;
        e.check(spec.expiration_seconds())
            .that(is_long_enough, "may not specify a duration less than 600 seconds (10 minutes)");
    }

    /// An update changes only the metadata.
    fn validate_update(_: Request<'_>, _: Request<'_>, _: &Context<'_>, _: &mut Errors) {}
}

fn verify(text: &[u8]) -> Result<(), String> {
    let block = x509::blocks(text).into_iter().next().filter(|block| block.tag() == "CERTIFICATE REQUEST");
    let block = block.ok_or("PEM block type must be CERTIFICATE REQUEST")?;
    Ok(SigningRequest::parse(block.contents())?.verify()?)
}

pub(super) struct Approval;

impl Subresource for Approval {
    type Object<'a> = Request<'a>;
    type Mut<'a> = RequestMut<'a>;
    const RESETS: &'static [&'static str] = &["spec", "status.certificate"];

    fn prepare(request: RequestMut<'_>, old: Request<'_>, cx: &Context<'_>) {
        fill_in_times(request, old, cx.now);
    }

    fn validate(request: Request<'_>, old: Request<'_>, _: &Context<'_>, e: &mut Errors) {
        conditions(request, old, e);
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Request<'a>;
    type Mut<'a> = RequestMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];
    const UNOWNED: &'static [&'static str] = &["spec", "status.conditions"];

    /// A signer cannot change the approval decision, so the `Approved` and `Denied` conditions that it sends are
    /// ignored.
    fn prepare(mut request: RequestMut<'_>, old: Request<'_>, cx: &Context<'_>) {
        for kind in DECISIONS {
            if of_type(request.read(), kind).count() == of_type(old, kind).count() {
                let mut status = request.status();
                let sent =
                    status.conditions().into_iter().filter(|condition| condition.read().r#type() == kind);
                sent.zip(of_type(old, kind)).for_each(|(mut sent, stored)| sent.copy_from(stored));
            }
        }
        fill_in_times(request, old, cx.now);
    }

    fn validate(request: Request<'_>, old: Request<'_>, _: &Context<'_>, e: &mut Errors) {
        conditions(request, old, e);
        for kind in DECISIONS {
            if of_type(request, kind).count() > of_type(old, kind).count() {
                e.forbidden(
                    request.status().conditions(),
                    format!("updates may not add a condition of type {}", quote(kind)),
                );
            }
        }
        let certificate = request.status().certificate();
        let before = old.status().certificate();
        if certificate.same(before) {
            return;
        }
        if let Some(why) = certificate.opt().and_then(|text| check_chain(&text).err()) {
            e.invalid_value(certificate, "<certificate data>", why);
        }
        if before.is_set() {
            e.forbidden(certificate, "updates may not modify existing certificate content");
        }
    }
}

fn of_type<'a>(request: Request<'a>, kind: &'static str) -> impl Iterator<Item = Condition<'a>> {
    request.status().conditions().iter().filter(move |condition| condition.r#type() == kind)
}

/// Missing timestamps default to now. If a condition's status is unchanged, it keeps its last transition time instead.
fn fill_in_times(mut request: RequestMut<'_>, old: Request<'_>, now: Moment) {
    let before = old.status().conditions().iter();
    let transitions: BTreeMap<(&str, &str), Moment> = before
        .filter_map(|one| Some(((one.r#type().get(), one.status().get()), one.last_transition_time().opt()?)))
        .collect();
    for mut condition in request.status().conditions() {
        let since =
            transitions.get(&(condition.read().r#type().get(), condition.read().status().get())).copied();
        condition.last_update_time().set_default(now);
        condition.last_transition_time().set_default(since.unwrap_or(now));
    }
}

fn conditions(request: Request<'_>, old: Request<'_>, e: &mut Errors) {
    let list = request.status().conditions();
    for condition in list {
        let states: &[&str] =
            if condition.r#type().is_any(&FINAL) { &["True"] } else { &["False", "True", "Unknown"] };
        e.check(condition.r#type()).required();
        e.check(condition.status()).required().one_of(states);
    }
    e.unique(list.iter().map(Condition::r#type));
    for kind in FINAL {
        if of_type(request, kind).count() < of_type(old, kind).count() {
            e.forbidden(list, format!("updates may not remove a condition of type {}", quote(kind)));
        }
    }
    if DECISIONS.iter().all(|kind| of_type(request, kind).next().is_some()) {
        let [first, second] = DECISIONS.map(|kind| format!("conditions[{{\"type\": {kind:?}}}]"));
        let why = format!("must specify at most one of: `{first}`, `{second}`");
        e.invalid_value(list, format!("{{{first}, {second}}}"), why);
    }
}

fn check_chain(text: &[u8]) -> Result<(), String> {
    let blocks = x509::blocks(text);
    for block in &blocks {
        if block.tag() != "CERTIFICATE" {
            return Err(format!("only CERTIFICATE PEM blocks are allowed, found {}", quote(block.tag())));
        }
        if block.headers().iter().next().is_some() {
            return Err("no PEM block headers are permitted".to_owned());
        }
        Certificate::parse(block.contents())?;
    }
    if blocks.is_empty() { Err("must contain at least one CERTIFICATE PEM block".to_owned()) } else { Ok(()) }
}
