//! Asks each member what it trusts.

use client::{Client, Settings};
use doctor::{Cause, Seen, trust::TrustReport};
use routes::Route;
use survey::pages;

use super::probe::Probe;
use crate::fail::Done;

/// A member that has been started at least once.
pub(super) struct Member {
    pub(super) id: u64,
    pub(super) name: String,
    pub(super) answer: Answer,
    seen: Seen,
    settings: Settings,
}

pub(super) enum Answer {
    Report(Box<TrustReport>),
    /// It runs etcd or release 1.0, so only handshakes show what it trusts.
    NoReport(Probe),
    /// It is down, or cannot be asked, for this reason.
    Silent(String),
}

impl Answer {
    fn of(page: survey::Answer<Option<Box<TrustReport>>>, seen: &Seen, settings: &Settings) -> Answer {
        match page {
            survey::Answer::Given(Some(report)) => Answer::Report(report),
            survey::Answer::Given(None) => {
                Answer::NoReport(Probe { address: seen.endpoint.clone(), timeout: settings.dial_timeout })
            }
            survey::Answer::Down(why) | survey::Answer::Unknown(why) => Answer::Silent(why),
        }
    }
}

/// The members, in the order of their names.
pub(super) async fn ask(client: &Client) -> Done<Vec<Member>> {
    let mut seen = survey::members(client).await?;
    seen.retain(|one| one.cause() != Some(Cause::NotStarted));
    let settings = survey::logged_in(client);
    let pages = pages::of_each(&seen, &settings, Route::Trust).await;
    let member = |(seen, page): (Seen, _)| Member {
        id: seen.id,
        name: seen.name.clone(),
        answer: Answer::of(page, &seen, &settings),
        seen,
        settings: settings.clone(),
    };
    Ok(seen.into_iter().zip(pages).map(member).collect())
}

impl Member {
    pub(super) fn label(&self) -> String {
        self.seen.label()
    }

    pub(super) fn report(&self) -> Option<&TrustReport> {
        match &self.answer {
            Answer::Report(report) => Some(report),
            Answer::NoReport(_) | Answer::Silent(_) => None,
        }
    }

    pub(super) async fn ask_again(&mut self) {
        let page = pages::of_member(&self.seen, &self.settings, Route::Trust.path()).await;
        self.answer = Answer::of(page, &self.seen, &self.settings);
    }
}
