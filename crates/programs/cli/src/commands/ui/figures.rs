//! What a member would tell its page, from a [`Survey`]. For members without charts of their own, such as etcd's, the metrics are
//! recorded here.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use client::{Client, Reason, get_page};
use doctor::{Depth, Id, Metrics, Quorum, Seen, states};
use http::Response;
use os::IgnorePoison;
use proto::etcdserverpb as pb;
use routes::Route;
use serde_json::{Value, json};
use survey::{
    Survey, http_ports, logged_in,
    pages::{self, usage_path},
};
use tokio::time::{MissedTickBehavior, interval, sleep};
use webpage::{
    data::{cluster, data, incidents, page},
    series::{KEY_METHODS, Ring, STEP, Totals},
};

use crate::{
    commands::{du, status::events},
    context::Context,
    fail::{Done, Failed},
    flag,
    kv::Span,
};

/// Pause between two surveys, as in `top`.
const PAUSE: Duration = Duration::from_secs(2);
const CHILDREN_MAX: usize = 100;

pub(super) struct Figures {
    pub(super) client: Client,
    http_endpoints: String,
    latest: Mutex<Done<Arc<Look>>>,
    /// By the id of the member.
    recorded: Mutex<BTreeMap<u64, Ring>>,
}

struct Look {
    /// The leader first, or else a member that answers.
    seen: Vec<Seen>,
    cluster: Value,
}

impl Figures {
    /// Fails if no member answers, or the user is refused.
    pub(super) async fn open(context: &Context) -> Done<Figures> {
        let client = context.connect().await?;
        let latest = Mutex::new(Ok(look(context, &client).await?));
        Ok(Figures {
            client,
            http_endpoints: context.flags.get(flag::HTTP_ENDPOINTS).to_owned(),
            latest,
            recorded: Mutex::default(),
        })
    }

    fn latest(&self) -> Done<Arc<Look>> {
        self.latest.lock().ignore_poison().clone()
    }

    /// Returns only when the password is no longer valid, which no retry mends.
    pub(super) async fn follow(&self, context: &Context) -> Failed {
        loop {
            sleep(PAUSE).await;
            let next = look(context, &self.client).await;
            match next {
                Err(failed) if failed.reason == Some(Reason::AuthenticationFailed) => return failed,
                next => *self.latest.lock().ignore_poison() = next,
            }
        }
    }

    pub(super) async fn record(&self) {
        let mut steps = interval(STEP);
        steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            steps.tick().await;
            let seen = self.latest().map(|look| look.seen.clone()).unwrap_or_default();
            let without_charts = states(&seen).filter(|(_, report)| report.depth < Depth::Whole);
            let mut addresses: BTreeMap<_, _> =
                without_charts.map(|(one, _)| (one.id, one.endpoint.clone())).collect();
            let (settings, ids) = (self.client.settings(), Vec::from_iter(addresses.keys().copied()));
            addresses.extend(http_ports::addresses(settings, &self.http_endpoints, &ids).await);
            let pages =
                BTreeMap::from_iter(pages::texts(settings, addresses.into_iter(), Route::Metrics).await);
            let mut recorded = self.recorded.lock().ignore_poison();
            recorded.retain(|id, _| seen.is_empty() || seen.iter().any(|one| one.id == *id));
            for id in ids {
                recorded.entry(id).or_default();
            }
            recorded.iter_mut().for_each(|(id, ring)| {
                ring.push(Instant::now(), pages.get(id).map(|page| totals(&Metrics::read(page))));
            });
        }
    }

    /// A page below `/ui/data/`.
    pub(super) async fn data(&self, name: &str) -> Done<Option<Response<Bytes>>> {
        let look = self.latest()?;
        Ok(match name {
            "cluster" => Some(data(&look.cluster)),
            "checks" => Some(data(&json!({ "findings": look.cluster["findings"] }))),
            "backups" => self.of_member(Route::Backups.path(), Span::below(Vec::new())).await?,
            "history" => {
                let own = pages::available::<Value>(self.client.settings(), &look.seen, Route::Series).await;
                let recorded = self.recorded.lock().ignore_poison();
                let all = recorded.iter().map(|(id, ring)| (*id, ring.series(Instant::now()))).chain(own);
                let members: Value = all.map(|(id, series)| (Id(id).to_string(), series)).collect();
                Some(data(&json!({ "step": STEP.as_secs(), "members": members })))
            }
            "incidents" => Some(data(&incidents(survey::records(&look.seen, self.client.settings()).await))),
            _ => None,
        })
    }

    pub(super) async fn usage(&self, query: &str) -> Done<Response<Bytes>> {
        let prefix = query.strip_prefix("prefix=").and_then(|text| URL_SAFE_NO_PAD.decode(text).ok());
        let prefix = prefix.ok_or_else(|| Failed::new("the prefix is not valid"))?;
        let span = || Span::below(prefix.clone());
        match self.of_member(&usage_path(&prefix, CHILDREN_MAX), span()).await? {
            Some(page) => Ok(page),
            None => Ok(data(&json!(
                du::by_reading(&self.client, span().request(), prefix.len(), CHILDREN_MAX).await?
            ))),
        }
    }

    pub(super) async fn top(&self) -> Done<Response<Bytes>> {
        Ok(self
            .of_member(Route::Top.path(), Span::below(Vec::new()))
            .await?
            .unwrap_or_else(|| data(&json!({}))))
    }

    /// A page about some keys, from the first member that has it.
    async fn of_member(&self, path: &str, keys: Span) -> Done<Option<Response<Bytes>>> {
        let look = self.latest()?;
        for (one, _) in states(&look.seen).filter(|(_, report)| report.depth == Depth::Whole) {
            match get_page(&one.endpoint, &logged_in(&self.client), path).await {
                Ok(text) => return Ok(Some(page(text.into()))),
                Err(error) if error.reason() == Some(Reason::PageNotFound) => {}
                Err(error) => {
                    // The error of a call says more than the status of a page.
                    self.client
                        .range(pb::RangeRequest { count_only: true, serializable: true, ..keys.request() })
                        .await?;
                    return Err(error.into());
                }
            }
        }
        Ok(None)
    }
}

async fn look(context: &Context, client: &Client) -> Done<Arc<Look>> {
    if client.token().is_some() {
        // Any call renews a token that has expired. The survey reports what else is wrong.
        let request = pb::RangeRequest { key: vec![0].into(), serializable: true, ..Default::default() };
        if let Err(error) = client.range(request).await
            && error.reason() == Some(Reason::AuthenticationFailed)
        {
            return Err(error.into());
        }
    }
    let settings = logged_in(client);
    let survey = Survey::take(&settings, context.flags.get(flag::HTTP_ENDPOINTS)).await?;
    if survey.is_blind() {
        return Err(Failed::of_survey(&survey));
    }
    let Survey { mut seen, found, .. } = survey;
    let leader = Quorum::of(&seen).leader;
    seen.sort_by_key(|one| (one.report().is_none(), Some(one.id) != leader));
    let named = context.named().map(|entry| &entry.name);
    let fields = json!({
        "self": seen.first().map(|one| Id(one.id)),
        "cluster": states(&seen).next().map(|(_, report)| report.cluster).unwrap_or_default(),
        "events": events::ask(&settings, &seen).await.unwrap_or_default(),
        "backups": doctor::backup_of(&seen).is_some(),
        "local": {
            "context": named,
            "user": context.flags.get(flag::USER).split(':').next(),
        },
    });
    Ok(Arc::new(Look { cluster: cluster(&seen, found, &context.cluster, fields), seen }))
}

/// etcd has the durations of requests only with `--metrics extensive`.
fn totals(page: &Metrics) -> Totals {
    let count = |name| page.value(name).unwrap_or(0.0) as u64;
    let requests = |name| {
        let sums = page.sums(name, "grpc_method");
        KEY_METHODS.iter().filter_map(|method| sums.get(*method)).sum::<f64>()
    };
    Totals {
        writes: count("etcd_mvcc_put_total").saturating_add(count("etcd_mvcc_delete_total")),
        reads: count("etcd_mvcc_range_total"),
        requests: requests("grpc_server_handling_seconds_count") as u64,
        request_seconds: requests("grpc_server_handling_seconds_sum"),
        syncs: page.histogram("etcd_disk_wal_fsync_duration_seconds"),
        db_bytes: count("etcd_mvcc_db_total_size_in_bytes").cast_signed(),
    }
}
