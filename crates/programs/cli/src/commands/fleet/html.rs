//! Renders the results of `fleet` as HTML, with the header and the styles of a member's page.

use std::{cmp::Reverse, time::Duration};

use backup::Time;
use doctor::Health;
use usertext::html::{escaped, sentence};

use super::{Problem, Report};

/// The page. The reports were collected at `checked`, and are refreshed every `interval`.
pub(super) fn page(reports: &[Report], checked: Time, interval: Duration) -> String {
    let mut sorted: Vec<&Report> = reports.iter().collect();
    sorted.sort_by_key(|report| Reverse(report.health()));
    let (tone, word) = look(sorted.first().map_or(Health::Green, |worst| worst.health()));
    let headline = headline(reports);
    let counts = counts(reports);
    let cards: String = sorted.into_iter().map(card).collect();
    let program = advice::local!("fleet");
    let moment = checked.to_string();
    let seconds = interval.as_secs();
    let shown = moment.replace('T', " ").replace('Z', " UTC");
    format!(
        "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <title>{headline} · Fleet · Mainstay</title><link rel=\"icon\" type=\"image/svg+xml\" href=\"icon.svg\">\
         <link rel=\"stylesheet\" href=\"style.css\"><script type=\"module\" src=\"page.js\"></script></head><body class=\"fleet\">\
         <header class=\"top\"><a class=\"brand\" href=\".\"><img src=\"icon.svg\" alt=\"\" width=\"22\" height=\"22\">Mainstay</a>\
         <p class=\"pulse\" id=\"pulse\" role=\"status\"><span class=\"dot {tone}\" aria-hidden=\"true\"></span><strong>{word}</strong>\
         <span class=\"pulse-more\">{headline}</span></p><p class=\"where\"><strong>Fleet</strong></p></header>\
         <main><p class=\"trouble\" id=\"silent\" role=\"alert\" hidden><code class=\"inline\">{program}</code> does not answer, \
         so the results below are old. Check that it runs.</p>\
         <section class=\"headline\" id=\"headline\"><p class=\"word {tone}\">{word}</p><h1>{headline}</h1><p class=\"lead\">{counts} \
         Last checked at <time datetime=\"{moment}\">{shown}</time>; checks repeat every {seconds} seconds.</p></section>\
         <ul class=\"clusters\" id=\"clusters\">{cards}</ul></main></body></html>"
    )
}

/// The CSS class, and the label that is displayed.
fn look(health: Health) -> (&'static str, &'static str) {
    match health {
        Health::Green => ("good", "Healthy"),
        Health::Amber => ("warn", "Warning"),
        Health::Red => ("bad", "Failure"),
    }
}

fn number(reports: &[Report], health: Health) -> usize {
    reports.iter().filter(|report| report.health() == health).count()
}

fn headline(reports: &[Report]) -> String {
    match (reports.len() - number(reports, Health::Green), reports.len()) {
        (0, 1) => "The cluster is healthy".to_owned(),
        (0, all) => format!("All {all} clusters are healthy"),
        (_, 1) => "The cluster needs attention".to_owned(),
        (1, all) => format!("1 of {all} clusters needs attention"),
        (some, all) => format!("{some} of {all} clusters need attention"),
    }
}

fn counts(reports: &[Report]) -> String {
    let [red, amber, green] =
        [Health::Red, Health::Amber, Health::Green].map(|health| number(reports, health));
    let warnings = if amber == 1 { "1 with a warning".to_owned() } else { format!("{amber} with warnings") };
    format!("{red} failing, {warnings}, {green} healthy.")
}

fn card(report: &Report) -> String {
    let (tone, word) = look(report.health());
    let trouble = |Problem { finding, since, .. }: &Problem| {
        let since = since.as_ref().map(|since| format!("<span class=\"count\">{}</span>", escaped(since)));
        format!(
            "<dt>{}{}</dt><dd>{}.</dd>",
            sentence(&finding.title()),
            since.unwrap_or_default(),
            sentence(finding.next.encode().trim_end_matches('.'))
        )
    };
    let troubles: String = report.problems.iter().map(trouble).collect();
    let name = escaped(&report.name);
    let link = report.web_ui.as_ref().map(|url| format!("<a href=\"{}\">{name}</a>", escaped(url)));
    format!(
        "<li class=\"is-{tone}\"><p class=\"word {tone}\">{word}</p><h2>{}</h2><p class=\"muted\">{}</p>{}</li>",
        link.as_deref().unwrap_or(&name),
        escaped(&report.line()),
        if troubles.is_empty() { troubles } else { format!("<dl>{troubles}</dl>") }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(name: &str, healths: &[Health]) -> Report {
        let problem = |&health| {
            let weight = if health == Health::Red { doctor::Weight::Fail } else { doctor::Weight::Warn };
            let finding = doctor::Finding::unchecked(name.into(), "m1".into(), "run `a <b>` ` c");
            Problem { finding: doctor::Finding { weight, ..finding }, error: None, since: None }
        };
        let problems = healths.iter().map(problem).collect();
        Report {
            name: name.into(),
            state: "1 member".into(),
            releases: vec![],
            problems,
            targets: vec![],
            web_ui: None,
            backup: None,
            term: None,
        }
    }

    fn rendered(reports: &[Report]) -> String {
        page(reports, Time(86_400_000), Duration::from_secs(15))
    }

    #[test]
    fn names_and_messages_are_escaped() {
        let page = rendered(&[report("<script>alert(1)</script>\u{202e}", &[Health::Red])]);
        assert_eq!(page.matches("&lt;script&gt;alert(1)&lt;/script&gt;\\u{202e}").count(), 2);
        assert!(
            page.contains("Run <code class=\"inline\">a &lt;b&gt;</code> ` c.") && !page.contains("<script>")
        );
    }

    #[test]
    fn the_page_says_healthy_only_if_all_clusters_are() {
        let well = rendered(&[report("a", &[]), report("b", &[])]);
        assert!(
            well.contains("Healthy</p><h1>All 2 clusters are healthy")
                && well.contains(">1970-01-02 00:00:00 UTC<")
        );
        let warned = rendered(&[report("a", &[]), report("b", &[Health::Amber])]);
        assert!(warned.contains("Warning</p><h1>1 of 2 clusters needs attention"));
        let failed = rendered(&[report("a", &[Health::Amber]), report("b", &[Health::Red, Health::Amber])]);
        assert!(
            failed.contains("Failure</p><h1>2 of 2 clusters need attention") && !failed.contains("Healthy")
        );
        assert!(failed.find("<h2>b</h2>") < failed.find("<h2>a</h2>"), "the worst comes first");
    }
}
