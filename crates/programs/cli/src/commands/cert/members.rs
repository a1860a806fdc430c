//! Asks each member what it trusts.

use client::{Client, Settings};
use doctor::trust::TrustReport;
use proto::etcdserverpb as pb;
use routes::Route;
use tokio::task::JoinSet;

use super::probe::Probe;
use crate::{commands::space_pages, fail::Done, output::shown};

/// A member that has been started at least once.
pub(super) struct Member {
    pub(super) id: u64,
    pub(super) name: String,
    pub(super) answer: Answer,
    endpoint: String,
    settings: Settings,
}

pub(super) enum Answer {
    Report(Box<TrustReport>),
    /// It runs etcd or release 1.0, so only handshakes show what it trusts.
    NoReport(Probe),
    /// It does not answer, for this reason.
    Silent(String),
}

/// The members, in the order of their names.
pub(super) async fn ask(client: &Client) -> Done<Vec<Member>> {
    let mut asked = JoinSet::new();
    for member in client.member_list(pb::MemberListRequest { linearizable: false }).await?.members {
        // A member serves no client before it has published its addresses.
        let Some(endpoint) = member.client_ur_ls.into_iter().next() else { continue };
        let settings = space_pages::logged_in(client);
        asked.spawn(async move {
            let answer = answer(&endpoint, &settings).await;
            Member { id: member.id, name: member.name, answer, endpoint, settings }
        });
    }
    let mut members = asked.join_all().await;
    members.sort_by_key(Member::label);
    Ok(members)
}

async fn answer(endpoint: &str, settings: &Settings) -> Answer {
    match space_pages::at(endpoint, settings, Route::Trust.path()).await {
        Ok(Some(report)) => Answer::Report(report),
        Ok(None) => Answer::NoReport(Probe { address: endpoint.to_owned(), timeout: settings.dial_timeout }),
        Err(failed) => Answer::Silent(failed.what),
    }
}

impl Member {
    pub(super) fn label(&self) -> String {
        shown(self.name.as_bytes())
    }

    pub(super) fn report(&self) -> Option<&TrustReport> {
        match &self.answer {
            Answer::Report(report) => Some(report),
            Answer::NoReport(_) | Answer::Silent(_) => None,
        }
    }

    pub(super) async fn ask_again(&mut self) {
        self.answer = answer(&self.endpoint, &self.settings).await;
    }
}
