//! `top`: shows the load of a cluster, and refreshes it.
//!
//! The state of members is read the same way as in `status`. Their load comes from the page `/mainstay/top`. Members
//! without that page, such as etcd members, only provide counts. For those members, the load is the difference between
//! two reads of their metrics.

mod keyboard;
mod view;

use std::{
    collections::{BTreeMap, HashMap},
    io::{self, IsTerminal},
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use client::{Client, Interrupt, Settings, prefix_end};
use doctor::{Metrics, Seen};
use serde_json::{Value, json};
use survey::Survey;
use tokio::{task::JoinSet, time::Instant};

pub(crate) use self::view::ORDERS;
use self::{keyboard::Keyboard, view::View};
use super::status;
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, Format, shown},
    table::{Row, Screen},
};

/// Switches to the terminal's alternate screen and hides the cursor. [`LEAVE`] undoes both.
const ENTER: &str = "\x1b[?1049h\x1b[?25l";
const LEAVE: &str = "\x1b[?25h\x1b[?1049l";
/// How long a token is used before the next login. By default, servers accept it for five minutes.
const LOGIN_AGE_MAX: Duration = Duration::from_secs(60);

/// The load of one member, or of several together, per second.
#[derive(Clone, Debug, Default)]
struct Busy {
    /// Keyed by method name.
    methods: BTreeMap<String, Method>,
    /// Keyed by prefix; `None` if the member does not report prefixes, or hides them from this user.
    prefixes: Option<BTreeMap<Vec<u8>, Rate>>,
    clients: Option<BTreeMap<String, Rate>>,
    watchers: i64,
    slow: i64,
    /// The watchers that are furthest behind, if the member reports them to this user.
    slowest: Vec<Slow>,
}

/// A watcher that does not keep up.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Slow {
    client: String,
    /// The watched keys, in words.
    keys: String,
    /// Number of revisions that it has not received.
    behind: i64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Rate {
    all: f64,
    writes: f64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Method {
    rate: f64,
    /// Seconds spent in calls of this method, per second; 0 if unknown.
    busy_seconds: f64,
    slowest_of_100: f64,
}

/// State carried over from one refresh to the next.
#[derive(Default)]
struct Before {
    /// The metric counters at the last refresh, by endpoint.
    counts: HashMap<String, (Instant, Metrics)>,
    /// The settings with a token, and when the login began.
    login: Option<(Instant, Settings)>,
}

/// Shows the load once, or refreshes it until interrupted.
///
/// # Errors
/// If no member can be reached.
pub(crate) async fn run(context: Context) -> Done {
    let interval = Duration::from_nanos(u64::try_from(context.flags.get(flag::INTERVAL)).unwrap_or(0));
    let interval = interval.max(Duration::from_millis(200));
    let mut before = Before::default();
    let mut view = View::new(context.flags.get(flag::SORT), context.flags.get(flag::FILTER))?;
    // Before switching screens, so that errors of the command line remain visible.
    let mut latest = Ok(look(&context, &mut before).await?);
    if context.format != Format::Plain || !io::stdout().is_terminal() || context.flags.get(flag::ONCE) {
        tokio::time::sleep(interval).await;
        let looked = look(&context, &mut before).await?;
        if context.format == Format::Plain {
            return output::say(frame(&looked, &view, usize::MAX));
        }
        let mut rows = rows_of(&looked.2);
        rows.retain(|row| view.shows(&row.cells[1]));
        return output::rows(context.format, &["KIND", "NAME", "PER SECOND", "WRITES"], rows);
    }
    let mut interrupt =
        Interrupt::new().map_err(|error| Failed::new(format!("signals cannot be caught: {error}")))?;
    let mut keyboard = Keyboard::new();
    output::say(ENTER)?;
    loop {
        let mut next = std::pin::pin!(async {
            tokio::time::sleep(interval).await;
            look(&context, &mut before).await
        });
        // Keys must also work during a refresh, which is slow if members are down.
        latest = loop {
            draw(&context, &latest, &view).inspect_err(|_| output::eprint_text(LEAVE))?;
            tokio::select! {
                () = interrupt.wait() => return output::say(LEAVE),
                keys = keyboard.next() => if view.press(&keys).is_break() { return output::say(LEAVE) },
                next = &mut next => break next,
            }
        };
    }
}

/// The members, a summary line, and the load of all members together.
type Looked = (Vec<Seen>, String, Busy);

/// Fills the terminal. An error is shown too, since the cluster may recover.
fn draw(context: &Context, latest: &Done<Looked>, view: &View) -> Done {
    let height = rustix::termios::tcgetwinsize(io::stdout()).ok().map(|size| usize::from(size.ws_row));
    let room = height.filter(|rows| *rows > 0).unwrap_or(24) - 1;
    let text = latest
        .as_ref()
        .map_or_else(|failed| failed.render(&context.cluster), |looked| frame(looked, view, room));
    let lines: String = text.lines().take(room).flat_map(|line| [line, "\x1b[K\n"]).collect();
    output::say(format!("\x1b[H{lines}{}\x1b[J", view.footer()))
}

fn frame((seen, line, busy): &Looked, view: &View, height: usize) -> String {
    let screen = Screen::of_stdout();
    let head = format!("{}\n\n{}", screen.hang("", line), status::table_of(seen, screen));
    let tables = view.text(busy, screen, height.saturating_sub(head.lines().count()));
    head + &tables
}

/// The rows for formats that programs read.
fn rows_of(busy: &Busy) -> Vec<Row> {
    let row = |kind: &str, name: String, all: f64, writes: f64| {
        Row::new(
            [
                ("kind", json!(kind)),
                ("name", json!(name)),
                ("per_second", json!(all)),
                ("writes_per_second", json!(writes)),
            ],
            vec![kind.to_owned(), shown(name.as_bytes()), format!("{all:.1}"), format!("{writes:.1}")],
        )
    };
    let methods = busy.methods.iter().map(|(name, method)| row("method", name.clone(), method.rate, 0.0));
    let prefixes = busy.prefixes.iter().flatten();
    let prefixes = prefixes.map(|(name, rate)| row("prefix", shown(name), rate.all, rate.writes));
    let clients = busy.clients.iter().flatten();
    let clients = clients.map(|(name, rate)| row("client", name.clone(), rate.all, rate.writes));
    let slowest = busy.slowest.iter().map(|Slow { client, keys, behind }| {
        Row::new(
            [
                ("kind", json!("slow watcher")),
                ("name", json!(client)),
                ("keys", json!(keys)),
                ("behind", json!(behind)),
            ],
            vec!["slow watcher".into(), format!("{} of {keys}", shown(client.as_bytes()))],
        )
    });
    methods.chain(prefixes).chain(clients).chain(slowest).collect()
}

/// The command's settings, plus a token for fetching pages as the command's user.
pub(super) async fn as_user(context: &Context) -> Done<Settings> {
    let settings = context.settings()?;
    let token = Client::open(&settings).await?.token();
    Ok(Settings { token, ..settings })
}

async fn look(context: &Context, before: &mut Before) -> Done<Looked> {
    // Each login costs the cluster a password hash and a log entry, so several refreshes share a login.
    let login = before.login.take().filter(|(since, _)| since.elapsed() < LOGIN_AGE_MAX);
    let (since, settings) = match login {
        Some(login) => login,
        None => (Instant::now(), as_user(context).await?),
    };
    let survey = Survey::take(&settings, context.flags.get(flag::HTTP_ENDPOINTS)).await?;
    if survey.is_blind() {
        return Err(Failed::of_survey(&survey));
    }
    let seen = &survey.seen;
    let mut asked = JoinSet::new();
    for one in seen.iter().filter(|one| one.status.is_ok()) {
        let endpoint = one.endpoint.clone();
        let settings = settings.clone();
        // A member that hangs must not delay the others beyond the timeout.
        let timeout = context.timeout();
        asked.spawn(async move {
            let page = tokio::time::timeout(timeout, pages(&endpoint, &settings)).await;
            (page.unwrap_or(Page::None), endpoint)
        });
    }
    let mut all = Busy::default();
    for (page, endpoint) in asked.join_all().await {
        match page {
            Page::Top(top) => add(&mut all, &read(&top)),
            Page::Metrics(text) => {
                let now = (Instant::now(), Metrics::read(&text));
                if let Some((at, old)) = before.counts.get(&endpoint) {
                    add(&mut all, &between(old, &now.1, now.0.duration_since(*at)));
                }
                before.counts.insert(endpoint, now);
            }
            Page::None => {}
        }
    }
    // After a refusal, the next read logs in again, since the token may have become invalid.
    before.login = seen.iter().all(|one| one.status.is_ok()).then_some((since, settings));
    let line = context.header() + &status::line_of(&survey, Screen::of_stdout());
    Ok((survey.seen, line, all))
}

enum Page {
    Top(Value),
    Metrics(String),
    None,
}

async fn pages(endpoint: &str, settings: &Settings) -> Page {
    if let Ok(text) = client::get_page(endpoint, settings, "/mainstay/top").await
        && let Ok(top) = serde_json::from_str(&text)
    {
        return Page::Top(top);
    }
    client::get_page(endpoint, settings, "/metrics").await.map_or(Page::None, Page::Metrics)
}

/// Parses the page `/mainstay/top`. Missing fields count as 0 or empty.
fn read(top: &Value) -> Busy {
    let number = |value: &Value| value.as_f64().unwrap_or(0.0);
    let rate =
        |one: &Value| Rate { all: number(&one["per_second"]), writes: number(&one["writes_per_second"]) };
    let method = |one: &Value| {
        let rate = number(&one["per_second"]);
        let method = Method {
            rate,
            busy_seconds: number(&one["mean_seconds"]) * rate,
            slowest_of_100: number(&one["slowest_of_100_seconds"]),
        };
        Some((one["method"].as_str()?.to_owned(), method))
    };
    let prefixes = top["prefixes"].as_array().map(|all| {
        let one = |one: &Value| Some((STANDARD.decode(one["prefix"].as_str()?).ok()?, rate(one)));
        all.iter().filter_map(one).collect()
    });
    let clients = top["clients"].as_array().map(|all| {
        all.iter().filter_map(|one| Some((one["client"].as_str()?.to_owned(), rate(one)))).collect()
    });
    Busy {
        methods: top["methods"].as_array().into_iter().flatten().filter_map(method).collect(),
        prefixes,
        clients,
        watchers: top["watchers"]["all"].as_i64().unwrap_or(0),
        slow: top["watchers"]["slow"].as_i64().unwrap_or(0),
        slowest: top["watchers"]["slowest"].as_array().into_iter().flatten().filter_map(read_slow).collect(),
    }
}

fn read_slow(one: &Value) -> Option<Slow> {
    let bytes = |name: &str| STANDARD.decode(one[name].as_str()?).ok();
    let key = bytes("key")?;
    let end = bytes("range_end")?;
    let keys = match end.as_slice() {
        [] => shown(&key),
        [0] => format!("{} and all later keys", shown(&key)),
        end if end == prefix_end(&key) => format!("{}*", shown(&key)),
        end => format!("{} to {}", shown(&key), shown(end)),
    };
    Some(Slow { client: one["client"].as_str()?.to_owned(), keys, behind: one["behind"].as_i64()? })
}

fn between(old: &Metrics, now: &Metrics, time: Duration) -> Busy {
    let seconds = time.as_secs_f64().max(0.001);
    let gauge = |name: &str| now.value(name).unwrap_or(0.0) as i64;
    let [before, after] = [old, now].map(|page| page.sums("grpc_server_handled_total", "grpc_method"));
    let methods = after.iter().filter_map(|(name, count)| {
        let rate = (count - before.get(name).copied().unwrap_or(0.0)) / seconds;
        (rate > 0.0).then(|| (name.clone(), Method { rate, ..Method::default() }))
    });
    Busy {
        methods: methods.collect(),
        watchers: gauge("etcd_debugging_mvcc_watcher_total"),
        slow: gauge("etcd_debugging_mvcc_slow_watcher_total"),
        ..Busy::default()
    }
}

/// Adds the load of another member.
fn add(all: &mut Busy, one: &Busy) {
    for (name, method) in &one.methods {
        let sum = all.methods.entry(name.clone()).or_default();
        sum.rate += method.rate;
        sum.busy_seconds += method.busy_seconds;
        sum.slowest_of_100 = sum.slowest_of_100.max(method.slowest_of_100);
    }
    let sum = |sum: &mut Rate, rate: &Rate| {
        sum.all += rate.all;
        sum.writes += rate.writes;
    };
    for (prefix, rate) in one.prefixes.iter().flatten() {
        sum(all.prefixes.get_or_insert_default().entry(prefix.clone()).or_default(), rate);
    }
    for (client, rate) in one.clients.iter().flatten() {
        sum(all.clients.get_or_insert_default().entry(client.clone()).or_default(), rate);
    }
    if one.prefixes.is_some() {
        all.prefixes.get_or_insert_default();
    }
    all.watchers += one.watchers;
    all.slow += one.slow;
    all.slowest.extend(one.slowest.iter().cloned());
    all.slowest.sort_by_key(|slow| std::cmp::Reverse(slow.behind));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_added_up() {
        let page = json!({
            "methods": [{"method": "Put", "per_second": 10.0, "mean_seconds": 0.002, "slowest_of_100_seconds": 0.005}],
            "watchers": {
                "all": 2, "slow": 1,
                "slowest": [{"key": "YS8=", "range_end": "YTA=", "client": "ann at 10.0.0.7", "behind": 9}],
            },
            "prefixes": [{"prefix": STANDARD.encode("a/"), "per_second": 3.0, "writes_per_second": 1.0}],
            "clients": null,
        });
        let mut all = Busy::default();
        add(&mut all, &read(&page));
        add(&mut all, &read(&page));
        assert_eq!(all.methods["Put"], Method { rate: 20.0, busy_seconds: 0.04, slowest_of_100: 0.005 });
        assert_eq!(all.prefixes.unwrap()[&b"a/"[..]], Rate { all: 6.0, writes: 2.0 });
        assert!(all.clients.is_none() && (all.watchers, all.slow) == (4, 2));
        let slow = Slow { client: "ann at 10.0.0.7".into(), keys: "a/*".into(), behind: 9 };
        assert_eq!(all.slowest, [slow.clone(), slow]);
    }

    #[test]
    fn the_load_of_etcd_is_computed_from_two_readings() {
        let page = |count: u32| {
            Metrics::read(&format!(
                "# TYPE x\ngrpc_server_handled_total{{grpc_code=\"OK\",grpc_method=\"Put\"}} {count}\n\
                 grpc_server_handled_total{{grpc_code=\"Unknown\",grpc_method=\"Put\"}} 1\netcd_debugging_mvcc_watcher_total 3\n"
            ))
        };
        let busy = between(&page(10), &page(30), Duration::from_secs(2));
        assert_eq!((busy.methods["Put"].rate, busy.methods.len(), busy.watchers), (10.0, 1, 3));
    }
}
