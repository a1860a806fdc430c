//! The flags for a server behind a load balancer, for its health checks, and for browsers.

use std::time::Duration;

use http::HeaderValue;

use super::given::Given;

/// The largest `--goaway-chance`, as in Kubernetes.
const GOAWAY_CHANCE_MAX: f64 = 0.02;

/// How connections are served, and how the server starts and stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Serving {
    /// `--shutdown-delay-duration`.
    pub shutdown_delay: Duration,
    /// `--livez-grace-period`.
    pub livez_grace: Duration,
    /// `--etcd-healthcheck-timeout`.
    pub health_timeout: Duration,
    /// `--etcd-readycheck-timeout`.
    pub ready_timeout: Duration,
    /// `--goaway-chance`, as a fraction of `u32::MAX`.
    pub goaway_chance: u32,
    /// `--min-request-timeout`.
    pub watch_time_min: Duration,
    /// `--http2-max-streams-per-connection`.
    pub streams_max: u32,
    /// `--permit-port-sharing`.
    pub shares_port: bool,
    /// False if `--endpoint-reconciler-type` is `none`.
    pub writes_endpoints: bool,
    /// `--kubernetes-service-node-port`; zero for none.
    pub node_port: u16,
    /// `--cors-allowed-origins`: valid regular expressions.
    pub origins: Vec<String>,
    /// `--strict-transport-security-directives`.
    pub strict_transport: Option<HeaderValue>,
}

pub(super) fn read(given: &mut Given) -> Result<Serving, String> {
    let chance: f64 = given.parsed("goaway-chance", "0", "a number")?;
    if !(0.0..=GOAWAY_CHANCE_MAX).contains(&chance) {
        return Err(format!("--goaway-chance must be between 0 and {GOAWAY_CHANCE_MAX}"));
    }
    let mut or_default = |flag, default| -> Result<u32, String> {
        given.parsed(flag, "0", "a number").map(|number| if number == 0 { default } else { number })
    };
    let streams_max = or_default("http2-max-streams-per-connection", u32::MAX)?;
    let watch_time_min = Duration::from_secs(or_default("min-request-timeout", 1800)?.into());
    let mut timeout =
        |flag| given.time(flag, "2s").map(|time| if time.is_zero() { Duration::from_secs(2) } else { time });
    Ok(Serving {
        health_timeout: timeout("etcd-healthcheck-timeout")?,
        ready_timeout: timeout("etcd-readycheck-timeout")?,
        shutdown_delay: given.time("shutdown-delay-duration", "0s")?,
        livez_grace: given.time("livez-grace-period", "0s")?,
        goaway_chance: (chance * f64::from(u32::MAX)) as u32,
        watch_time_min,
        streams_max,
        shares_port: given.switch("permit-port-sharing", false)?,
        writes_endpoints: match given.text("endpoint-reconciler-type", "").as_str() {
            "" | "lease" | "master-count" => true,
            "none" => false,
            other => return Err(format!("--endpoint-reconciler-type must be lease or none, not {other:?}")),
        },
        node_port: given.parsed("kubernetes-service-node-port", "0", "a port between 0 and 65535")?,
        origins: given.list("cors-allowed-origins").into_iter().map(origin).collect::<Result<_, _>>()?,
        strict_transport: strict_transport(&given.list("strict-transport-security-directives"))?,
    })
}

/// An expression without anchors would also allow `example.com.evil.test`.
fn origin(pattern: String) -> Result<String, String> {
    let is_anchored = (pattern.contains('^') || pattern.contains("//")) && pattern.contains(['$', ':']);
    match kube_cel::problem_of_pattern(&pattern) {
        Some(why) => Err(format!("--cors-allowed-origins: {why}")),
        None if is_anchored => Ok(pattern),
        None => Err(format!(
            r"--cors-allowed-origins must match a whole host, like //example\.com(:|$), not {pattern}"
        )),
    }
}

fn strict_transport(directives: &[String]) -> Result<Option<HeaderValue>, String> {
    let is_valid = |text: &String| match text.strip_prefix("max-age=") {
        Some(seconds) => seconds.parse::<u64>().is_ok(),
        None => text == "includeSubDomains" || text == "preload",
    };
    match HeaderValue::try_from(directives.join("; ")) {
        Ok(value) if directives.iter().all(is_valid) => Ok(Some(value).filter(|value| !value.is_empty())),
        _ => {
            Err("--strict-transport-security-directives takes max-age=SECONDS, includeSubDomains and preload"
                .to_owned())
        }
    }
}
