//! The flow schemas and priority levels that are in effect.

use std::{collections::BTreeMap, sync::Arc};

use http::HeaderValue;
use kube_json::{Value, json};
use kube_model::{
    api::flowcontrol_v1::{FlowSchema, PriorityLevelConfiguration},
    object::{meta, text},
    view::View,
};

use super::{rules::Rule, seats::Limits};
use crate::metrics::flows::{FlowSeries, Flows};

pub(crate) const GROUP: &str = "flowcontrol.apiserver.k8s.io";
pub(crate) const LEVELS: &str = "prioritylevelconfigurations";
pub(crate) const SCHEMAS: &str = "flowschemas";
/// If this annotation is `true`, the server resets the spec of a default object.
pub(crate) const AUTO_UPDATE: &str = "apf.kubernetes.io/autoupdate-spec";
/// The schemas and levels that apply even while their objects are missing.
const MANDATORY: [&str; 2] = ["exempt", "catch-all"];
/// The most seats that one request can take: as a percentage of its level's nominal seats, and as an absolute
/// number.
const WIDTH_PERCENT: u32 = 15;
const WIDTH_MAX: u32 = 100;

/// The default objects of [`LEVELS`] or [`SCHEMAS`], as in Kubernetes.
pub(crate) fn defaults(plural: &str) -> impl Iterator<Item = Value> {
    let rows = include_str!("../../data/default-flows.jsonl").lines();
    let rows = rows.filter_map(|line| serde_json::from_str::<Value>(line).ok());
    rows.filter(move |row| row["resource"] == plural)
        .map(|row| json!({"metadata": {"name": row["name"], "annotations": {AUTO_UPDATE: "true"}}, "spec": row["spec"]}))
}

#[derive(Debug)]
pub(super) struct Config {
    /// Sorted in matching order. Schemas whose priority level is missing are left out.
    pub(super) schemas: Vec<Arc<Schema>>,
    pub(super) levels: BTreeMap<Arc<str>, Limits>,
}

/// The request attribute that distinguishes the flows of a schema.
#[derive(Clone, Copy, Debug)]
pub(super) enum Distinguisher {
    User,
    Namespace,
    Nothing,
    /// The level has one queue, so all its schemas are one flow.
    NotEvenSchema,
}

#[derive(Debug)]
pub(super) struct Schema {
    pub(super) name: String,
    pub(super) level: Arc<str>,
    pub(super) rules: Vec<Rule>,
    pub(super) distinguisher: Distinguisher,
    /// Maximum number of seats for one request.
    pub(super) width_max: u32,
    /// The UIDs of the schema and of its level.
    pub(super) uids: [HeaderValue; 2],
    pub(super) series: FlowSeries,
}

impl Config {
    /// Divides `total` seats among the levels.
    pub(super) fn new(
        total: u32,
        mut levels: Vec<Value>,
        mut schemas: Vec<Value>,
        metrics: &Flows,
    ) -> Config {
        for (objects, plural) in [(&mut levels, LEVELS), (&mut schemas, SCHEMAS)] {
            for name in MANDATORY {
                if objects.iter().all(|object| meta(object).name() != name) {
                    objects.extend(defaults(plural).find(|object| meta(object).name() == name));
                }
            }
        }
        let all_shares = levels.iter().map(|level| shares(PriorityLevelConfiguration::of(level))).sum();
        let levels: BTreeMap<&str, (&Value, Limits)> = levels
            .iter()
            .map(|level| {
                (
                    meta(level).name().get(),
                    (level, limits(PriorityLevelConfiguration::of(level), total, all_shares)),
                )
            })
            .collect();
        schemas.sort_by_cached_key(|own| {
            (FlowSchema::of(own).spec().matching_precedence().get(), meta(own).name().get().to_owned())
        });
        let schemas = schemas.iter().filter_map(|schema| {
            let (level, limits) = levels.get(text(schema, "spec.priorityLevelConfiguration.name"))?;
            Some(Arc::new(Schema::new(schema, level, *limits, metrics)))
        });
        Config {
            schemas: schemas.collect(),
            levels: levels.iter().map(|(name, (_, limits))| ((*name).into(), *limits)).collect(),
        }
    }
}

impl Schema {
    fn new(object: &Value, level: &Value, limits: Limits, metrics: &Flows) -> Schema {
        let spec = FlowSchema::of(object).spec();
        let name = meta(object).name().get();
        let level_name = meta(level).name().get();
        let queues =
            PriorityLevelConfiguration::of(level).spec().limited().limit_response().queuing().queues();
        let uid = |own| HeaderValue::from_str(meta(own).uid().get()).unwrap_or(HeaderValue::from_static(""));
        Schema {
            name: name.to_owned(),
            level: level_name.into(),
            rules: Rule::all_of(spec),
            distinguisher: match spec.distinguisher_method().r#type().get() {
                _ if queues.get() == 1 => Distinguisher::NotEvenSchema,
                "ByUser" => Distinguisher::User,
                "ByNamespace" => Distinguisher::Namespace,
                _ => Distinguisher::Nothing,
            },
            width_max: limits.nominal.saturating_mul(WIDTH_PERCENT).div_ceil(100).clamp(1, WIDTH_MAX),
            uids: [object, level].map(uid),
            series: metrics.of(name, level_name),
        }
    }
}

/// Stored objects are valid, so no number is negative.
fn count(number: i64) -> u64 {
    number.clamp(0, i32::MAX.into()).unsigned_abs()
}

/// Only one of the two parts of the spec is set.
fn shares(level: PriorityLevelConfiguration<'_>) -> u64 {
    let spec = level.spec();
    count(spec.limited().nominal_concurrency_shares().get())
        + count(spec.exempt().nominal_concurrency_shares().get())
}

fn limits(level: PriorityLevelConfiguration<'_>, total: u32, all_shares: u64) -> Limits {
    let spec = level.spec();
    let limited = level.spec().limited();
    let nominal = (u64::from(total) * shares(level)).div_ceil(all_shares.max(1));
    let part = |percent: i64| u32::try_from((nominal * count(percent) + 50) / 100).unwrap_or(u32::MAX);
    let queuing = limited.limit_response().queuing();
    let requests = |queues: i64| {
        usize::try_from(count(queues) * count(queuing.queue_length_limit().get())).unwrap_or(usize::MAX)
    };
    Limits {
        is_exempt: spec.r#type() == "Exempt",
        nominal: part(100),
        lendable: part(limited.lendable_percent().get().max(spec.exempt().lendable_percent().get())),
        borrowable: limited.borrowing_limit_percent().opt().map_or(total, part),
        flow_queue_max: requests(queuing.hand_size().get()),
        queue_max: requests(queuing.queues().get()),
    }
}
