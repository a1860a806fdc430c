//! Asks other members for the size of their databases: a Mainstay member at its peer URL, and an etcd member at its
//! metrics endpoint, which needs no authentication.

use std::{fmt, time::Duration};

use client::Endpoint;
use proto::etcdserverpb::Member;
use routes::Route;
use types::MemberId;

use super::rules::Size;

/// Timeout for each request.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The connections to other members.
pub(super) struct Others {
    questions: peer::Questions,
    client: client::Settings,
}

/// A member's response. The strings are error messages.
pub(super) enum Answer {
    Size(Size),
    /// It answers at its peer URL, but its size cannot be read.
    Unknown(String),
    Silent(String),
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Size(size) => size.fmt(f),
            Answer::Unknown(error) | Answer::Silent(error) => f.write_str(error),
        }
    }
}

impl Others {
    pub(super) fn new(questions: peer::Questions, tls: client::Tls) -> Others {
        let client = client::Settings {
            tls,
            dial_timeout: TIMEOUT,
            request_timeout: Some(TIMEOUT),
            ..client::Settings::default()
        };
        Others { questions, client }
    }

    pub(super) async fn ask(&self, member: &Member) -> Answer {
        let page = match self.questions.page(MemberId(member.id), Route::Facts.path(), TIMEOUT).await {
            Ok(page) => page,
            Err(error) => return Answer::Silent(error.to_string()),
        };
        let facts = page.and_then(|page| serde_json::from_slice::<doctor::Report>(&page).ok());
        if let Some(facts) = facts.filter(|facts| facts.db_bytes > 0) {
            return Answer::Size(Size::new(facts.db_bytes, facts.db_bytes_in_use, facts.quota_bytes));
        }
        let mut last = "it has no client URL".to_owned();
        for url in &member.client_ur_ls {
            let page = async { client::fetch(&Endpoint::parse(url, false)?, &self.client, "/metrics").await };
            match page.await.map(|page| size_in_metrics(&page, member.id)) {
                Ok(Some(size)) => return Answer::Size(size),
                Ok(None) => last = format!("{url}/metrics does not report this member's size"),
                Err(error) => last = format!("{url}/metrics: {error}"),
            }
        }
        Answer::Unknown(last)
    }
}

/// The page must come from the expected member: an advertised `localhost` can lead to a different member.
fn size_in_metrics(page: &str, id: u64) -> Option<Size> {
    let page = doctor::Metrics::read(page);
    let value = |name| page.value(name).map(|number| number as i64);
    page.labelled("etcd_server_id", "server_id", &format!("{id:x}"))?;
    Some(Size::new(
        value("etcd_mvcc_db_total_size_in_bytes")?,
        value("etcd_mvcc_db_total_size_in_use_in_bytes")?,
        value("etcd_server_quota_backend_bytes")?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_complete_page_of_the_member_counts() {
        let page = "# HELP etcd_mvcc_db_total_size_in_bytes Size.\netcd_mvcc_db_total_size_in_bytes 4.194304e+06\n\
            etcd_mvcc_db_total_size_in_use_in_bytes 20480\netcd_server_id{server_id=\"a1\"} 1\n\
            etcd_server_quota_backend_bytes 2.147483648e+09\n";
        assert_eq!(size_in_metrics(page, 0xa1), Some(Size::new(4 << 20, 20480, 2 << 30)));
        assert_eq!(size_in_metrics(page, 0xa2), None);
        assert_eq!(size_in_metrics(&page.replace("quota", "other"), 0xa1), None);
    }
}
