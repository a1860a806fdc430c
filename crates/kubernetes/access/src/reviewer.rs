//! A webhook that reviews tokens or permissions. Its responses are cached for a while.

use std::{
    collections::HashMap,
    path::PathBuf,
    sync::{Mutex, MutexGuard},
    time::{Duration, Instant},
};

use crypto::digest::{SHA256, digest};
use kube_json::{Value, json};
use os::IgnorePoison;

use crate::{
    files::FileError,
    outbound::{Egress, Endpoint},
};

/// Maximum number of cached responses, and maximum size of each.
const ANSWERS_MAX: usize = 8192;
const ANSWER_BYTES_MAX: usize = 16 << 10;

/// The flags of a webhook for authentication or for authorization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReviewerSettings {
    /// A kubeconfig file with the webhook's address.
    pub config: PathBuf,
    /// The version of the reviews.
    pub version: &'static str,
    /// How long a positive response is cached.
    pub keeps_yes: Duration,
    /// How long a negative response is cached.
    pub keeps_no: Duration,
}

pub(crate) struct Reviewer {
    endpoint: Endpoint,
    pub(crate) settings: ReviewerSettings,
    /// The group and the kind of the reviews, and the field of their status that marks a positive response.
    review: [&'static str; 3],
    /// Statuses with their expiry times, keyed by a hash of the request, which may contain a token.
    answers: Mutex<HashMap<Vec<u8>, (Value, Instant)>>,
}

impl Reviewer {
    pub(crate) fn open(
        settings: &ReviewerSettings,
        review: [&'static str; 3],
        egress: &Egress,
    ) -> Result<Reviewer, FileError> {
        let endpoint = Endpoint::of_kubeconfig(&settings.config, egress)?;
        Ok(Reviewer { endpoint, settings: settings.clone(), review, answers: Mutex::default() })
    }

    fn answers(&self) -> MutexGuard<'_, HashMap<Vec<u8>, (Value, Instant)>> {
        self.answers.lock().ignore_poison()
    }

    /// The cached status for this spec, if any.
    pub(crate) fn remembered(&self, spec: &Value) -> Option<Value> {
        let key = key_of(spec);
        self.answers().get(&key).filter(|(_, end)| Instant::now() < *end).map(|(status, _)| status.clone())
    }

    /// The status of a review. Failures are not cached.
    pub(crate) async fn ask(&self, spec: &Value) -> Result<Value, String> {
        if let Some(status) = self.remembered(spec) {
            return Ok(status);
        }
        let [group, kind, yes] = self.review;
        let review = json!({"apiVersion": format!("{group}/{}", self.settings.version), "kind": kind, "metadata": {}, "spec": spec});
        let status =
            self.endpoint.review(&review).await?.get_mut("status").map(Value::take).unwrap_or_default();
        let time = if status[yes] == true { self.settings.keeps_yes } else { self.settings.keeps_no };
        if status.to_string().len() <= ANSWER_BYTES_MAX {
            let key = key_of(spec);
            let now = Instant::now();
            let mut answers = self.answers();
            if answers.len() >= ANSWERS_MAX {
                // A flood of invalid tokens must not evict the valid tokens.
                answers.retain(|_, (status, end)| status[yes] == true && now < *end);
                if answers.len() > ANSWERS_MAX * 3 / 4 {
                    answers.clear();
                }
            }
            answers.insert(key, (status.clone(), now + time));
        }
        Ok(status)
    }
}

fn key_of(spec: &Value) -> Vec<u8> {
    digest(&SHA256, spec.to_string().as_bytes()).as_ref().to_vec()
}
