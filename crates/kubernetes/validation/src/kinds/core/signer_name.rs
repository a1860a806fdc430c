//! Names of certificate signers, such as `example.com/signer`.

use golang::quote;

use crate::prelude::*;

const DOMAIN_BYTES_MAX: usize = 253;
/// A domain, a slash, a namespace, a dot and a name.
const BYTES_MAX: usize = DOMAIN_BYTES_MAX + 1 + 63 + 1 + 253;

pub(crate) fn validate(name: Text<'_>, e: &mut Errors) {
    if name.is_empty() {
        return e.required(name, "");
    }
    let Some((domain, path)) = name.get().split_once('/').filter(|(_, path)| !path.contains('/')) else {
        return e.invalid(
            name,
            "must be a fully qualified domain and path of the form 'example.com/signer-name'",
        );
    };
    if domain.len() > DOMAIN_BYTES_MAX {
        e.too_long(name, DOMAIN_BYTES_MAX);
    }
    labels(name, domain, Format::DnsLabel, e);
    if !domain.contains('.') {
        e.invalid_value(name, domain, "should be a domain with at least two segments separated by dots");
    }
    labels(name, path, Format::DnsSubdomain, e);
    if name.get().len() > BYTES_MAX {
        e.too_long(name, BYTES_MAX);
    }
}

/// Reports the first label of a part that is not valid.
fn labels(name: Text<'_>, part: &str, format: Format, e: &mut Errors) {
    if let Some(label) = part.split('.').find(|label| !format.fits(label)) {
        for problem in format.problems(label) {
            e.invalid_value(name, part, format!("validating label {}: {problem}", quote(label)));
        }
    }
}
