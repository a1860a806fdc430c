//! The formats of names and other strings, with the error texts of Kubernetes.

use crate::{
    net::{self, Cidr},
    release,
};

const LABEL_MAX: usize = 63;
const SUBDOMAIN_MAX: usize = 253;
const PORT_NAME_MAX: usize = 15;

const SUBDOMAIN: &str = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
const UNDERSCORE: &str = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '_', '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?(\\._?[a-z0-9]([-_a-z0-9]*[a-z0-9])?)*')";
const WILDCARD: &str = "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS subdomain, which must consist of lower case alphanumeric characters, '-' or '.' and end with an alphanumeric character (e.g. '*.example.com', regex used for validation is '\\*\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
const LABEL: &str = "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";
const DNS1035: &str = "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character (e.g. 'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')";
const NAME_PART: &str = "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')";
const LABEL_VALUE: &str = "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')";
const CONFIG_KEY: &str = "a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or 'KEY_NAME',  or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')";
const ENV_VAR: &str = "a valid environment variable name must consist of alphabetic characters, digits, '_', '-', or '.', and must not start with a digit (e.g. 'my.env-name',  or 'MY_ENV.NAME',  or 'MyEnvName1', regex used for validation is '[-._a-zA-Z][-._a-zA-Z0-9]*')";
const RELAXED_ENV_VAR: &str =
    "a valid environment variable name must consist only of printable ASCII characters other than '='";
const C_IDENTIFIER: &str = "a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for validation is '[A-Za-z_][A-Za-z0-9_]*')";
const HEADER: &str = "a valid HTTP header must consist of alphanumeric characters or '-' (e.g. 'X-Header-Name', regex used for validation is '[-A-Za-z0-9]+')";
const PERCENT: &str = "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%',  or '93%', regex used for validation is '[0-9]+%')";
const IP: &str = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)";
const CIDR: &str = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)";

/// The format that a string must have.
#[derive(Clone, Copy, Debug)]
pub enum Format {
    /// `a-b`
    DnsLabel,
    /// `a.b-c`
    DnsSubdomain,
    /// `_a.b_c`
    DnsSubdomainWithUnderscore,
    /// A label that starts with a letter.
    Dns1035Label,
    /// A `DnsLabel`; in older releases a `Dns1035Label`.
    ServiceName,
    /// `*.a.b`
    WildcardDnsSubdomain,
    /// The key of a label: `Name_1` or `example.com/Name_1`.
    QualifiedName,
    LabelValue,
    /// Anything that can be a part of a URL's path.
    PathSegment,
    /// A key of a config map or a secret, which can become the name of a file.
    ConfigKey,
    EnvVarName,
    RelaxedEnvVarName,
    CIdentifier,
    PortName,
    HttpHeaderName,
    Percent,
    /// Like `LegacyIp`, but an IPv6 address must be in canonical form.
    Ip,
    Cidr,
    /// An address without leading zeros. IPv4-mapped IPv6 addresses are not allowed.
    LegacyIp,
    /// A CIDR whose address is a valid `LegacyIp` and is the first address of the range.
    LegacyCidr,
    Any,
    /// A function that returns the problems.
    Own(fn(&str) -> Vec<String>),
}

impl Format {
    pub fn fits(self, text: &str) -> bool {
        self.problems(text).is_empty()
    }

    /// Everything that is wrong with a text.
    pub fn problems(self, text: &str) -> Vec<String> {
        let mut found = Problems { text, all: Vec::new() };
        let starts_with_digit = text.starts_with(|letter: char| letter.is_ascii_digit());
        match self {
            Format::DnsLabel => found
                .at_most(LABEL_MAX, "characters")
                .unless(is_label(text), if is_subdomain(text) { "must not contain dots" } else { LABEL }),
            Format::DnsSubdomain => {
                found.at_most(SUBDOMAIN_MAX, "characters").unless(is_subdomain(text), SUBDOMAIN)
            }
            Format::DnsSubdomainWithUnderscore => {
                let fits =
                    text.split('.').all(|part| is_word(part.strip_prefix('_').unwrap_or(part), false, "-_"));
                found.at_most(SUBDOMAIN_MAX, "characters").unless(fits, UNDERSCORE)
            }
            Format::Dns1035Label => {
                found.at_most(LABEL_MAX, "characters").unless(is_label(text) && !starts_with_digit, DNS1035)
            }
            Format::WildcardDnsSubdomain => found
                .at_most(SUBDOMAIN_MAX, "characters")
                .unless(text.strip_prefix("*.").is_some_and(is_subdomain), WILDCARD),
            Format::QualifiedName => return qualified_name(text),
            Format::LabelValue => found
                .at_most(LABEL_MAX, "bytes")
                .unless(text.is_empty() || is_word(text, true, "-_."), LABEL_VALUE),
            Format::PathSegment => found
                .unless(text != ".", "may not be '.'")
                .unless(text != "..", "may not be '..'")
                .unless(!text.contains('/'), "may not contain '/'")
                .unless(!text.contains('%'), "may not contain '%'"),
            Format::ConfigKey => found
                .at_most(SUBDOMAIN_MAX, "characters")
                .unless(is_made_of(text, "-._"), CONFIG_KEY)
                .no_folder(),
            Format::EnvVarName => {
                found.unless(is_made_of(text, "-._") && !starts_with_digit, ENV_VAR).no_folder()
            }
            Format::RelaxedEnvVarName => {
                found.unless(!text.is_empty(), "environment variable name must be non-empty").unless(
                    text.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'='),
                    RELAXED_ENV_VAR,
                )
            }
            Format::CIdentifier => found.unless(is_made_of(text, "_") && !starts_with_digit, C_IDENTIFIER),
            Format::PortName => found.port_name(),
            Format::HttpHeaderName => found.unless(is_made_of(text, "-"), HEADER),
            Format::Percent => {
                let is_number =
                    |digits: &str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
                found.unless(text.strip_suffix('%').is_some_and(is_number), PERCENT)
            }
            Format::Ip => found.ip().canonical(net::parse_ip(text)),
            Format::Cidr => found.cidr().canonical(Cidr::parse(text)),
            Format::LegacyIp if is_lax() => found.unless(net::parse_ip(text).is_some(), IP),
            Format::LegacyCidr if is_lax() => found.unless(Cidr::parse(text).is_some(), CIDR),
            Format::ServiceName if release::is_on("RelaxedServiceNameValidation") => {
                return Format::DnsLabel.problems(text);
            }
            Format::ServiceName => return Format::Dns1035Label.problems(text),
            Format::LegacyIp => found.ip(),
            Format::LegacyCidr => found.cidr(),
            Format::Any => &mut found,
            Format::Own(problems) => return problems(text),
        };
        found.all
    }
}

/// Whether old fields take leading zeros, IPv4 written as IPv6, and ranges with bits beyond the prefix.
fn is_lax() -> bool {
    !release::is_on("StrictIPCIDRValidation")
}

/// Collects what is wrong with a text.
struct Problems<'a> {
    text: &'a str,
    all: Vec<String>,
}

impl Problems<'_> {
    fn unless(&mut self, is_fine: bool, problem: &str) -> &mut Self {
        if !is_fine {
            self.all.push(problem.to_owned());
        }
        self
    }

    fn at_most(&mut self, max: usize, unit: &str) -> &mut Self {
        if self.text.len() > max {
            self.all.push(format!("must be no more than {max} {unit}"));
        }
        self
    }

    fn no_folder(&mut self) -> &mut Self {
        match self.text {
            "." => self.unless(false, "must not be '.'"),
            ".." => self.unless(false, "must not be '..'"),
            text => self.unless(!text.starts_with(".."), "must not start with '..'"),
        }
    }

    fn port_name(&mut self) -> &mut Self {
        let text = self.text;
        let is_small = is_made_of(text, "-") && !text.bytes().any(|byte| byte.is_ascii_uppercase());
        self.at_most(PORT_NAME_MAX, "characters")
            .unless(is_small, "must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)")
            .unless(
                text.bytes().any(|byte| byte.is_ascii_lowercase()),
                "must contain at least one letter (a-z)",
            )
            .unless(!text.contains("--"), "must not contain consecutive hyphens")
            .unless(!text.starts_with('-') && !text.ends_with('-'), "must not begin or end with a hyphen")
    }

    fn ip(&mut self) -> &mut Self {
        match (net::parse_as_written(self.text), self.text.parse::<std::net::IpAddr>()) {
            (None, _) => self.unless(false, IP),
            (_, Err(_)) => self.unless(false, "must not have leading 0s"),
            (_, Ok(address)) => {
                self.unless(address.to_canonical() == address, "must not be an IPv4-mapped IPv6 address")
            }
        }
    }

    /// Refuses an otherwise valid address or range that is not written in canonical form.
    fn canonical(&mut self, parsed: Option<impl ToString>) -> &mut Self {
        let text =
            parsed.filter(|_| self.all.is_empty()).map_or(self.text.to_owned(), |parsed| parsed.to_string());
        self.unless(text == self.text, &format!("must be in canonical form ({text:?})"))
    }

    fn cidr(&mut self) -> &mut Self {
        let (Some(range), Some((address, prefix))) = (Cidr::parse(self.text), self.text.split_once('/'))
        else {
            return self.unless(false, CIDR);
        };
        match address.parse::<std::net::IpAddr>().ok().filter(|_| prefix == "0" || !prefix.starts_with('0')) {
            None => self.unless(false, "must not have leading 0s in IP or prefix length"),
            Some(address) if address.to_canonical() != address => {
                self.unless(false, "must not have an IPv4-mapped IPv6 address")
            }
            Some(address) => {
                self.unless(range.network() == address, "must not have bits set beyond the prefix length")
            }
        }
    }
}

fn qualified_name(text: &str) -> Vec<String> {
    let (prefix, name) = text.split_once('/').map_or((None, text), |(prefix, name)| (Some(prefix), name));
    if name.contains('/') {
        let example = "with an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')";
        return vec![format!("a valid label key {NAME_PART} {example}")];
    }
    let mut of_prefix = Problems { text: prefix.unwrap_or_default(), all: Vec::new() };
    match prefix {
        None => &mut of_prefix,
        Some("") => of_prefix.unless(false, "must be non-empty"),
        Some(prefix) => of_prefix.at_most(SUBDOMAIN_MAX, "bytes").unless(is_subdomain(prefix), SUBDOMAIN),
    };
    let mut of_name = Problems { text: name, all: Vec::new() };
    of_name.unless(!name.is_empty(), "must be non-empty").at_most(LABEL_MAX, "bytes");
    of_name.unless(is_word(name, true, "-_."), NAME_PART);
    let of_prefix = of_prefix.all.into_iter().map(|problem| format!("prefix part {problem}"));
    of_prefix.chain(of_name.all.into_iter().map(|problem| format!("name part {problem}"))).collect()
}

/// Whether a text has only letters, digits and `signs`, and is not empty.
fn is_made_of(text: &str, signs: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || signs.as_bytes().contains(&byte))
}

/// Like [`is_made_of`], but the first and last characters must be alphanumeric.
fn is_word(text: &str, has_capitals: bool, signs: &str) -> bool {
    let is_edge = |letter: char| letter.is_ascii_alphanumeric();
    is_made_of(text, signs)
        && text.starts_with(is_edge)
        && text.ends_with(is_edge)
        && (has_capitals || !text.bytes().any(|byte| byte.is_ascii_uppercase()))
}

fn is_label(text: &str) -> bool {
    is_word(text, false, "-")
}

fn is_subdomain(text: &str) -> bool {
    text.split('.').all(is_label)
}

/// The first problem of a text.
pub fn problem(format: Format, text: &str) -> Option<String> {
    format.problems(text).into_iter().next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_accept_and_refuse() {
        let long = "a".repeat(64);
        let longer = "a".repeat(254);
        let cases: [(Format, &[&str], &[&str]); 16] = [
            (Format::DnsLabel, &["1a", "a-b"], &["", "a.b", "-a", "A", &long]),
            (Format::DnsSubdomain, &["a.b-c", &long], &["A", "a..b", "a_b", &longer]),
            (Format::DnsSubdomainWithUnderscore, &["_a.b_c"], &["a_", "__a"]),
            (Format::Dns1035Label, &["a1"], &["1a"]),
            (Format::WildcardDnsSubdomain, &["*.a"], &["a", "*", "a.*.b"]),
            (Format::QualifiedName, &["A_b", "a.b/C"], &["", "/a", "a/", "a/b/c", "A/b", &long]),
            (Format::LabelValue, &["", "A.b"], &["a b", "a/b", "-a", &long]),
            (Format::PathSegment, &["system:node", "..."], &[".", "..", "a/b", "a%"]),
            (Format::ConfigKey, &[".a", "A_b"], &["", ".", "..a", "a/b"]),
            (Format::RelaxedEnvVarName, &["1 a"], &["", "a=b", "é"]),
            (Format::CIdentifier, &["_a1"], &["1a", "a-b"]),
            (Format::PortName, &["http-2"], &["80", "a--b", "a-", "A", "abcdefghijklmnop"]),
            (Format::Percent, &["0%"], &["%", "5", "-5%"]),
            (Format::Ip, &["10.0.0.1", "fd00::1"], &["010.0.0.1", "::ffff:10.0.0.1", "FD00::1", "a"]),
            (Format::Cidr, &["0.0.0.0/0", "fd00::/64"], &["10.0.0.1/8", "10.0.0.0/08", "10.0.0.0"]),
            (Format::LegacyCidr, &["FD00::/8"], &["010.0.0.0/8", "300.0.0.0/8"]),
        ];
        for (format, good, bad) in cases {
            good.iter().for_each(|text| assert!(format.fits(text), "{format:?} refuses {text}"));
            bad.iter().for_each(|text| assert!(!format.fits(text), "{format:?} accepts {text}"));
        }
    }
}
