//! `fleet`: checks many clusters, including etcd clusters. Shows which clusters have problems, why, and what to do.
//!
//! [`file`] reads the list of clusters, [`look`] queries them, and [`page`] serves the
//! result to browsers and Prometheus. Nothing is stored. While the page is served, the command remembers when each
//! problem began.

mod backups;
mod file;
mod html;
mod look;
mod page;
mod terms;

use advice::{advice, mainstay};
use doctor::{Finding, Health};
use serde_json::{Value, json};
use tokio::{sync::Semaphore, task::JoinSet};

use self::file::Cluster;
use crate::{
    context::Context,
    fail::{Done, Failed, UNHEALTHY},
    flag,
    output::{self, Format, shown},
    table::{Row, Screen},
};

/// Maximum number of clusters that are queried at once.
const AT_ONCE: usize = 32;

/// The state of a cluster.
#[derive(Clone, Debug)]
struct Report {
    name: String,
    /// A summary in one line.
    state: String,
    /// The releases that its members run.
    releases: Vec<String>,
    /// Sorted by severity, worst first.
    problems: Vec<Problem>,
    /// The members, as targets for Prometheus.
    targets: Vec<Target>,
    /// The address of the web UI at a member that answers, if one serves it.
    web_ui: Option<String>,
    /// Whether its backup can be restored, if it has a Mainstay backup.
    backup: Option<backup::Summary>,
    /// The Raft term, if a member answers and none keeps events.
    term: Option<u64>,
}

/// A finding that alerts, with the advice for its cluster.
#[derive(Clone, Debug)]
struct Problem {
    finding: Finding,
    /// The error of a backup, which may name its location. The page has no login, and leaves it out.
    error: Option<String>,
    /// How long it has existed, if known.
    since: Option<String>,
}

impl Problem {
    fn of(finding: Finding, cluster: &Cluster) -> Problem {
        Problem { finding: finding.advising_for(&cluster.address), error: None, since: None }
    }

    /// The problem with its error.
    fn text(&self) -> String {
        let title = self.finding.title();
        self.error.as_ref().map_or(title.clone(), |error| format!("{title}: {error}"))
    }

    fn json(&self) -> Value {
        let Problem { finding, since, .. } = self;
        json!({ "id": finding.kind, "health": Health::of([finding]), "what": self.text(), "since": since, "do": finding.next.encode() })
    }
}

/// `HOST:PORT` of a member, and whether it uses TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Target {
    authority: String,
    secure: bool,
}

impl Report {
    fn health(&self) -> Health {
        Health::of(self.problems.iter().map(|problem| &problem.finding))
    }

    /// The state with the releases.
    fn line(&self) -> String {
        if self.releases.is_empty() {
            self.state.clone()
        } else {
            format!("{} ({})", self.state, self.releases.join(", "))
        }
    }

    fn json(&self) -> Value {
        let mut all = json!({
            "name": self.name,
            "health": self.health().name(),
            "state": self.state,
            "releases": self.releases,
            "troubles": self.problems.iter().map(Problem::json).collect::<Value>(),
        });
        if let Some(backup) = &self.backup {
            all["backup"] = super::backup::answer::document(backup);
        }
        all
    }
}

/// Checks all clusters of a file once, or serves the results as a page.
///
/// # Errors
/// If the file is invalid, or if a cluster is red. In the second case, the error has no message.
pub(crate) async fn run(context: Context) -> Done {
    let path = match context.arg(0) {
        "" => context.contexts.existing().map(std::path::Path::to_owned).ok_or_else(|| {
            Failed::misused("no file is given, and there are no contexts").next(advice!(
                "{}, or {}",
                mainstay!("fleet FILE"),
                mainstay!("context add NAME --endpoints HOST")
            ))
        })?,
        path => cmdline::words::to_os(path).into(),
    };
    let mut clusters = file::read(&path, context.timeout(), context.args.is_empty())?;
    let address = context.flags.get(flag::LISTEN);
    if !address.is_empty() {
        // The page has no login, so its advice names no user and no file.
        for cluster in clusters.iter_mut().filter(|_| !context.args.is_empty()) {
            cluster.address = advice::Cluster::default()
                .with_flag(flag::ENDPOINTS.0, &cluster.settings.endpoints.join(","));
        }
        return page::serve(address, clusters).await;
    }
    let reports = look_at(&clusters).await;
    if context.flags.get(flag::DISCOVERY) {
        output::say(output::document(&page::discovery(&reports)))?;
        return Ok(());
    }
    write(context.format, &reports)?;
    if reports.iter().any(|report| report.health() == Health::Red) {
        Err(Failed::quietly(UNHEALTHY))
    } else {
        Ok(())
    }
}

/// Queries all clusters. The reports are in the order of the file.
async fn look_at(clusters: &[Cluster]) -> Vec<Report> {
    let permits = std::sync::Arc::new(Semaphore::new(AT_ONCE));
    let mut asked = JoinSet::new();
    for (permit, cluster) in clusters.iter().cloned().enumerate() {
        let permits = std::sync::Arc::clone(&permits);
        asked.spawn(async move {
            // This only fails if the semaphore is closed, which never happens.
            let _permit = permits.acquire().await;
            (permit, look::look(&cluster).await)
        });
    }
    let mut reports = asked.join_all().await;
    reports.sort_by_key(|(permit, _)| *permit);
    reports.into_iter().map(|(_, report)| report).collect()
}

fn write(format: Format, reports: &[Report]) -> Done {
    let row = |report: &Report| {
        let health = report.health();
        let worst = report.problems.first();
        let cells = vec![
            report.name.clone(),
            health.name(),
            // Names and errors come from the clusters, and may contain control characters.
            worst.map_or_else(|| report.line(), |problem| shown(problem.finding.title().as_bytes())),
        ];
        let Value::Object(fields) = report.json() else { unreachable!("a report is an object") };
        Row { fields, cells, tone: Some((1, super::status::tone(health))) }
    };
    if format != Format::Plain {
        return output::rows(format, &["CLUSTER", "HEALTH", "WHY"], reports.iter().map(row).collect());
    }
    let mut sorted: Vec<&Report> = reports.iter().collect();
    sorted.sort_by_key(|report| std::cmp::Reverse(report.health()));
    output::rows(format, &["CLUSTER", "HEALTH", "WHY"], sorted.iter().map(|report| row(report)).collect())?;
    let screen = Screen::of_stdout();
    for report in sorted.iter().filter(|report| !report.problems.is_empty()) {
        output::say(format!("\n{}\n", report.name))?;
        for problem in &report.problems {
            let since = problem.since.as_ref().map_or_else(String::new, |since| format!(" ({since})"));
            let what = format!("{}{since}", shown(problem.text().as_bytes()));
            let what = super::doctor::marked(problem.finding.weight, &what, screen);
            output::say(format!("{what}\n{}\n", screen.hang("    do: ", &problem.finding.next.encode())))?;
        }
    }
    for (name, backup) in sorted.iter().filter_map(|report| Some((&report.name, report.backup.as_ref()?))) {
        // The advice is already printed above.
        let backup = backup::Summary { next: String::new(), ..backup.clone() };
        output::say(format!(
            "\n{}",
            super::backup::answer::text(&backup, &format!("{name}: {}", backup.headline))
        ))?;
    }
    let count = |health| reports.iter().filter(|report| report.health() == health).count();
    output::say(format!(
        "\n{} red, {} amber, {} green\n",
        count(Health::Red),
        count(Health::Amber),
        count(Health::Green)
    ))
}
