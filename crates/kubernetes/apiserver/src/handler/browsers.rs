//! The headers that tell browsers which pages may call this server (CORS), and that it needs TLS (HSTS).

use http::{HeaderMap, HeaderValue, header};
use kube_cel::Pattern;

use crate::settings::Settings;

const CORS: [(&str, &str); 4] = [
    ("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE, PATCH"),
    (
        "access-control-allow-headers",
        "Content-Type, Content-Length, Accept-Encoding, X-CSRF-Token, Authorization, X-Requested-With, If-Modified-Since",
    ),
    ("access-control-expose-headers", "Date"),
    ("access-control-allow-credentials", "true"),
];

pub(super) struct Browsers {
    origins: Vec<Pattern>,
    strict_transport: Option<HeaderValue>,
}

impl Browsers {
    pub(super) fn new(settings: &Settings) -> Browsers {
        // The patterns were validated when the settings were parsed.
        let origins = settings.serving.origins.iter().filter_map(|text| kube_cel::compiled(text).ok());
        Browsers { origins: origins.collect(), strict_transport: settings.serving.strict_transport.clone() }
    }

    /// The origin of a request, if it is allowed.
    pub(super) fn allowed(&self, request: &HeaderMap) -> Option<HeaderValue> {
        let is_allowed = |origin: &str| self.origins.iter().any(|own| own.is_match(origin));
        request.get(header::ORIGIN).filter(|origin| origin.to_str().is_ok_and(is_allowed)).cloned()
    }

    pub(super) fn add_to(&self, response: &mut HeaderMap, allowed: Option<HeaderValue>) {
        if let Some(directives) = &self.strict_transport {
            response.insert(header::STRICT_TRANSPORT_SECURITY, directives.clone());
        }
        if let Some(origin) = allowed {
            response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            for (name, value) in CORS {
                response.insert(name, HeaderValue::from_static(value));
            }
        }
    }
}
