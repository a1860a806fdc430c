//! The commands of our own scripts.
//!
//! `run` executes one command per line. It hides the details, and only prints refused commands, answered
//! reads, and the state of every node. It supports the commands of the interaction scripts, and these:
//!
//! - `change NODE v4 r1 [transition=...]`: proposes a conf change
//! - `read NODE NAME`: requests a linearizable read
//! - `split NODE...`: these nodes can only reach each other; `lose KIND NODE`: messages of one kind to a node
//!   are lost; `heal`: ends both
//! - `restart NODE`: restarts a node with its stored state
//! - `report-snapshot NODE ABOUT delivered=...`: reports to a leader whether a snapshot was delivered
//!
//! Outside of `run`, `config NODE` prints the configuration. All other commands are those of the interaction
//! scripts.

use bytes::Bytes;
use consensus::RoleKind;

use crate::scripts::{
    datadriven::{Case, parse_line},
    env::{Env, Node},
    interaction::{self, execute, first, propose_conf_change},
};

type Outcome = Result<(), String>;

pub(crate) fn handle(env: &mut Env, case: &Case) -> String {
    match case.command.as_str() {
        "run" => run(env, &case.input),
        "config" => env.node(first(case)).raw.status().config.to_string(),
        _ => interaction::handle(env, case),
    }
}

fn run(env: &mut Env, lines: &str) -> String {
    let mut out = String::new();
    let level = env.set_level("none").expect("it is a level");
    for line in lines.lines() {
        if let Err(error) = step(env, &parse_line(line)) {
            out.push_str(&format!("{line}: {error}\n"));
        }
        env.print_logs();
    }
    env.restore_level(level);
    for (id, read) in env.answered_reads.drain(..) {
        out.push_str(&format!(
            "read {} at {id}: index {}\n",
            String::from_utf8_lossy(&read.context),
            read.index
        ));
    }
    out.extend(env.nodes.iter().map(summary));
    out
}

fn step(env: &mut Env, case: &Case) -> Outcome {
    match case.command.as_str() {
        "change" => {
            let words: Vec<&str> =
                case.args[1..].iter().filter(|arg| arg.values.is_empty()).map(|arg| &*arg.key).collect();
            let input = words.join(" ");
            propose_conf_change(env, &Case { input, args: case.args.clone(), ..parse_line("change") })
        }
        "read" => {
            let name = Bytes::copy_from_slice(case.args[1].key.as_bytes());
            env.node(first(case)).raw.read_index(name);
            Ok(())
        }
        "split" => {
            env.network.split(case.numbers());
            Ok(())
        }
        "lose" => {
            env.network.lose(&case.args[0].key, case.args[1].key.parse().expect("a node"));
            Ok(())
        }
        "heal" => {
            env.network.heal();
            Ok(())
        }
        "restart" => env.restart(first(case)),
        "report-snapshot" => {
            let [on, about] = case.numbers()[..] else { panic!("two nodes") };
            env.node(on).raw.report_snapshot(about, case.value("delivered") == Some("true"));
            Ok(())
        }
        _ => execute(env, case),
    }
}

/// Formats a line with the role, the term, the last entry as `term/index`, the commit index, and the applied
/// payloads.
fn summary(node: &Node) -> String {
    let status = node.raw.status();
    let basic = status.basic;
    let soft = status.basic.soft_state;
    let role = match soft.role {
        RoleKind::Leader => "leader",
        RoleKind::Candidate => "candidate",
        RoleKind::PreCandidate => "pre-candidate",
        RoleKind::Follower if status.config.voters.contains(basic.id) => "follower",
        RoleKind::Follower => "non-voter",
    };
    let of = if soft.leader == 0 || soft.leader == basic.id {
        String::new()
    } else {
        format!(" of {}", soft.leader)
    };
    let last_term = node.raw.term(basic.last_index).unwrap_or_default();
    let applied = golang::quote_bytes(&node.raw.store().newest.data);
    let id = basic.id;
    let term = basic.hard_state.term;
    let last = basic.last_index;
    let commit = basic.hard_state.commit;
    format!("{id}: {role}{of}, term {term}, log {last_term}/{last}, commit {commit}, applied {applied}\n")
}
