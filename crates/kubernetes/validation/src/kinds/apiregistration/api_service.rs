//! API services, which specify the server for each version of a group.

use kube_json::Value;
use kube_model::api::apiregistration_v1::{APIService, APIServiceMut};

use crate::{kinds::admissionregistration::client, prelude::*};

pub(super) struct ApiServices;

impl Strategy for ApiServices {
    type Object<'a> = APIService<'a>;
    type Mut<'a> = APIServiceMut<'a>;
    const RULES: Rules = Rules::named(Format::PathSegment).resets(&["status"]).conditional();

    fn defaults(mut api: APIServiceMut<'_>) {
        if api.spec().service().is_set() {
            api.spec().service().port().set_default(443);
        }
    }

    fn prepare_create(mut new: APIServiceMut<'_>, cx: &Context<'_>) {
        if !new.spec().service().is_set() {
            set_availability(new, &Availability::local(), cx.now);
        }
    }

    fn validate_create(new: APIService<'_>, _: &Context<'_>, e: &mut Errors) {
        let spec = new.spec();
        let name = format!("{}.{}", spec.version(), spec.group());
        for given in [new.metadata().generate_name(), new.metadata().name()] {
            let fits = given.get() == name || !Format::PathSegment.fits(given.get());
            e.check(given).optional().that(
                fits,
                format!("must be `spec.version+\".\"+spec.group`: {}", kube_model::status::quoted(&name)),
            );
        }
        if spec.version() != "v1" {
            e.check(spec.group())
                .required_because("only v1 may have an empty group and it better be legacy kube");
        }
        e.check(spec.group()).optional().format(Format::DnsSubdomain);
        e.check(spec.version()).format(Format::Dns1035Label);
        for (priority, max) in [(spec.group_priority_minimum(), 20_000), (spec.version_priority(), 1000)] {
            e.check(priority)
                .that((1..=max).contains(&priority.get()), format!("must be positive and less than {max}"));
        }
        let bundle = spec.ca_bundle();
        let skips = spec.insecure_skip_tls_verify();
        if let Some(service) = spec.service().given() {
            e.check(service.namespace()).required();
            e.check(service.name()).required();
            client::port(service.port(), e);
            e.check(skips).optional().that(!bundle.is_set(), "may not be true if caBundle is present");
        } else {
            if bundle.is_set() {
                e.invalid_value(
                    bundle,
                    format!("{} bytes", bundle.len()),
                    "local APIServices may not have a caBundle",
                );
            }
            e.check(skips).optional().that(false, "local APIServices may not have insecureSkipTLSVerify");
        }
    }

    fn validate_update(new: APIService<'_>, _: APIService<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(new, cx, e);
    }
}

/// The condition `Available` of an API service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Availability {
    /// Its status.
    pub is_available: bool,
    /// One word, for programs.
    pub reason: &'static str,
    /// A human-readable explanation.
    pub message: String,
}

impl Availability {
    /// The condition of an API service that this server serves itself.
    pub fn local() -> Availability {
        Availability {
            is_available: true,
            reason: "Local",
            message: "Local APIServices are always available".to_owned(),
        }
    }

    /// The API service with this condition set. `None` if it is already set.
    pub fn applied_to(&self, stored: &Value, now: Moment) -> Option<Value> {
        let mut new = stored.clone();
        set_availability(APIServiceMut::of(&mut new), self, now);
        (new != *stored).then_some(new)
    }
}

fn set_availability(mut api: APIServiceMut<'_>, availability: &Availability, now: Moment) {
    const AVAILABLE: &str = "Available";
    let Availability { is_available, reason, message } = availability;
    let status = if *is_available { "True" } else { "False" };
    if api.read().status().conditions().iter().all(|condition| condition.r#type() != AVAILABLE) {
        api.status().conditions().push().r#type().set(AVAILABLE);
    }
    for mut condition in api.status().conditions().into_iter().filter(|own| own.read().r#type() == AVAILABLE)
    {
        if condition.read().status() != status {
            condition.status().set(status);
            condition.last_transition_time().set(now);
        }
        condition.reason().set(reason);
        condition.message().set(message);
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = APIService<'a>;
    type Mut<'a> = APIServiceMut<'a>;
    const RESETS: &'static [&'static str] = &[
        "spec",
        "metadata.labels",
        "metadata.annotations",
        "metadata.finalizers",
        "metadata.ownerReferences",
    ];
    const UNOWNED: &'static [&'static str] = &["spec", "metadata"];

    fn validate(new: APIService<'_>, _: APIService<'_>, _: &Context<'_>, e: &mut Errors) {
        for condition in new.status().conditions() {
            e.check(condition.status()).one_of(&["True", "False", "Unknown"]);
        }
    }
}
