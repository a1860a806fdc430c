// Tests `mainstay ui`: with members that have no page, with etcd, and with callers who lack its token.

import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import http from 'node:http';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { argument } from '../../crates/server/webpage/assets/commands.js';
import { isAccessible, launch, link, tab } from './browser.mjs';
import { Cluster, program, until } from './cluster.mjs';

const etcd = new URL('../interop/bin/etcd-3.5', import.meta.url).pathname;
let browser;
before(async () => { browser = await launch(); });
after(() => browser.close());

async function start(t, count, command, flags = []) {
  const cluster = await Cluster.start(count, flags, { command });
  t.after(() => cluster.stop());
  await cluster.put('app/color', 'blue');
  return cluster;
}

/** Serves the page for a new context. Returns its address, a function that runs a command as copied from it, and the process. */
async function serve(t, cluster, ...flags) {
  const env = { MAINSTAY_CONTEXT_FILE: join(cluster.folder, 'contexts.yaml'), MAINSTAY_TIMEOUT: '20s' };
  execFileSync(program, ['context', 'add', 'shop', '--endpoints', cluster.members.map(({ url }) => url).join(), ...flags], { env });
  const ui = execFile(program, ['ui', '--context', 'shop', '-o', 'name'], { env });
  t.after(() => ui.kill());
  const [said] = await Promise.race([once(ui.stdout, 'data'), once(ui.stderr, 'data')]);
  return [new URL(String(said)), (line) => execFileSync('/bin/bash', ['-c', line.replace('mainstay', '"$0"'), program], { env, stdio: 'pipe' }), ui];
}

const go = (page, path) => page.evaluate((hash) => { window.location.hash = hash; }, `#/${path}`);

async function readsKeys(page, cluster) {
  await go(page, 'space');
  await page.getByRole('link', { name: /app\// }).waitFor();
  await go(page, `watch/${link('app/live')}`);
  await until('a change is shown', async () => await cluster.put('app/live', 'fresh') && page.getByRole('cell', { name: 'fresh' }).count());
  await go(page, `keys/${link('app/color')}`);
  await page.getByRole('region', { name: 'Value' }).getByText('blue').waitFor();
}

test('members without --ui are compared, each has a page, and copied commands work', async (t) => {
  const cluster = await start(t, 3, [program, 'server']);
  const [url, run] = await serve(t, cluster);
  const page = await tab(browser, { expected: /Failed to load resource/ });
  await page.goto(url.href);
  await page.locator('#where').getByText('shop').waitFor();
  assert.ok(!page.url().includes('token'));
  await page.locator('.chart', { hasText: 'Database' }).getByText(/\d kB/).nth(3).waitFor();
  await page.locator('.chart', { hasText: 'Mean latency' }).getByText(/^peak/).waitFor();
  await isAccessible(page, 'the overview');
  await page.getByRole('link', { name: 'm1' }).click();
  await page.getByRole('region', { name: 'Addresses' }).getByText(cluster.members[1].peer).waitFor();
  await page.getByRole('region', { name: 'Settings' }).getByText('128').waitFor();
  await page.setViewportSize({ width: 390, height: 800 });
  await isAccessible(page, 'a member');
  await readsKeys(page, cluster);
  run(`${await page.getByText('--context=shop del').textContent()} --yes`);
  await page.reload();
  run(`${await page.getByText('--context=shop undo').textContent()} --yes`);
  assert.equal(String(run('mainstay --context shop get app/color')), 'blue\n');
  await isAccessible(page, 'a missing key');

  await go(page, '');
  await cluster.kill(cluster.members[2]);
  await page.getByRole('heading', { name: /m2 does not answer/ }).waitFor();
  await page.getByText('mainstay --context=shop member remove').waitFor();
  assert.deepEqual(page.faults, []);
  await page.close();
});

test('a member compares itself with the others', async (t) => {
  const cluster = await start(t, 2, undefined);
  const page = await tab(browser);
  await page.goto(`${cluster.members[0].url}/ui/`);
  await page.locator('.chart', { hasText: 'Database' }).locator('li', { hasText: /m1.*\d kB/ }).waitFor();
  await page.close();
});

test('etcd', { skip: !existsSync(etcd) && !process.env.CI }, async (t) => {
  const cluster = await start(t, 1, [etcd]);
  const [url] = await serve(t, cluster);
  const page = await tab(browser);
  await page.goto(url.href);
  await page.getByRole('cell', { name: /etcd 3\.5/ }).waitFor();
  await readsKeys(page, cluster);
  await go(page, '');
  await page.locator('.chart', { hasText: 'Database' }).getByText(/^peak/).waitFor();
  assert.deepEqual(page.faults, []);
  await page.close();
});

test('only the holder of the token reads, with the rights of the context, and nobody writes', async (t) => {
  const cluster = await start(t, 1, [program, 'server'], ['--bcrypt-cost', '4']);
  await cluster.call('auth/role/add', { name: 'app' });
  await cluster.call('auth/role/grant', { name: 'app', perm: { permType: 'READWRITE', key: btoa('app/'), range_end: btoa('app0') } });
  for (const [name, role] of [['root', 'root'], ['ann', 'app']]) {
    await cluster.call('auth/user/add', { name, password: 'secret' });
    await cluster.call('auth/user/grant', { user: name, role });
  }
  await cluster.call('auth/enable');
  await writeFile(join(cluster.folder, 'password'), 'secret\r\n');
  const [url, run, ui] = await serve(t, cluster, '--user', 'ann', '--password-file', join(cluster.folder, 'password'));
  const token = { 'x-mainstay-page': url.hash.split('=')[1] };
  const status = async (path, headers, key = 'app/color') => {
    const isCall = path.includes('/api/');
    const request = http.request(url.origin + path, { method: isCall ? 'POST' : 'GET', headers, agent: false });
    const [response] = await once(request.end(isCall ? JSON.stringify({ key: btoa(key) }) : undefined), 'response');
    return response.resume().statusCode;
  };
  for (const path of ['/ui/api/kv/range', '/ui/data/cluster', '/ui/data/history', '/mainstay/top', `/mainstay/usage?prefix=${link('app/')}`]) {
    const callers = [token, {}, { 'x-mainstay-page': '1' }, { ...token, origin: 'http://site.example' }, { ...token, host: 'site.example' }];
    assert.deepEqual(await Promise.all(callers.map((headers) => status(path, headers))), [200, 401, 401, 403, 421], path);
  }
  for (const call of ['kv/put', 'kv/deleterange', 'kv/txn', 'auth/authenticate']) assert.equal(await status(`/ui/api/${call}`, token), 403, call);
  assert.equal(await status('/ui/api/kv/range', token, 'other'), 403);
  assert.throws(() => run('mainstay --context shop ui --listen 0.0.0.0:0'), /not a loopback address/);

  const page = await tab(browser, { expected: /Failed to load resource/ });
  await page.goto(url.origin);
  await page.getByText('The token is missing').first().waitFor();
  await page.goto(url.href);
  await page.locator('.who', { hasText: 'ann' }).waitFor();
  await go(page, 'keys');
  await page.getByText('What you may read').waitFor();
  assert.deepEqual(page.faults, []);
  await page.close();

  const { token: root } = await cluster.call('auth/authenticate', { name: 'root', password: 'secret' });
  await cluster.call('auth/user/changepw', { name: 'ann', password: 'other' }, root);
  await until('the command ends with its password', () => ui.exitCode > 0);
});

test('a key stays one argument', () => {
  for (const key of ['a b', "it's", '$HOME `x`', 'a\nb', '\xff\\', 'gr\xc3\xbcn']) {
    assert.equal(execFileSync('/bin/bash', ['-c', `printf %s ${argument(key)}`]).toString('latin1'), key);
  }
  assert.deepEqual([argument('-x'), argument('a\0b')], ['-- -x', null]);
});
