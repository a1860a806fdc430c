//! The series of limits and their use. They are written from a report, so that they vanish with their limit.

use std::fmt::Write;

use quota::{Gauge, Report, RuleStatus};

/// The series in the text format of Prometheus; empty without limits.
pub(super) fn series(report: &Report) -> String {
    let mut text = String::new();
    let gauges = |value: fn(&Gauge) -> u64| {
        report.rules.iter().flat_map(move |rule| {
            let sample = move |gauge: &Gauge| (labels(rule, Some(gauge)), value(gauge));
            rule.gauges.iter().map(sample)
        })
    };
    let help = "Limit of a prefix, of each of its children, or of a user.";
    family(&mut text, "mainstay_quota_limit", "gauge", help, gauges(|gauge| gauge.max));
    let help = "Requests that this member has refused because of a limit.";
    let refusals = report.rules.iter().map(|rule| (labels(rule, None), rule.refusals));
    family(&mut text, "mainstay_quota_refusals_total", "counter", help, refusals);
    let help = "Use of what is limited; of the fullest child if each child is limited.";
    family(&mut text, "mainstay_quota_used", "gauge", help, gauges(|gauge| gauge.used));
    text
}

fn family(
    text: &mut String,
    name: &str,
    kind: &str,
    help: &str,
    samples: impl Iterator<Item = (String, u64)>,
) {
    // Writing to a string cannot fail.
    for (position, (labels, value)) in samples.enumerate() {
        if position == 0 {
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        }
        let _ = writeln!(text, "{name}{{{labels}}} {value}");
    }
}

fn labels(rule: &RuleStatus, gauge: Option<&Gauge>) -> String {
    // Different prefixes must keep different labels, also if they are not UTF-8.
    let name = rule.target.name.0.escape_ascii().to_string().replace('\\', r"\\").replace('"', "\\\"");
    let resource = gauge.map_or_else(String::new, |gauge| format!("resource=\"{}\",", gauge.resource.name()));
    format!("name=\"{name}\",{resource}scope=\"{}\"", rule.target.scope.name())
}

#[cfg(test)]
mod tests {
    use quota::{Name, Resource, Scope, Target};

    use super::*;

    #[test]
    fn labels_are_escaped_and_children_are_not_named() {
        assert_eq!(series(&Report::default()), "");
        let gauge = Gauge { resource: Resource::Keys, used: 3, max: 5, child: Some(Name(b"secret".into())) };
        let target = Target { scope: Scope::Each, name: Name(b"a\"\n\xff".into()) };
        let rules = vec![RuleStatus { target, limit: String::new(), gauges: vec![gauge], refusals: 2 }];
        let text = series(&Report { rules, ignored: Vec::new() });
        let samples: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        let expected = [
            r#"mainstay_quota_limit{name="a\\\"\\n\\xff",resource="keys",scope="each"} 5"#,
            r#"mainstay_quota_refusals_total{name="a\\\"\\n\\xff",scope="each"} 2"#,
            r#"mainstay_quota_used{name="a\\\"\\n\\xff",resource="keys",scope="each"} 3"#,
        ];
        assert_eq!(samples, expected);
    }
}
