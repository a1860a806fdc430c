//! Kubelets' requests for pod certificates.

mod issued;

use kube_model::api::certificates_v1::{
    PodCertificateRequest as Request, PodCertificateRequestMut as RequestMut, PodCertificateRequestSpec,
    PodCertificateRequestStatus,
};

use crate::{
    kinds::core::signer_name,
    prelude::*,
    x509::{Algorithm, Curve, SigningRequest},
};

const HOUR: i64 = 60 * 60;
const LIFETIME_SECONDS_MIN: i64 = HOUR;
const LIFETIME_SECONDS_MAX: i64 = 91 * 24 * HOUR;
/// The longest lifetime for signers of the Kubernetes project.
const BUILT_IN_LIFETIME_SECONDS_MAX: i64 = 24 * HOUR;
const UID_BYTES_MAX: usize = 128;
const STUB_BYTES_MAX: usize = 10 << 10;
const ANNOTATIONS_BYTES_MAX: usize = 256 << 10;

/// The only allowed conditions. Each is terminal.
const OUTCOMES: &[&str] = &["Issued", "Denied", "Failed"];

pub(super) struct PodRequests;

impl Strategy for PodRequests {
    type Object<'a> = Request<'a>;
    type Mut<'a> = RequestMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain)
        .standard_finalizers()
        .loose_prefix()
        .resets(&["status"])
        .conditional();

    fn validate_create(request: Request<'_>, _: &Context<'_>, e: &mut Errors) {
        let spec = request.spec();
        signer_name::validate(spec.signer_name(), e);
        annotations(spec.unverified_user_annotations(), e);
        let objects = [
            (spec.pod_name(), spec.pod_uid()),
            (spec.service_account_name(), spec.service_account_uid()),
            (spec.node_name(), spec.node_uid()),
        ];
        for (name, uid) in objects {
            e.check(name).format(Format::DnsSubdomain);
            e.check(uid).that(uid.is_set(), "must not be empty").max_bytes(UID_BYTES_MAX);
        }
        lifetime(spec, e);
        match spec.stub_pkcs10_request().given() {
            Some(given) => stub(given, e),
            None => e.invalid_unshown(
                spec,
                "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set",
            ),
        }
    }

    fn validate_update(request: Request<'_>, old: Request<'_>, _: &Context<'_>, e: &mut Errors) {
        e.check(request.spec()).immutable(old.spec());
    }
}

fn annotations(annotations: Map<'_, Text<'_>>, e: &mut Errors) {
    for key in annotations.keys().map(str::to_lowercase) {
        if key.is_empty() {
            e.required(annotations, "");
            continue;
        }
        e.format(annotations, &key, Format::QualifiedName);
        if !key.contains('/') && Format::QualifiedName.fits(&key) {
            e.invalid_value(annotations, key, "must be a domain-prefixed key (such as \"acme.io/foo\")");
        }
    }
    if annotations.iter().map(|(key, value)| key.len() + value.get().len()).sum::<usize>()
        > ANNOTATIONS_BYTES_MAX
    {
        e.too_long(annotations, ANNOTATIONS_BYTES_MAX);
    }
}

fn lifetime(spec: PodCertificateRequestSpec<'_>, e: &mut Errors) {
    let domain = spec.signer_name().get().split('/').next().unwrap_or_default();
    let is_built_in = domain == "kubernetes.io" || domain.ends_with(".kubernetes.io");
    let max = if is_built_in { BUILT_IN_LIFETIME_SECONDS_MAX } else { LIFETIME_SECONDS_MAX };
    let fits = (LIFETIME_SECONDS_MIN..=max).contains(&spec.max_expiration_seconds().get());
    e.check(spec.max_expiration_seconds())
        .that(fits, format!("must be in the range [{LIFETIME_SECONDS_MIN}, {max}]"));
}

fn stub(stub: Bytes<'_>, e: &mut Errors) {
    if stub.len() > STUB_BYTES_MAX {
        return e.too_long(stub, STUB_BYTES_MAX);
    }
    let Ok(request) = SigningRequest::parse(&stub.get()) else {
        return e.invalid_unshown(stub, "must be a valid PKCS#10 CSR");
    };
    match request.public_key.algorithm {
        Algorithm::Ecdsa(Curve::P224) => {
            e.invalid_value(stub, "curve P-224", "elliptic public keys must use curve P256, P384, or P521");
        }
        Algorithm::Rsa { bits } if bits != 3072 && bits != 4096 => {
            e.invalid_value(
                stub,
                format!("{bits}-bit modulus"),
                "RSA keys must have modulus size 3072 or 4096",
            );
        }
        _ if request.verify().is_err() => e.invalid_unshown(stub, "invalid signature"),
        _ => {}
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Request<'a>;
    type Mut<'a> = RequestMut<'a>;
    const RESETS: &'static [&'static str] = &["metadata", "spec"];

    /// The status is written once, with the outcome.
    fn validate(request: Request<'_>, old: Request<'_>, cx: &Context<'_>, e: &mut Errors) {
        let status = request.status();
        if status.same(old.status()) {
            return;
        }
        let errors_before = e.len();
        conditions(status, e);
        if e.len() > errors_before {
            return;
        }
        let has_certificate =
            status.members().any(|field| field.field_name() != status.conditions().field_name());
        let why = match status.conditions().first().r#type().get() {
            _ if old.status().conditions().is_set() => {
                "immutable after PodCertificateRequest is issued, denied, or failed"
            }
            "" => "status is immutable unless transitioning to \"Issued\", \"Denied\", or \"Failed\"",
            "Issued" => return issued::validate(request, cx.now, e),
            _ if has_certificate => {
                "non-condition status fields must be empty when denying or failing the PodCertificateRequest"
            }
            _ => return,
        };
        e.invalid_unshown(status, why);
    }
}

fn conditions(status: PodCertificateRequestStatus<'_>, e: &mut Errors) {
    let mut outcomes = 0;
    for (index, condition) in status.conditions().iter().enumerate() {
        let path = status.conditions().field_path().child(&format!("[{index}]"));
        let condition = condition.at(&path);
        if e.check(condition.r#type()).one_of(OUTCOMES).ok() {
            outcomes += 1;
            let why = "There may be at most one condition with type \"Issued\", \"Denied\", or \"Failed\"";
            e.check(condition.r#type()).that(outcomes == 1, why);
            e.check(condition.status()).one_of(&["True"]);
        }
    }
    e.conditions(status.conditions());
}
