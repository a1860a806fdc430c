//! The series of limits and their use. They are written from a report, so that they vanish with their limit.

use std::fmt::Write;

use quota::{Gauge, Report, RuleStatus};
use rpc::Extent;

/// The series in the text format of Prometheus; empty without limits.
pub(super) fn series(report: &Report, extent: Extent) -> String {
    let mut text = String::new();
    let rules = || report.rules.iter().zip(1..).map(move |(rule, number)| (rule, name(rule, number, extent)));
    let gauges = |value: fn(&Gauge) -> u64| {
        rules().flat_map(move |(rule, name)| {
            let sample = move |gauge: &Gauge| (labels(rule, &name, Some(gauge)), value(gauge));
            rule.gauges.iter().map(sample)
        })
    };
    let help = "Limit of a prefix, of each of its children, or of a user.";
    family(&mut text, "mainstay_quota_limit", "gauge", help, gauges(|gauge| gauge.max));
    let help = "Requests that this member has refused because of a limit.";
    let refusals = rules().map(|(rule, name)| (labels(rule, &name, None), rule.refusals));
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

/// The label that tells the rules apart. The public one is a number, because a digest of a name can be guessed.
fn name(rule: &RuleStatus, number: usize, extent: Extent) -> String {
    match extent {
        // Different prefixes must keep different labels, also if they are not UTF-8.
        Extent::Whole => {
            rule.target.name.0.escape_ascii().to_string().replace('\\', r"\\").replace('"', "\\\"")
        }
        Extent::Public => format!("#{number}"),
    }
}

fn labels(rule: &RuleStatus, name: &str, gauge: Option<&Gauge>) -> String {
    let resource = gauge.map_or_else(String::new, |gauge| format!("resource=\"{}\",", gauge.resource.name()));
    format!("name=\"{name}\",{resource}scope=\"{}\"", rule.target.scope.name())
}

#[cfg(test)]
mod tests {
    use quota::{Name, Resource, Scope, Target};

    use super::*;

    #[test]
    fn labels_are_escaped_and_children_are_not_named() {
        assert_eq!(series(&Report::default(), Extent::Whole), "");
        let gauge = Gauge { resource: Resource::Keys, used: 3, max: 5, child: Some(Name(b"secret".into())) };
        let target = Target { scope: Scope::Each, name: Name(b"a\"\n\xff".into()) };
        let rules = vec![RuleStatus { target, limit: String::new(), gauges: vec![gauge], refusals: 2 }];
        let report = Report { rules, ignored: Vec::new() };
        let text = series(&report, Extent::Whole);
        let samples: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        let expected = [
            r#"mainstay_quota_limit{name="a\\\"\\n\\xff",resource="keys",scope="each"} 5"#,
            r#"mainstay_quota_refusals_total{name="a\\\"\\n\\xff",scope="each"} 2"#,
            r#"mainstay_quota_used{name="a\\\"\\n\\xff",resource="keys",scope="each"} 3"#,
        ];
        assert_eq!(samples, expected);
        assert_eq!(series(&report, Extent::Public), text.replace(r#"a\\\"\\n\\xff"#, "#1"));
    }
}
