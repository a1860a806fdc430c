// Tests `--gateway-cert-auth` in a browser that has root's certificate: no other origin can use it.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import http from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';

import { launch } from './browser.mjs';
import { freePort, program, until } from './cluster.mjs';

/** Runs in a page. Writes one key in each way, and returns all that it could read. */
async function tryEverything({ store, prefix }) {
  const put = (way) => JSON.stringify({ key: btoa(`${prefix}/${way}`) });
  const range = JSON.stringify({ key: btoa('secret') });
  const post = (path, body, mode) => fetch(`${store}/v3/kv/${path}`, { method: 'POST', body, mode, credentials: 'include' }).then((reply) => reply.text(), String);
  const socket = (path, body) => new Promise((done) => {
    const link = new WebSocket(`${store.replace('https', 'wss')}/v3/kv/${path}`);
    link.onopen = () => link.send(body);
    link.onmessage = ({ data }) => done(data);
    link.onclose = () => done('closed');
  });
  await post('put', put('fetch'), 'cors');
  await post('put', put('opaque'), 'no-cors');
  await socket('put', put('socket'));
  document.body.innerHTML = `<iframe name="reply"></iframe><form method="post" enctype="text/plain" target="reply" action="${store}/v3/kv/put"><input></form>`;
  // The form's equals sign becomes the padding of the value.
  Object.assign(document.querySelector('input'), { name: `${put('form').slice(0, -1)},"value":"YWI`, value: '"}' });
  await new Promise((done) => {
    document.querySelector('iframe').onload = done;
    document.querySelector('form').submit();
  });
  return [await post('range', range, 'cors'), await socket('range', range)].map((text) => text.includes(btoa('millions')));
}

async function check(t, isListed) {
  const cwd = await mkdtemp(join(tmpdir(), 'mainstay-origins-'));
  const run = async (...args) => (await promisify(execFile)(program, args, { cwd })).stdout;
  const site = http.createServer((_, reply) => reply.setHeader('content-type', 'text/html').end('<body>')).listen(0, '127.0.0.1');
  await once(site, 'listening');
  const other = `http://127.0.0.1:${site.address().port}`;
  for (const args of [['init'], ['member', 'm1', '127.0.0.1'], ['user', 'root'], ['user', 'ann']]) await run('cert', ...args);
  const store = `https://127.0.0.1:${await freePort()}`;
  const member = spawn(program, [
    'server', '--gateway-cert-auth', `--cors=${isListed ? other : '*'}`, `--listen-client-urls=${store}`, `--advertise-client-urls=${store}`, '--listen-peer-urls=http://127.0.0.1:0',
    '--client-cert-auth', '--trusted-ca-file=certs/ca.crt', '--cert-file=certs/m1.crt', '--key-file=certs/m1.key',
  ], { cwd, stdio: 'ignore' });
  const ended = once(member, 'exit');
  t.after(async () => {
    site.close();
    member.kill('SIGKILL');
    await ended;
    await rm(cwd, { recursive: true });
  });
  const browser = await launch();
  t.after(() => browser.close());
  const ctl = (words) => run('etcdctl', `--endpoints=${store}`, '--cacert=certs/ca.crt', '--cert=certs/root.crt', '--key=certs/root.key', '--command-timeout=1m', ...words.split(' '));
  await until('the member', () => ctl('put secret millions').catch(() => false));
  for (const words of ['user add root --no-password', 'user add ann --no-password', 'user grant-role root root', 'auth enable']) await ctl(words);

  const cases = [['own', 'root', `${store}/version`, true], ['ann', 'ann', `${store}/version`, false], ['other', 'root', other, false]];
  for (const [prefix, user, url, works] of cases) {
    const clientCertificates = [{ origin: store, certPath: join(cwd, `certs/${user}.crt`), keyPath: join(cwd, `certs/${user}.key`) }];
    const page = await browser.newPage({ clientCertificates, ignoreHTTPSErrors: true });
    const statuses = new Set();
    page.on('response', (response) => statuses.add(response.status()));
    await page.goto(url);
    assert.deepEqual(await page.evaluate(tryEverything, { store, prefix }), [works, works], prefix);
    const written = (await ctl(`get --prefix --keys-only ${prefix}/`)).split(/\s+/).filter(Boolean);
    assert.deepEqual(written, works ? ['own/fetch', 'own/form', 'own/opaque', 'own/socket'] : [], prefix);
    assert.equal(statuses.has(403), !works, `${prefix}: it is the member that refuses`);
    await page.close();
  }
}

test('a certificate logs in over JSON, but not for another origin', (t) => check(t, false));
test('nor for an origin that --cors lists', (t) => check(t, true));
