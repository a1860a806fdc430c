// Runs `mainstay fleet` on 50 clusters of Mainstay and etcd, six of which have a fault: `npm run fleet`.
//
// It takes a minute. It needs Go, openssl, and etcd's binaries in tests/interop/bin.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, utimes, writeFile } from 'node:fs/promises';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { promisify } from 'node:util';

import { Cluster, freePort, program, until } from './cluster.mjs';

const run = promisify(execFile);
const SINGLES = 45;
/** Number of clusters that start at once. */
const AT_ONCE = 4;
/** More entries than a member may be behind. */
const ENTRIES = 5600;
const TIMEOUT_FLAGS = ['--timeout', '60s'];

const interop = new URL('../interop/', import.meta.url).pathname;
const etcd = (version) => ({ command: [join(interop, 'bin', `etcd-${version}`)] });
const folder = await mkdtemp(join(tmpdir(), 'mainstay-fleet-'));
/** Closed at the end. */
const proxies = [];

/** The member that new entries reach a few bytes at a time. */
const slow = { id: '' };

/** A proxy before the peer URL of a member. It delays only new entries for the slow member, which therefore remains a follower. */
async function proxy(url) {
  const { port: to } = new URL(url);
  const server = net.createServer((from) => {
    const target = net.connect(Number(to), '127.0.0.1');
    let asked = '';
    from.on('data', (data) => { if (asked.length < 4096) asked += data.toString('latin1'); });
    from.pipe(target);
    const waiting = [];
    const pass = setInterval(() => {
      while (waiting.length > 0 && !isSlow()) from.write(waiting.shift());
      if (waiting.length === 0) return;
      from.write(waiting[0].subarray(0, 20));
      waiting[0] = waiting[0].subarray(20);
      if (waiting[0].length === 0) waiting.shift();
    }, 500);
    const isSlow = () => slow.id !== '' && new RegExp(`^GET /raft/stream/msgapp/${slow.id}`).test(asked);
    target.on('data', (data) => {
      if (waiting.length > 0 || isSlow()) waiting.push(data);
      else from.write(data);
    });
    const end = () => { clearInterval(pass); from.destroy(); target.destroy(); };
    for (const socket of [from, target]) socket.on('error', end).on('close', end);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  proxies.push(server);
  return `http://127.0.0.1:${server.address().port}`;
}

/** The clusters by name. */
const clusters = new Map();

/** Starts clusters, a few at once. */
async function start(plans) {
  const waiting = [...plans];
  await Promise.all(Array.from({ length: AT_ONCE }, async () => {
    for (let next = waiting.shift(); next; next = waiting.shift()) {
      const [name, count, flags, how] = next;
      clusters.set(name, await Cluster.start(count, flags, how));
    }
  }));
}

/** A member whose certificate expires in a week. */
async function certified() {
  const [cert, key] = ['cert.pem', 'key.pem'].map((name) => join(folder, name));
  const generator = join((await run('go', ['env', 'GOROOT'])).stdout.trim(), 'src/crypto/tls/generate_cert.go');
  // Only the last quarter of a certificate's life counts as soon.
  const hours = Math.round((Date.now() - Date.UTC(2020, 0, 1)) / 3_600_000) + 7 * 24;
  await run('go', ['run', generator, '--host=127.0.0.1', '--ca', '--ecdsa-curve=P256', '--start-date=Jan 1 00:00:00 2020', `--duration=${hours}h`], { cwd: folder });
  const secure = `https://127.0.0.1:${await freePort()}`;
  return { secure, cert, flags: ['--cert-file', cert, '--key-file', key, '--listen-client-urls', secure, '--advertise-client-urls', secure] };
}

/** Builds an etcd that reports the version of a release that can corrupt data. */
async function unsafe() {
  const path = join(folder, 'etcd-3.5.2');
  const flags = '-s -w -X go.etcd.io/etcd/api/v3/version.Version=3.5.2';
  await run('go', ['build', '-trimpath', `-ldflags=${flags}`, '-o', path, './cmd/etcd'], { cwd: join(interop, 'etcd35'), env: { ...process.env, CGO_ENABLED: '0' } });
  return { command: [path] };
}

const begun = Date.now();
const seconds = () => `${((Date.now() - begun) / 1000).toFixed(0)} s`;
try {
  const tls = await certified();
  const plans = [
    ['one more loss', 3, [], etcd('3.6')],
    ['a member lags', 3, [], { between: proxy }],
    ['three of etcd', 3, [], etcd('3.7')],
    ['three', 3, []],
    ['three more', 3, []],
    ['the quota is full', 1, ['--quota-backend-bytes', String(1 << 20)], etcd('3.7')],
    ['the certificate expires', 1, []],
    ['the backup is old', 1, []],
    ['the release is unsafe', 1, [], await unsafe()],
  ];
  for (let at = plans.length - 5; at < SINGLES; at += 1) plans.push([`single ${at}`, 1, [], at % 2 === 0 ? {} : etcd(['3.5', '3.6', '3.7'][at % 3])]);
  await start(plans);
  console.log(`${seconds()}: ${clusters.size} clusters run`);

  const of = (name) => clusters.get(name);
  // Restarts the member with TLS for its clients.
  const certificate = of('the certificate expires');
  await certificate.kill(certificate.members[0]);
  certificate.flags = tls.flags;
  certificate.run(certificate.members[0]);
  const reaches = (url) => new Promise((done) => {
    const socket = net.connect(Number(new URL(url).port), '127.0.0.1', () => { socket.destroy(); done(true); });
    socket.on('error', () => done(false));
  });
  await until('the member serves TLS', () => reaches(tls.secure));

  await of('one more loss').kill(of('one more loss').members[2]);
  const full = of('the quota is full');
  for (let at = 0; at < 40; at += 1) await full.put(`fill/${at}`, 'x'.repeat(64 << 10)).catch(() => {});
  await until('the alarm is raised', async () => ((await full.call('maintenance/alarm')).alarms ?? []).length > 0);
  await mkdir(join(folder, 'backups'));
  await writeFile(join(folder, 'backups', 'old.db.gz'), gzipSync('old'));
  await utimes(join(folder, 'backups', 'old.db.gz'), new Date('2026-01-01'), new Date('2026-01-01'));

  const lagging = of('a member lags');
  const leader = await lagging.leader();
  const follower = lagging.members.find((member) => member !== leader);
  const { members } = await lagging.call('cluster/member/list');
  slow.id = BigInt(members.find(({ name }) => name === follower.name).ID).toString(16);
  // Writes through the leader, because the follower does not answer clients now.
  const writes = async (from) => { for (let at = from; at < ENTRIES; at += 16) await put(leader.url, `entry/${at % 100}`); };
  await Promise.all(Array.from({ length: 16 }, (_, from) => writes(from)));
  console.log(`${seconds()}: six have a fault`);

  const file = {
    clusters: [...clusters].map(([name, cluster]) => ({
      name,
      endpoints: name === 'the certificate expires' ? [tls.secure] : cluster.members.map(({ url }) => url),
      ...(name === 'the certificate expires' ? { cacert: tls.cert } : {}),
      ...(name === 'the backup is old' ? { backup: 'backups' } : {}),
    })),
  };
  await writeFile(join(folder, 'clusters.yaml'), JSON.stringify(file));
  const asked = Date.now();
  const { stdout } = await run(program, ['fleet', 'clusters.yaml', '-o', 'json', ...TIMEOUT_FLAGS], { cwd: folder, maxBuffer: 1 << 24 })
    .catch((error) => { if (error.code === 3) return error; throw error; });
  console.log(`${seconds()}: fleet took ${Date.now() - asked} ms`);
  const reports = JSON.parse(stdout);
  const faults = reports.filter(({ troubles }) => troubles.length > 0).map(({ name, health, troubles }) => [name, health, ...troubles.map(({ what }) => what)]);
  faults.sort(([a], [b]) => a.localeCompare(b));
  const expected = [
    ['a member lags', 'amber', new RegExp(`^member ${follower.name} is [5-9]\\d\\d\\d entries behind$`)],
    ['one more loss', 'red', /^member m2 does not answer: /],
    ['the backup is old', 'red', /^the newest backup is too old$/],
    ['the certificate expires', 'amber', /^the certificate expires in [67] days \(m0\)$/],
    ['the quota is full', 'red', /^the database is full: alarm NOSPACE /],
    ['the release is unsafe', 'red', /^member m0 runs 3\.5\.2, which can corrupt data when it crashes$/],
  ];
  console.log(faults.map((fault) => `  ${fault.join(': ')}`).join('\n'));
  assert.deepEqual([reports.length, faults.length], [SINGLES + 5, expected.length]);
  expected.forEach(([name, health, what], at) => {
    assert.deepEqual(faults[at].slice(0, 2), [name, health]);
    assert.equal(faults[at].length, name === 'the quota is full' ? 4 : 3);
    assert.match(faults[at][2], what);
  });
  console.log('each is named, and nothing else');
} finally {
  await Promise.all([...clusters.values()].map((cluster) => cluster.stop()));
  proxies.forEach((server) => server.close());
  await rm(folder, { recursive: true, force: true });
}

async function put(url, key) {
  const body = JSON.stringify({ key: Buffer.from(key).toString('base64'), value: 'eA==' });
  const response = await fetch(`${url}/v3/kv/put`, { method: 'POST', body });
  if (!response.ok) throw new Error(await response.text());
  await response.arrayBuffer();
}
