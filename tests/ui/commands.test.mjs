// Tests `fleet` and `debug` with clusters that have faults and secrets, and the certificates for browsers.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { copyFile, mkdtemp, mkdir, readFile, rm, stat, utimes, writeFile } from 'node:fs/promises';
import https from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { after, before, test } from 'node:test';
import { gunzipSync } from 'node:zlib';

import { isAccessible, launch, tab } from './browser.mjs';
import { Cluster, program, until } from './cluster.mjs';

let folder;
let clusters = {};

before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'mainstay-fleet-'));
  // The clusters start one after the other. On a slow machine, starting them in parallel would not be faster
  // and could cause timeouts.
  clusters.well = await Cluster.start(1);
  clusters['<b>at risk</b>'] = await Cluster.start(3);
  clusters.full = await Cluster.start(1, ['--quota-backend-bytes', String(1 << 20)]);
  clusters.stale = await Cluster.start(1);
  await clusters['<b>at risk</b>'].kill(clusters['<b>at risk</b>'].members[2]);
  await until('the database is full', async () => {
    for (let at = 0; at < 40; at += 1) await clusters.full.put(`fill/${Date.now()}/${at}`, 'x'.repeat(64 << 10));
    return false;
  }, 1).catch(() => {});
  await until('the alarm is raised', async () => ((await clusters.full.call('maintenance/alarm')).alarms ?? []).length > 0);
  await mkdir(join(folder, 'backups'));
  await writeFile(join(folder, 'backups', 'old.db.gz'), gzipSync('old'));
  await utimes(join(folder, 'backups', 'old.db.gz'), new Date('2026-01-01'), new Date('2026-01-01'));
  const all = Object.entries(clusters).map(([name, cluster]) => ({
    name, endpoints: cluster.members.map(({ url }) => url), ...(name === 'stale' ? { backup: 'backups' } : {}),
  }));
  await writeFile(join(folder, 'clusters.yaml'), JSON.stringify({ clusters: all }));
});

after(async () => {
  await Promise.all(Object.values(clusters).map((cluster) => cluster.stop()));
  await rm(folder, { recursive: true, force: true });
});

const tool = (name, ...args) => new Promise((done) => {
  execFile(name, args, { cwd: folder }, (error, stdout, stderr) => done({ code: error?.code ?? 0, stdout, stderr }));
});
const run = (...args) => tool(program, ...args);

/** The output of a process up to a text that it must contain. */
const said = (child, wanted) => new Promise((done, fail) => {
  let text = '';
  child.stdout.on('data', (more) => {
    text += more;
    if (text.includes(wanted)) done(text);
  });
  child.on('exit', () => fail(new Error(`it has ended, and said: ${text}`)));
});

/** Ends a process and waits for it, so that its files are gone before the folder is removed. */
async function end(child) {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const ended = once(child, 'exit');
  child.kill();
  await ended;
}

/** On a busy machine, a healthy member may take long to answer. */
const TIMEOUT_FLAGS = ['--timeout', '60s'];

test('fleet names each fault, and nothing else', async () => {
  const { code, stdout } = await run('fleet', 'clusters.yaml', '-o', 'json', ...TIMEOUT_FLAGS);
  assert.equal(code, 3);
  const found = Object.fromEntries(JSON.parse(stdout).map(({ name, health, troubles }) => [name, [health, ...troubles.map(({ what }) => what.replace(/(does not answer|database uses).*/, '$1'))]]));
  assert.deepEqual(found, {
    well: ['green'],
    '<b>at risk</b>': ['red', 'member m2 does not answer'],
    full: ['red', 'the database is full: alarm NOSPACE (m0)', 'the database uses'],
    stale: ['red', 'the newest backup is too old'],
  });
  assert.match(JSON.parse(stdout).find(({ name }) => name === 'well').releases.join(), /^[1-9]\d*\.\d+\.\d+$/);
  const { stdout: text } = await run('fleet', 'clusters.yaml', ...TIMEOUT_FLAGS);
  assert.match(text, /3 red, 0 amber, 1 green\n$/);
});

test('fleet shows them on a page', async () => {
  const serving = execFile(program, ['fleet', 'clusters.yaml', '--listen', '127.0.0.1:0', ...TIMEOUT_FLAGS], { cwd: folder });
  let browser;
  try {
    const [url] = (await said(serving, '/discovery')).match(/http:\/\/\S+/);
    browser = await launch();
    const page = await tab(browser, { width: 360, expected: /ERR_CONNECTION_REFUSED/ });
    await page.goto(url);
    await page.getByRole('heading', { name: '3 of 4 clusters need attention' }).waitFor();
    await page.getByText(/3 failing, 0 with warnings, 1 healthy\. Last checked at .* UTC/).waitFor();
    await page.getByRole('heading', { name: '<b>at risk</b>' }).waitFor();
    assert.equal(await page.getByRole('link', { name: 'well' }).getAttribute('href'), `${clusters.well.members[0].url}/ui/`);
    await isAccessible(page, 'the fleet');
    const targets = await (await fetch(`${url}discovery`)).json();
    assert.equal(targets.length, 4);
    const refresh = () => page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
    await page.locator('h1').evaluate((headline) => { headline.textContent = 'old'; });
    await refresh();
    await page.getByRole('heading', { name: 'need attention' }).waitFor();
    assert.equal(await page.getByRole('alert').count(), 0);
    await end(serving);
    await refresh();
    await page.getByRole('alert').getByText('the results below are old').waitFor();
    assert.match(await page.title(), /^No answer/);
    assert.deepEqual(page.faults, []);
  } finally {
    await browser?.close();
    await end(serving);
  }
});

test('what commands show fits a terminal of 80 columns', async () => {
  const cluster = clusters['<b>at risk</b>'];
  await Promise.all(Array.from({ length: 64 }, (_, at) => cluster.put(`/registry/a-resource-with-a-long-name.example/${at}`, 'x')));
  const endpoints = `--endpoints ${cluster.members[0].url}`;
  for (const command of [`status ${endpoints}`, `top --once --interval 6s ${endpoints}`, `doctor ${endpoints}`, 'fleet clusters.yaml']) {
    const text = await new Promise((done) => {
      const shell = `stty cols 80 rows 40; ${program} ${command} ${TIMEOUT_FLAGS.join(' ')}`;
      execFile('script', ['--quiet', '--command', shell, '/dev/null'], { cwd: folder }, (_error, stdout) => done(stdout));
    });
    const lines = text.replace(/\x1b\[[0-9;?]*[a-zA-Z]/g, '').split(/\r?\n/);
    assert.ok(lines.length > 4, text);
    // A break inside one word, such as a flag with all endpoints, would spoil the command that has it.
    assert.deepEqual(lines.filter((line) => [...line].length > 80 && line.trim().includes(' ')), [], command);
  }
});

test('q ends top', async () => {
  const shell = `${program} top --interval 1s --endpoints ${clusters.well.members[0].url} ${TIMEOUT_FLAGS.join(' ')}`;
  const top = execFile('script', ['--quiet', '--return', '--command', shell, '/dev/null'], { timeout: 60_000 });
  // The first frame is drawn once the keyboard is read.
  top.stdout.once('data', () => top.stdin.write('q'));
  assert.equal(await new Promise((done) => { top.once('exit', done); }), 0);
});

test('the archive of debug has no value and no key', async () => {
  const { well } = clusters;
  for (let at = 0; at < 200; at += 1) await well.put(`vault/passphrase/${at}`, 'correct-horse-battery');
  await writeFile(join(folder, 'member.log'), '{"level":"warn","msg":"slow","request":"put:<key:\\"vault/passphrase/1\\">"}\n');
  const { code, stderr } = await run('debug', 'debug.tar.gz', '--log', 'member.log', '--endpoints', well.members[0].url, ...TIMEOUT_FLAGS);
  assert.equal(code, 0, stderr);
  const archive = gunzipSync(await readFile(join(folder, 'debug.tar.gz'))).toString('latin1');
  for (const name of ['status.json', 'doctor.json', 'events/', 'metrics/', 'top/', 'log.jsonl']) assert.ok(archive.includes(name), name);
  for (const secret of ['vault', 'passphrase', 'correct-horse', Buffer.from('vault/passphrase/').toString('base64')]) {
    assert.ok(!archive.includes(secret), secret);
  }
  const again = await run('debug', 'debug.tar.gz', '--endpoints', well.members[0].url);
  assert.match(again.stderr, /exists/i);
});

test('OpenSSL and NSS import the PKCS#12 file of a user, only with its password', async () => {
  const read = (name) => readFile(join(folder, 'certs', name), 'utf8');
  const openssl = (name, password) => tool('openssl', 'pkcs12', '-in', `certs/${name}.p12`, '-nodes', '-passin', `pass:${password}`);
  const nss = (name, password) => tool('pk12util', '-i', `certs/${name}.p12`, '-d', 'sql:nss', '-W', password);
  const holdsThePair = async (name, password) => {
    const { code, stdout, stderr } = await openssl(name, password);
    assert.equal(code, 0, stderr);
    assert.equal(new X509Certificate(stdout).fingerprint256, new X509Certificate(await read(`${name}.crt`)).fingerprint256);
    assert.ok(createPrivateKey(stdout).equals(createPrivateKey(await read(`${name}.key`))));
  };
  await run('cert', 'init');
  await mkdir(join(folder, 'nss'));
  assert.equal((await tool('certutil', '-N', '-d', 'sql:nss', '--empty-password')).code, 0, 'certutil is in the package libnss3-tools');
  for (const [name, listed] of [['ann', 'CN=ann'], ['zoë.🔑', 'zoë.?']]) {
    const { pkcs12: path, pkcs12_password: password } = JSON.parse((await run('cert', 'user', name, '--pkcs12', '-o', 'json')).stdout);
    assert.equal((await stat(join(folder, path))).mode & 0o777, 0o600);
    assert.ok(!(await readFile(join(folder, path))).includes(Buffer.from(createPrivateKey(await read(`${name}.key`)).export({ format: 'jwk' }).d, 'base64url')));
    assert.match((await openssl(name, `${password}x`)).stderr, /invalid password/);
    assert.match((await nss(name, `${password}x`)).stderr, /SEC_ERROR_BAD_PASSWORD|SEC_ERROR_PKCS12_INVALID_MAC/);
    await holdsThePair(name, password);
    assert.equal((await nss(name, password)).code, 0);
    // `u` means that NSS has the key of the certificate.
    assert.ok((await tool('certutil', '-L', '-d', 'sql:nss')).stdout.replace(/ +/g, ' ').includes(`\n${listed} u,u,u`), name);
  }

  assert.match((await run('cert', 'renew', 'ann')).stderr, /ann\.p12 still has the old certificate/);
  assert.match((await run('cert', 'export', 'ann')).stderr, /ann\.p12 exists/);
  await holdsThePair('ann', (await run('cert', 'export', 'ann', '--overwrite')).stdout.trim().split(' ').at(-1));
  for (const args of [['export', 'ca'], ['user', 'ben', '--pkcs12', '-o', 'name']]) assert.equal((await run('cert', ...args)).code, 2, `${args}`);
  await copyFile(join(folder, 'certs/ca.key'), join(folder, 'certs/ann.key'));
  assert.match((await run('cert', 'export', 'ann', '--overwrite')).stderr, /does not belong to the certificate/);
});

test('where client certificates are demanded, the page demands them, and they name the user', async () => {
  const demo = execFile(program, ['demo', '--nodes', '1', '--load', '1'], { env: { ...process.env, TMPDIR: folder } });
  try {
    const output = await said(demo, 'Ctrl-C');
    assert.match(output, /see them at http:\/\/127\.0\.0\.1:\d+\/ui\//);
    const settings = Object.fromEntries([...output.matchAll(/export (\w+)=(\S+)/g)].map(([, name, value]) => [name, value]));
    const [ca, cert, key] = await Promise.all(['CACERT', 'CERT', 'KEY'].map((name) => readFile(settings[`ETCDCTL_${name}`])));
    const ask = (path, identity, body) => new Promise((done) => {
      const headers = { 'x-mainstay-page': '1' };
      const request = https.request(`${settings.ETCDCTL_ENDPOINTS}/ui/${path}`, { ca, ...identity, headers, method: body ? 'POST' : 'GET' }, (response) => {
        response.resume();
        done(response.statusCode);
      });
      request.on('error', () => done('refused'));
      request.end(body);
    });
    assert.equal(await ask('', {}), 'refused');
    assert.equal(await ask('', { cert, key }), 200);
    const etcdctl = (...args) => new Promise((done, fail) => {
      execFile(program, ['etcdctl', '--command-timeout=60s', ...args], { env: { ...process.env, ...settings } }, (error) => (error ? fail(error) : done()));
    });
    await etcdctl('user', 'add', 'root:secret');
    await etcdctl('user', 'grant-role', 'root', 'root');
    await etcdctl('auth', 'enable');
    assert.equal(await ask('api/auth/user/list', { cert, key }, '{}'), 200, 'the certificate is for root');
  } finally {
    await end(demo);
  }
});
