//! The named formats of Kubernetes, such as `dns1123Label`.

use base64::{Engine, engine::general_purpose::STANDARD};

use super::value::{Format, Outcome, Val};
use kube_model::{clock::Moment, names};

static FORMATS: [Format; 13] = [
    Format { name: "dns1123Label", problem: |text| names::problem(names::Format::DnsLabel, text) },
    Format { name: "dns1123Subdomain", problem: |text| names::problem(names::Format::DnsSubdomain, text) },
    Format { name: "dns1035Label", problem: |text| names::problem(names::Format::Dns1035Label, text) },
    Format {
        name: "dns1123LabelPrefix",
        problem: |text| names::problem(names::Format::DnsLabel, prefix(text)),
    },
    Format {
        name: "dns1123SubdomainPrefix",
        problem: |text| names::problem(names::Format::DnsSubdomain, prefix(text)),
    },
    Format {
        name: "dns1035LabelPrefix",
        problem: |text| names::problem(names::Format::Dns1035Label, prefix(text)),
    },
    Format { name: "qualifiedName", problem: |text| names::problem(names::Format::QualifiedName, text) },
    Format { name: "labelValue", problem: |text| names::problem(names::Format::LabelValue, text) },
    Format {
        name: "uri",
        problem: |text| (!golang::url::Url::is_request_target(text)).then(|| "invalid URI".to_owned()),
    },
    Format {
        name: "uuid",
        problem: |text| (!is_uuid(text)).then(|| "does not match the UUID format".to_owned()),
    },
    Format { name: "byte", problem: |text| STANDARD.decode(text).err().map(|_| "invalid base64".to_owned()) },
    Format {
        name: "date",
        problem: |text| {
            let is_date = Moment::parse(&format!("{text}T00:00:00Z")).is_some();
            (!is_date).then(|| "invalid date".to_owned())
        },
    },
    Format {
        name: "datetime",
        problem: |text| Moment::parse(text).is_none().then(|| "invalid datetime".to_owned()),
    },
];

/// The prefix of a generated name can end with a dash.
fn prefix(text: &str) -> &str {
    text.strip_suffix('-').unwrap_or(text)
}

fn is_uuid(text: &str) -> bool {
    let lengths = [8, 4, 4, 4, 12];
    let parts: Vec<&str> = text.split('-').collect();
    let hex = |part: &&str| part.bytes().all(|byte| byte.is_ascii_hexdigit());
    parts.iter().all(hex) && (parts.iter().map(|part| part.len()).eq(lengths) || text.len() == 32)
}

pub(super) fn named(name: &str) -> Option<&'static Format> {
    FORMATS.iter().find(|format| format.name == name)
}

pub(super) fn call<'v>(name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    Some(Ok(match (name, args) {
        ("format.named", [Val::Text(name)]) => {
            named(name).map_or(Val::Optional(None), |format| Val::some(Val::Format(format)))
        }
        ("validate", [Val::Format(format), Val::Text(text)]) => match (format.problem)(text) {
            Some(why) => Val::some(Val::list(vec![Val::text(why)])),
            None => Val::Optional(None),
        },
        _ => return None,
    }))
}
