//! `doctor`: finds current and upcoming problems, from the API and the metrics pages.

use backup::Verdict;
use doctor::{Finding, Weight};
use serde_json::json;

use super::encryption::members as encrypted;
use crate::{
    context::Context,
    fail::{Done, Failed, UNHEALTHY},
    output::{self, Format},
    table::{Row, Screen, Tone},
};

/// Runs all checks and prints the findings.
pub(crate) async fn run(context: Context) -> Done {
    let survey = context.survey().await?;
    let found = survey.examine().await;
    if context.format == Format::Plain {
        output::say(context.header().replace(": ", ":\n"))?;
        output::say(encrypted::lines(&encrypted::of_reports(&survey.seen)))?;
        if let Some(backup) =
            doctor::backup_of(&survey.seen).filter(|backup| backup.verdict == Verdict::Current)
        {
            output::say(super::backup::answer::text(&backup, &backup.headline))?;
        }
    }
    report(&context, found)
}

/// Writes all findings, the worst first.
///
/// # Errors
/// When there is a failure among the findings. The error has no text, because the findings were printed.
fn report(context: &Context, found: Vec<Finding>) -> Done {
    let found: Vec<_> = doctor::ranked(found).into_iter().map(|finding| context.addressed(finding)).collect();
    let worst = found.first().map(|finding| finding.weight);
    if context.format == Format::Plain {
        let screen = Screen::of_stdout();
        for finding in &found {
            let Finding { why, next, .. } = finding;
            let title = marked(finding.weight, &finding.title(), screen);
            let why = screen.hang("      why:  ", why);
            let next = screen.hang("      do:   ", &context.suggest(next));
            output::say(format!("{title}\n{why}\n{next}\n"))?;
        }
        let counted = |weight, name: &str| {
            let number = found.iter().filter(|finding| finding.weight == weight).count();
            output::count(number as i64, name)
        };
        output::say(match worst {
            None => "no problems found\n".to_owned(),
            Some(_) => format!(
                "{}, {}, {}\n",
                counted(Weight::Fail, "failure"),
                counted(Weight::Warn, "warning"),
                counted(Weight::Note, "note")
            ),
        })?;
    } else {
        let row = |finding: &Finding| {
            let weight = finding.weight.name();
            Row::new(
                [
                    ("id", json!(finding.kind)),
                    ("weight", json!(weight)),
                    ("what", json!(finding.title())),
                    ("why", json!(finding.why)),
                    ("do", json!(context.suggest(&finding.next))),
                    ("cure", json!(finding.cure)),
                ],
                vec![weight.clone(), finding.title(), context.suggest(&finding.next)],
            )
        };
        output::rows(context.format, &["WEIGHT", "WHAT", "DO"], found.iter().map(row).collect())?;
    }
    if worst == Some(Weight::Fail) { Err(Failed::quietly(UNHEALTHY)) } else { Ok(()) }
}

/// A problem with its severity before it, as all commands print it.
pub(super) fn marked(weight: Weight, problem: &str, screen: Screen) -> String {
    let mark = weight.name().to_uppercase();
    let text = screen.hang(&format!("{mark}  "), problem);
    match weight {
        Weight::Note => text,
        Weight::Warn => text.replacen(&mark, &screen.paint(&mark, Tone::Warn), 1),
        Weight::Fail => text.replacen(&mark, &screen.paint(&mark, Tone::Bad), 1),
    }
}
