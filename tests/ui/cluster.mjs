// Starts clusters on loopback ports for tests.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Timeout for the start of a member. */
const START_MS = 60_000;

export const program = process.env.MAINSTAY_BIN ?? new URL('../../target/bin/mainstay', import.meta.url).pathname;

/** The command for a member of Mainstay. For etcd, it is only the program. */
const OURS = [program, 'server', '--ui'];

/** Ports that are free now. All are held until the last one is known, so no port is returned twice. */
async function freePorts(count) {
  const servers = Array.from({ length: count }, () => net.createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}

export const freePort = async () => (await freePorts(1))[0];

const base64 = (bytes) => Buffer.from(bytes).toString('base64');

/** Repeats `ask` until it returns a true value, which it returns. */
export async function until(what, ask, timeout = START_MS) {
  const end = Date.now() + timeout;
  for (;;) {
    const answer = await Promise.resolve().then(ask).catch(() => false);
    if (answer) return answer;
    if (Date.now() > end) throw new Error(`${what}: not within ${timeout} ms`);
    await new Promise((done) => { setTimeout(done, 25); });
  }
}

export class Cluster {
  /**
   * @param {number} count
   * @param {string[]} [flags] of each member
   * @param {{ command?: string[], between?: (url: string) => Promise<string> }} [how] `command` starts another server; `between`
   *   maps the peer URL of a member to the one that it advertises
   */
  static async start(count, flags = [], { command = OURS, between = async (url) => url } = {}) {
    const cluster = new Cluster();
    Object.assign(cluster, { flags, command });
    cluster.folder = await mkdtemp(join(tmpdir(), 'mainstay-ui-'));
    cluster.members = [];
    const ports = await freePorts(2 * count);
    for (let at = 0; at < count; at += 1) {
      const listens = `http://127.0.0.1:${ports[2 * at]}`;
      cluster.members.push({ name: `m${at}`, url: `http://127.0.0.1:${ports[2 * at + 1]}`, listens, peer: await between(listens) });
    }
    cluster.members.forEach((member) => cluster.run(member));
    try {
      await Promise.all(cluster.members.map(({ url }) => until(`${url} serves`, async () => (await fetch(`${url}/health`)).ok)));
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  run(member) {
    const initial = this.members.map(({ name, peer }) => `${name}=${peer}`).join(',');
    const [path, ...own] = this.command;
    member.process = spawn(path, [
      ...own, '--name', member.name, '--data-dir', join(this.folder, member.name), '--log-level', 'error',
      '--listen-client-urls', member.url, '--advertise-client-urls', member.url,
      '--listen-peer-urls', member.listens, '--initial-advertise-peer-urls', member.peer, '--initial-cluster', initial, ...this.flags,
    ], { stdio: this.command === OURS ? 'inherit' : 'ignore' });
  }

  /** A call through the JSON gateway of the first running member. */
  async call(route, body = {}, token = undefined) {
    const { url } = this.members.find((member) => member.process);
    const response = await fetch(`${url}/v3/${route}`, { method: 'POST', body: JSON.stringify(body), headers: token ? { authorization: token } : {} });
    const reply = await response.json();
    if (!response.ok) throw new Error(`${route}: ${JSON.stringify(reply)}`);
    return reply;
  }

  put(key, value, more = {}, token = undefined) {
    return this.call('kv/put', { key: base64(key), value: base64(value), ...more }, token);
  }

  /** The leader; undefined if there is none. */
  async leader() {
    const status = await this.call('maintenance/status');
    const { members } = await this.call('cluster/member/list');
    const name = members.find(({ ID }) => ID === status.leader)?.name;
    return this.members.find((member) => member.name === name);
  }

  async kill(member) {
    const { process } = member;
    member.process = null;
    // A process that has already ended emits no further `exit` event.
    if (process.exitCode !== null || process.signalCode !== null) return;
    const exited = once(process, 'exit');
    process.kill('SIGKILL');
    await exited;
  }

  /** Writes continuously until the returned function is called. On a slow machine, the rate is lower. */
  load(perSecond) {
    let number = 0;
    let underWay = 0;
    const timer = setInterval(() => {
      if (underWay >= 10) return;
      number += 1;
      underWay += 1;
      this.put(`load/${String(number % 500).padStart(4, '0')}`, `value ${number}`).catch(() => {}).finally(() => { underWay -= 1; });
    }, 1000 / perSecond);
    return () => clearInterval(timer);
  }

  async stop() {
    await Promise.all(this.members.filter((member) => member.process).map((member) => this.kill(member)));
    await rm(this.folder, { recursive: true, force: true });
  }
}
