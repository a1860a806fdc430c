//! The path of the commands that change something: plan, ask, apply, verify.
//!
//! A command looks at the live cluster, and describes what it will do in a [`Plan`]. Asking turns the plan into a [`Goal`].
//! The command then applies its changes, looks at the cluster again, and notes in the goal whatever is not as planned.
//! Exit code 0 then comes from [`Goal::reached`]. A command that is one request, such as `put`, takes its reply as the proof.

#[cfg_attr(not(feature = "kubernetes"), path = "change/readable/absent.rs")]
pub(crate) mod readable;

use std::io::{self, IsTerminal};

use advice::Advice;
use client::Client;
use proto::etcdserverpb as pb;

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, shown},
};

/// Members that are named in a question, at most.
const NAMES_MAX: usize = 7;

/// What a command is going to do.
#[derive(Debug)]
pub(crate) struct Plan {
    summary: String,
    /// What could not be checked beforehand. It is reported, and refuses nothing.
    unchecked: Vec<String>,
    is_question: bool,
}

impl Plan {
    /// A plan that needs the user's consent. `summary` continues "not done: ".
    pub(crate) fn new(summary: impl Into<String>) -> Plan {
        Plan { summary: summary.into(), unchecked: Vec::new(), is_question: true }
    }

    /// Asks only if `is_risky`. A dry run shows the plan in either case.
    #[must_use]
    pub(crate) fn asks_if(self, is_risky: bool) -> Plan {
        Plan { is_question: is_risky, ..self }
    }

    /// Notes something that the user may not check, or that did not answer.
    pub(crate) fn not_checked(&mut self, what: impl Into<String>) {
        self.unchecked.push(what.into());
    }

    /// Asks for consent unless `--yes` is given, and names the cluster, if the command has one. `None` for a dry run.
    ///
    /// # Errors
    /// When the answer is not yes. Without a terminal, it is no.
    pub(crate) async fn ask(self, context: &Context, cluster: Option<&Client>) -> Done<Option<Goal>> {
        for what in &self.unchecked {
            tell(&format!("Not checked: {what}\n"));
        }
        let is_dry = context.flags.get(flag::DRY_RUN);
        if !is_dry && (!self.is_question || context.flags.get(flag::YES)) {
            return Ok(Some(Goal::new()));
        }
        if let Some(client) = cluster {
            let named = context.named().map(|entry| format!("context {}, ", entry.name)).unwrap_or_default();
            tell(&format!("In {named}{}:\n", cluster_name(client).await));
        }
        let summary = self.summary;
        if is_dry {
            tell(&format!("dry run: {summary}\n"));
            return Ok(None);
        }
        if !io::stdin().is_terminal() {
            return Err(Failed::misused(format!("not done: {summary}")).next("the same command with --yes"));
        }
        tell(&format!("{summary}\nContinue? [y/N] "));
        // The connections stay alive while the user thinks.
        let answer = tokio::task::spawn_blocking(|| io::stdin().lines().next()?.ok()).await;
        match answer.ok().flatten().as_deref().map(str::trim) {
            Some(word) if ["y", "yes"].iter().any(|yes| word.eq_ignore_ascii_case(yes)) => {
                Ok(Some(Goal::new()))
            }
            _ => Err(Failed::new("not done")),
        }
    }
}

/// What a command must reach, as the list of what its check has found undone.
#[derive(Debug, Default)]
#[must_use = "a command ends with `Goal::reached`"]
pub(crate) struct Goal {
    /// What is left, and how to finish it.
    left: Vec<(String, Advice)>,
}

impl Goal {
    /// The goal of a command that does not ask.
    pub(crate) fn new() -> Goal {
        Goal::default()
    }

    /// Notes something that is not as planned, or that could not be verified. The command goes on with its other work.
    pub(crate) fn left(&mut self, what: impl Into<String>, how_to_finish: impl Into<Advice>) {
        self.left.push((what.into(), how_to_finish.into()));
    }

    /// Notes the error at which the work has stopped, with its own remedy before `how_to_finish`.
    pub(crate) fn stopped(&mut self, failed: Failed, how_to_finish: impl Into<Advice>) {
        self.left(failed.what, Advice::join([failed.next, how_to_finish.into()], "; "));
    }

    /// # Errors
    /// All that is left, and how to finish.
    pub(crate) fn reached(self) -> Done {
        let mut whats = Vec::new();
        let mut hows = Vec::new();
        for (what, how) in self.left {
            whats.push(what);
            if !how.is_empty() && !hows.contains(&how) {
                hows.push(how);
            }
        }
        if whats.is_empty() {
            return Ok(());
        }
        // Further lines are indented like the first, after "Error: " and "Try:   ".
        const BREAK: &str = "\n       ";
        Err(Failed::new(format!("not done: {}", whats.join(BREAK))).next(Advice::join(hows, BREAK)))
    }
}

/// The cluster's id, its members and the addresses at which it was reached.
async fn cluster_name(client: &Client) -> String {
    let endpoints = client.settings().endpoints.join(",");
    let Ok(list) = client.member_list(pb::MemberListRequest { linearizable: false }).await else {
        return format!("the cluster at {endpoints}");
    };
    let named = list.members.iter().filter(|member| !member.name.is_empty());
    let mut names: Vec<String> = named.map(|member| shown(member.name.as_bytes())).collect();
    names.sort();
    if names.len() > NAMES_MAX {
        names.truncate(NAMES_MAX);
        names.push("...".to_owned());
    }
    let id = list.header.unwrap_or_default().cluster_id;
    format!("cluster {id:x} ({}) at {endpoints}", names.join(", "))
}

/// Writes to standard error a text that may quote a server.
fn tell(text: &str) {
    output::eprint_text(&usertext::escape::controls(text.to_owned()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_goal_names_all_that_is_left_and_each_cure_once() {
        assert!(Goal::new().reached().is_ok());
        let mut goal = Goal::new();
        goal.left("m2 is down", "start it");
        goal.left("m3 is down", "start it");
        goal.left("m1 is full", "delete keys");
        let failed = goal.reached().unwrap_err();
        assert_eq!(failed.code, crate::fail::FAILED);
        assert_eq!(
            failed.text(),
            "Error: not done: m2 is down\n       m3 is down\n       m1 is full\nTry:   start it\n       delete keys\n"
        );
    }
}
