//! The floor is a lower bound for the `everyday` load: the cost of its messages and syncs on this machine,
//! without a store.
//!
//! Three processes with one thread each answer the same clients over the same TLS. They send each other the
//! messages that raft needs for an update and for a linearizable get, and sync as often as a member must.
//! They store no keys, validate nothing and hold no elections: the first process is the leader.

mod clients;
mod files;
mod wire;

use std::{
    collections::VecDeque,
    future::poll_fn,
    io::{Read, Write},
    path::Path,
    task::{Context, Poll},
    time::Duration,
};

use anyhow::{Context as _, Result, bail};
use bytes::{Buf, BufMut, Bytes};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::{Interval, MissedTickBehavior, interval, sleep},
};

use self::{
    clients::{Call, Client},
    files::Files,
    wire::{Tls, Wire},
};
use crate::load;

/// The command that makes this program a process of the floor.
pub(crate) const COMMAND: &str = "floor";
/// The default of `--heartbeat-interval`.
const TICK: Duration = Duration::from_millis(100);
/// A member commits to its database every 500 ms while writes keep arriving.
const TICKS_PER_COMMIT: u64 = 5;
const FOLLOWERS: usize = 2;

const PROPOSE: u8 = 0;
const APPEND: u8 = 1;
const APPENDED: u8 = 2;
const COMMIT: u8 = 3;
const READ: u8 = 4;
const READ_CONFIRMED: u8 = 5;
const HEARTBEAT: u8 = 6;
const HEARTBEAT_ANSWER: u8 = 7;
/// A message has a kind, a number, and the length of its data.
const HEAD_BYTES: usize = 1 + 8 + 4;

/// Runs one process, with the flags of a member, until it is killed.
pub(crate) fn run(flags: &[&str]) -> Result<()> {
    let flag = |name: &str| {
        let value = flags.iter().find_map(|flag| flag.strip_prefix(name)?.strip_prefix('='));
        value.with_context(|| format!("the floor needs {name}"))
    };
    let address = |url: &str| url.rsplit('/').next().unwrap_or_default().to_owned();
    let number: u8 = flag("--name")?.trim_start_matches('m').parse()?;
    let tls = Tls::read(Path::new(flag("--cert-file")?).parent().context("no directory")?)?;
    let files = Files::create(Path::new(flag("--data-dir")?))?;
    load::blocking(async {
        let listener = TcpListener::bind(address(flag("--listen-client-urls")?)).await?;
        let leader = address(flag("--initial-cluster")?.split(',').next().unwrap_or_default());
        let peers = if number == 0 {
            accept(&leader, &tls).await?
        } else {
            let outgoing = dial(&leader, number, &tls).await?;
            vec![Peer { outgoing, incoming: dial(&leader, number, &tls).await? }]
        };
        report_health(&address(flag("--listen-metrics-urls")?))?;
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut member = Member { number, peers, files, ticks, ticked: 0, client: None, log: Log::default() };
        loop {
            tokio::select! {
                biased;
                ended = poll_fn(|cx| member.poll(cx)) => return ended,
                accepted = listener.accept() => member.client = Some(Client::accept(accepted?.0, &tls).await?),
            }
        }
    })
}

/// The connections to another process. In etcd's peer protocol, each one carries messages in one direction only,
/// so TCP cannot piggyback its acknowledgements on replies.
struct Peer {
    incoming: Wire,
    outgoing: Wire,
}

/// The followers, in the order of their numbers.
async fn accept(address: &str, tls: &Tls) -> Result<Vec<Peer>> {
    let listener = TcpListener::bind(address).await?;
    let mut wires = Vec::new();
    for _ in 0..2 * FOLLOWERS {
        let mut stream = tls.accept(listener.accept().await?.0).await?;
        wires.push((stream.read_u8().await?, Wire::new(stream)));
    }
    // The sort is stable, and a follower first dials the connection on which it sends.
    wires.sort_by_key(|(number, _)| *number);
    let mut wires = wires.into_iter().map(|(_, wire)| wire);
    Ok(std::iter::from_fn(|| Some(Peer { incoming: wires.next()?, outgoing: wires.next()? })).collect())
}

/// One connection of a follower.
async fn dial(leader: &str, number: u8, tls: &Tls) -> Result<Wire> {
    for _ in 0..1000 {
        if let Ok(socket) = TcpStream::connect(leader).await {
            let mut stream = tls.connect(socket).await?;
            stream.write_u8(number).await?;
            stream.flush().await?;
            return Ok(Wire::new(stream));
        }
        sleep(Duration::from_millis(10)).await;
    }
    bail!("nothing listens at {leader}")
}

fn report_health(address: &str) -> Result<()> {
    let listener = std::net::TcpListener::bind(address)?;
    std::thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            // The health checker retries after a failure.
            let _ = socket.read(&mut [0; 1024]).and_then(|_| socket.write_all(br#"{"health":"true"}"#));
        }
    });
    Ok(())
}

#[derive(Default)]
struct Log {
    /// For each entry after `applied`, the process that received it from a client.
    origins: VecDeque<u8>,
    applied: u64,
    /// The last entry that a follower has synced. The leader syncs its own log before it reads the acknowledgement.
    acknowledged: u64,
    /// Each get on the leader needs one heartbeat round. `rounds` counts the rounds started, `confirmed` the
    /// rounds answered.
    rounds: u64,
    confirmed: u64,
}

struct Member {
    number: u8,
    peers: Vec<Peer>,
    files: Files,
    ticks: Interval,
    ticked: u64,
    client: Option<Client>,
    log: Log,
}

impl Member {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        while let Some(call) = self.client.as_mut().and_then(|client| client.next_call(cx)) {
            match call {
                Call::Update(data) => self.take(self.number, PROPOSE, 0, &data),
                Call::Get => self.take(self.number, READ, 0, &[]),
            }
        }
        for peer in 0..self.peers.len() {
            self.peers[peer].incoming.read(cx)?;
            while let Some((kind, number, data)) = next_message(&mut self.peers[peer].incoming) {
                self.take(peer as u8 + 1, kind, number, &data);
            }
        }
        while self.ticks.poll_tick(cx).is_ready() {
            self.ticked += 1;
            if self.ticked.is_multiple_of(TICKS_PER_COMMIT) {
                self.files.commit()?;
            }
            if self.number == 0 {
                self.send(HEARTBEAT, 0, &[]);
            }
        }
        self.flush(cx)?;
        // Sync only after the appends were sent to the followers, so that all processes sync in parallel.
        if self.files.sync_log()? && self.number != 0 {
            self.send(APPENDED, self.log.applied + self.log.origins.len() as u64, &[]);
            self.flush(cx)?;
        }
        Poll::Pending
    }

    fn take(&mut self, from: u8, kind: u8, number: u64, data: &[u8]) {
        match kind {
            PROPOSE | READ if self.number != 0 => self.send(kind, 0, data),
            PROPOSE => {
                self.send(APPEND, from.into(), data);
                self.take(from, APPEND, from.into(), data);
            }
            APPEND => {
                self.files.append(data);
                self.log.origins.push_back(number as u8);
            }
            APPENDED if number > self.log.acknowledged => {
                self.log.acknowledged = number;
                self.send(COMMIT, number, &[]);
                self.take(from, COMMIT, number, &[]);
            }
            COMMIT => {
                for origin in self.log.origins.drain(..(number - self.log.applied) as usize) {
                    self.log.applied += 1;
                    if let Some(client) = &mut self.client {
                        client.applied(self.log.applied as i64, origin == self.number);
                    }
                }
            }
            // The leader and the follower that asks are a quorum.
            READ if from != 0 => put_message(&mut self.peers[usize::from(from - 1)], READ_CONFIRMED, 0, &[]),
            READ => {
                self.log.rounds += 1;
                self.send(HEARTBEAT, self.log.rounds, &[]);
            }
            HEARTBEAT => self.send(HEARTBEAT_ANSWER, number, &[]),
            HEARTBEAT_ANSWER => {
                while self.log.confirmed < number {
                    self.log.confirmed += 1;
                    self.take(from, READ_CONFIRMED, 0, &[]);
                }
            }
            READ_CONFIRMED => self.client.iter_mut().for_each(Client::answer_get),
            _ => {}
        }
    }

    /// The leader sends to all followers, and a follower to the leader.
    fn send(&mut self, kind: u8, number: u64, data: &[u8]) {
        self.peers.iter_mut().for_each(|peer| put_message(peer, kind, number, data));
    }

    fn flush(&mut self, cx: &mut Context<'_>) -> Result<()> {
        self.peers.iter_mut().try_for_each(|peer| peer.outgoing.write(cx))?;
        self.client.take_if(|client| client.write(cx).is_err());
        Ok(())
    }
}

fn put_message(peer: &mut Peer, kind: u8, number: u64, data: &[u8]) {
    let wire = &mut peer.outgoing;
    wire.output.put_u8(kind);
    wire.output.put_u64(number);
    wire.output.put_u32(data.len() as u32);
    wire.output.put_slice(data);
}

fn next_message(wire: &mut Wire) -> Option<(u8, u64, Bytes)> {
    let mut head = wire.input.get(..HEAD_BYTES)?;
    let kind = head.get_u8();
    let number = head.get_u64();
    let len = head.get_u32() as usize;
    wire.input.get(..HEAD_BYTES + len)?;
    Some((kind, number, wire.input.split_to(HEAD_BYTES + len).freeze().slice(HEAD_BYTES..)))
}
