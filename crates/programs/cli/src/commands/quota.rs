//! `quota`: writes the keys that hold limits, and lists limits with their use.

use advice::{advice, mainstay};
use client::Client;
use cmdline::{typed::Text, words};
use proto::etcdserverpb::{self as pb, compare, request_op::Request as Operation};
use quota::{Amount, Gauge, Ignored, Limit, Name, Report, Resource, RuleStatus, Scope, Target};
use routes::Route;
use serde_json::json;
use survey::{Answer, pages, quotas::rule_keys};

use crate::{
    change::Goal,
    context::Context,
    fail::{Done, Failed},
    flag, kv,
    output::{self, Format, shown},
    table::Row,
};

const FLAGS: [(Text, Resource); 5] = [
    (flag::BYTES, Resource::Bytes),
    (flag::KEYS_MAX, Resource::Keys),
    (flag::WRITE_RATE, Resource::WriteRate),
    (flag::LEASES, Resource::Leases),
    (flag::WATCHES, Resource::Watches),
];
/// Maximum number of attempts to change a limit that others change at the same time.
const ATTEMPTS: usize = 5;

pub(crate) async fn set(context: Context) -> Done {
    let target = target(&context)?;
    let changes = changes(&context, &target)?;
    context.announce();
    let client = context.connect().await?;
    let limit = write(&client, &target, &changes).await?;
    let goal = verify(&client, &target, &limit).await;
    let amounts: Vec<String> =
        limit.0.iter().map(|(resource, amount)| amount_text(*resource, *amount)).collect();
    let text = if amounts.is_empty() {
        format!("{target} has no limit\n")
    } else {
        format!("{target} is limited to {}\n", amounts.join(", "))
    };
    let mut row = target_row(&target);
    row.fields.insert("limit".into(), json!(limit.to_string()));
    output::one(context.format, row, text)?;
    goal.reached()
}

pub(crate) async fn remove(context: Context) -> Done {
    let target = target(&context)?;
    let request = pb::DeleteRangeRequest { key: target.key().into(), ..Default::default() };
    let deleted = context.connect().await?.delete(request).await.map_err(for_root)?.deleted;
    if deleted == 0 && !context.flags.get(flag::IF_EXISTS) {
        return Err(Failed::new(format!("{target} has no limit")).next(mainstay!("quota list")));
    }
    output::one(context.format, target_row(&target), format!("{target} has no limit now\n"))
}

pub(crate) async fn list(context: Context) -> Done {
    let client = context.connect().await?;
    let report = match context.page(&client, Route::Quotas.path(), rule_keys()).await? {
        Some(report) => report,
        None => {
            output::eprint_text("Warning: this server does not enforce limits\n");
            stored(&client).await?
        }
    };
    for Ignored { key, reason } in &report.ignored {
        output::eprint_text(&usertext::escape::controls(format!(
            "Warning: {key} is not enforced: {reason}\n"
        )));
    }
    if report.rules.is_empty() && context.format == Format::Plain {
        return output::say("no limits\n");
    }
    let heads = ["NAME", "SCOPE", "LIMIT", "USED", "USE", "FULLEST", "REFUSED"];
    output::rows(context.format, &heads, report.rules.iter().flat_map(rows).collect())
}

fn target(context: &Context) -> Done<Target> {
    let user = context.flags.get(flag::FOR_USER);
    let is_each = context.flags.get(flag::EACH);
    match (user.is_empty(), context.args.is_empty()) {
        (true, false) => Ok(Target {
            scope: if is_each { Scope::Each } else { Scope::Prefix },
            name: Name(context.bytes(0)),
        }),
        (false, true) if !is_each => Ok(Target { scope: Scope::User, name: Name(words::to_bytes(user)) }),
        (false, _) => Err(Failed::misused("--for-user cannot be used with a prefix or --each")),
        (true, true) => {
            Err(Failed::misused("a prefix or --for-user is needed").next("'' is the prefix of all keys"))
        }
    }
}

/// The amounts that the flags set; `None` for one that is removed.
fn changes(context: &Context, target: &Target) -> Done<Vec<(Resource, Option<Amount>)>> {
    let mut changes = Vec::new();
    for (flag, resource) in FLAGS.into_iter().filter(|(flag, _)| context.flags.changed(*flag)) {
        if !resource.fits(target.scope) {
            return Err(Failed::misused(format!("--{flag} cannot be set for {target}")).next(
                "--bytes, --keys and --write-rate for a prefix; --leases and --watches with --for-user NAME",
            ));
        }
        let amount =
            Some(context.flags.get(flag)).filter(|text| *text != "none").map(|text| resource.parse(text));
        changes
            .push((resource, amount.transpose().map_err(|why| Failed::misused(format!("--{flag}: {why}")))?));
    }
    if changes.is_empty() {
        let example = if target.scope == Scope::User { Resource::Leases } else { Resource::Bytes };
        return Err(Failed::misused("no limit is given").next(target.raise_command(example)));
    }
    Ok(changes)
}

/// Changes the stored limit, and returns it. A value that cannot be read is replaced.
async fn write(client: &Client, target: &Target, changes: &[(Resource, Option<Amount>)]) -> Done<Limit> {
    let key = bytes::Bytes::from(target.key());
    for _ in 0..ATTEMPTS {
        let read = client.range(pb::RangeRequest { key: key.clone(), ..Default::default() }).await;
        let stored = read.map_err(for_root)?.kvs.pop().unwrap_or_default();
        let mut limit = Limit::of_pair(&key, &stored.value).map(|(_, limit)| limit).unwrap_or_default();
        for (resource, amount) in changes {
            match amount {
                Some(amount) => limit.0.insert(*resource, *amount),
                None => limit.0.remove(resource),
            };
        }
        let operation = if limit.0.is_empty() {
            Operation::RequestDeleteRange(pb::DeleteRangeRequest { key: key.clone(), ..Default::default() })
        } else {
            let value = limit.to_string().into();
            Operation::RequestPut(pb::PutRequest { key: key.clone(), value, ..Default::default() })
        };
        let unchanged = pb::Compare {
            key: key.clone(),
            target: compare::CompareTarget::Mod.into(),
            target_union: Some(compare::TargetUnion::ModRevision(stored.mod_revision)),
            ..Default::default()
        };
        let success = vec![pb::RequestOp { request: Some(operation) }];
        let txn = pb::TxnRequest { compare: vec![unchanged], success, failure: Vec::new() };
        if client.txn(txn).await.map_err(for_root)?.succeeded {
            return Ok(limit);
        }
    }
    Err(Failed::new(format!("the limit of {target} is being changed by others"))
        .next("the same command again"))
}

fn for_root(error: client::Error) -> Failed {
    match error.reason() {
        Some(client::Reason::PermissionDenied) => {
            Failed::from(error).next("a user with the role root; only root changes limits")
        }
        _ => error.into(),
    }
}

/// Finds out where a limit that was just set has no effect, or is exceeded already.
async fn verify(client: &Client, target: &Target, limit: &Limit) -> Goal {
    let mut goal = Goal::new();
    if limit.0.is_empty() {
        return goal;
    }
    let say = |text: String| output::eprint_text(&usertext::escape::controls(format!("Warning: {text}\n")));
    if target.scope != Scope::User && target.name.0.contains(&b'*') {
        say("* is no wildcard: the limit is for keys that have this character. --each limits each child of a prefix".into());
    }
    let seen = survey::members(client).await.unwrap_or_else(|error| {
        say(format!("it is not known whether the members enforce limits: {}", survey::describe(&error)));
        Vec::new()
    });
    let mut exceeded = None;
    let answers = pages::of_each::<Report>(&seen, &survey::logged_in(client), Route::Quotas).await;
    for (member, answer) in seen.iter().zip(answers) {
        match answer {
            Answer::Given(Some(report)) => exceeded = exceeded.or_else(|| first_exceeded(report, target, limit)),
            Answer::Given(None) => goal.left(
                format!(
                    "the limit is stored, but member {} runs etcd or an earlier release, and does not enforce limits",
                    member.label()
                ),
                "replace it with this release; the limit then applies there too",
            ),
            Answer::Down(_) => {}
            Answer::Unknown(why) => {
                say(format!("it is not known whether {} enforces limits: {why}", member.title()));
            }
        }
    }
    if let Some(Gauge { resource, used, child, .. }) = exceeded {
        let name = child.map_or_else(|| target.to_string(), |child| child.to_string());
        let what = format!("{name} has {} already, so more is refused from now on", resource.format(used));
        // An unset variable in a script gives this prefix, and the limit then stops every writer of the cluster.
        if target.scope == Scope::Prefix && target.name.0.is_empty() {
            goal.left(
                format!("the limit is stored, and applies to all keys: {what}"),
                advice!("a higher limit, or `{}`", mainstay!("quota remove ''")),
            );
        } else {
            say(what);
        }
    }
    if limit.0.values().any(|amount| amount.resolve(None).is_none()) {
        for (one, _) in doctor::states(&seen).filter(|(_, status)| status.quota_bytes < 0) {
            say(format!(
                "{} has no --quota-backend-bytes, so a percentage limits nothing there",
                one.title()
            ));
        }
    }
    if target.scope == Scope::User {
        let name = String::from_utf8_lossy(&target.name.0).into_owned();
        if client.auth_status(pb::AuthStatusRequest {}).await.is_ok_and(|status| !status.enabled) {
            say("limits of users have no effect until authentication is enabled".to_owned());
        } else if let Err(error) = client.user_get(pb::AuthUserGetRequest { name }).await {
            say(format!("{target}: {}", Failed::from(error).what));
        }
    }
    goal
}

/// The first resource of which a member counts more than this limit allows.
fn first_exceeded(report: Report, target: &Target, limit: &Limit) -> Option<Gauge> {
    let rules =
        report.rules.into_iter().filter(|rule| rule.target == *target && rule.limit == limit.to_string());
    rules.flat_map(|rule| rule.gauges).find(|gauge| gauge.used > gauge.max)
}

/// The limits as they are stored, without their use.
async fn stored(client: &Client) -> Done<Report> {
    let mut report = Report::default();
    kv::pages(client, rule_keys(), 0, |pairs, _| {
        for pair in pairs {
            match Limit::of_pair(&pair.key, &pair.value) {
                Ok((target, limit)) => {
                    report.rules.push(RuleStatus {
                        target,
                        limit: limit.to_string(),
                        gauges: Vec::new(),
                        refusals: 0,
                    });
                }
                Err(reason) => report.ignored.push(Ignored { key: Name(pair.key.to_vec()), reason }),
            }
        }
        Ok(())
    })
    .await?;
    Ok(report)
}

fn amount_text(resource: Resource, amount: Amount) -> String {
    match amount {
        Amount::Absolute(amount) => resource.format(amount),
        Amount::Share(_) => format!("{amount} of the quota"),
    }
}

fn target_row(target: &Target) -> Row {
    let scope = target.scope.name();
    let mut row = Row::new([("scope", json!(scope))], vec![shown(&target.name.0), scope.to_owned()]);
    kv::put_bytes(&mut row.fields, "name", &target.name.0);
    row
}

/// One row for each limited resource.
fn rows(rule: &RuleStatus) -> Vec<Row> {
    let row = |(resource, amount): (Resource, Amount)| {
        let gauge = rule.gauges.iter().find(|gauge| gauge.resource == resource);
        let max = gauge.map(|gauge| gauge.max).or(amount.resolve(None));
        let mut row = target_row(&rule.target);
        let fields = [
            ("resource", json!(resource)),
            ("limit", json!(max)),
            ("set_to", json!(amount.to_string())),
            ("used", json!(gauge.map(|gauge| gauge.used))),
            ("refusals", json!(rule.refusals)),
        ];
        row.fields.extend(fields.map(|(name, value)| (name.to_owned(), value)));
        row.cells.push(match (amount, max) {
            (Amount::Share(_), Some(max)) => format!("{} ({amount})", resource.format(max)),
            _ => amount_text(resource, amount),
        });
        let Some(Gauge { used, max, child, .. }) = gauge else {
            row.cells.extend(["-", "-", "", "-"].map(str::to_owned));
            return row;
        };
        let percent = format!("{:.0}%", *used as f64 * 100.0 / (*max).max(1) as f64);
        let fullest = child.as_ref().map_or_else(String::new, |child| shown(&child.0));
        row.cells.extend([resource.format(*used), percent, fullest, rule.refusals.to_string()]);
        if let Some(child) = child {
            kv::put_bytes(&mut row.fields, "fullest", &child.0);
        }
        row
    };
    rule.limit.parse::<Limit>().unwrap_or_default().0.into_iter().map(row).collect()
}
