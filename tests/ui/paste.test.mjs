// Runs the commands that the page offers, as a user would paste them, and checks the store afterwards. Also checks the charts.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { promisify } from 'node:util';

import { isAccessible, launch, link, tab } from './browser.mjs';
import { Cluster, freePort, program, until } from './cluster.mjs';

const REFUSED = /Failed to load resource/;
let browser;
let folder;

before(async () => {
  browser = await launch();
  folder = await mkdtemp(join(tmpdir(), 'mainstay-paste-'));
});
after(async () => {
  await browser?.close();
  await rm(folder, { recursive: true, force: true });
});

/** Runs a line in a shell that knows no cluster. */
async function shell(line, variables = {}) {
  const env = { HOME: folder, MAINSTAY_TIMEOUT: '60s', ...variables };
  return (await promisify(execFile)('/bin/bash', ['-c', line.replace('mainstay', '"$0"'), program], { env, cwd: folder })).stdout;
}

const offered = (page, purpose) => page.locator('.commands li', { hasText: purpose }).locator('code').textContent();

async function find(page, text) {
  await page.getByRole('searchbox').fill(text);
  await page.getByRole('button', { name: 'Find' }).click();
}

/**
 * Runs each command about keys, on keys that begin with each other.
 * @param {(line: string) => Promise<string>} own runs a command of the test at the cluster
 * @param {object} [variables] of the user's shell
 */
async function pasteAll(page, own, variables) {
  // `--yes` stands for the answer to the command's question.
  const paste = async (purpose, more = '') => shell(`${await offered(page, purpose)} ${more}`, variables);
  const store = async () => Object.fromEntries(JSON.parse(await own('get --prefix u/ -o json')).map(({ key, value }) => [key, value]));
  for (const line of ['put u/1 one', 'put u/10 ten', 'put u/12 twelve', 'del u/1 --yes', 'del u/12 --yes']) await own(line);
  await find(page, 'u/1');
  assert.doesNotMatch(await paste('see when'), /u\/1\d/);
  await paste('Bring it back', '--yes');
  assert.deepEqual(await store(), { 'u/1': 'one', 'u/10': 'ten' });

  await find(page, 'u/1');
  const value = page.getByRole('region', { name: 'Value' });
  await value.getByText('one', { exact: true }).waitFor();
  await writeFile(join(folder, 'FILE'), 'mistake');
  await paste('Overwrite it');
  await own('put u/10 newer');
  await find(page, 'u/1');
  await value.getByText('mistake').waitFor();
  await page.getByText(/^Revision/).nth(1).click();
  await paste('Bring this version back', '--yes');
  assert.deepEqual(await store(), { 'u/1': 'one', 'u/10': 'newer' });
  await paste('Delete the key', '--yes');
  assert.deepEqual(await store(), { 'u/10': 'newer' });

  for (const line of ['put u/d/a 1', 'put u/d/b 2', 'del --prefix u/d/ --yes']) await own(line);
  await find(page, 'u/d/');
  assert.match(await paste('keys in this folder'), /u\/d\/b/);
  await paste('the newest deletion', '--yes');
  assert.deepEqual(await store(), { 'u/10': 'newer', 'u/d/a': '1', 'u/d/b': '2' });
}

async function start(t, flags = []) {
  const cluster = await Cluster.start(1, ['--bcrypt-cost', '4', ...flags]);
  t.after(() => cluster.stop());
  const page = await tab(browser, { expected: REFUSED });
  t.after(() => page.context().close());
  const { url } = cluster.members[0];
  return { cluster, page, url, own: (line) => shell(`mainstay --endpoints ${url} ${line}`) };
}

test('the commands for keys and for the backup', async (t) => {
  const { page, url, own } = await start(t, ['--backup-to', join(folder, 'backup')]);
  await page.goto(`${url}/ui/#/backups`);
  await page.getByRole('heading', { name: 'The backup can be restored up to now' }).waitFor();
  await page.getByRole('link', { name: 'Keys' }).click();
  await pasteAll(page, own);
  await own('del u/10 --yes');
  await page.getByRole('link', { name: 'Backups' }).click();
  await shell(`${(await offered(page, 'deleted keys')).replace('PREFIX', 'u/')} --yes`);
  assert.equal(await own('get u/10'), 'newer\n');
  await shell(await offered(page, 'Run a drill'));
  await page.getByText(/was served after/).waitFor();
  const time = await page.getByRole('table', { name: 'What can be restored' }).locator('time').last().getAttribute('datetime');
  await shell((await offered(page, 'To restore')).replace('TIME', time).replace('DIRECTORY', 'restored'));
  assert.ok(existsSync(join(folder, 'restored/member/snap/db')));
  assert.deepEqual(page.faults, []);
});

test('with a login, they name the user', async (t) => {
  const { page, url, own } = await start(t);
  for (const line of ['user add root:secret', "user add 'ann b:secret'", 'role add u', 'role grant-permission u readwrite --prefix=true u/', "user grant-role 'ann b' u", 'put other/a 1', 'auth enable']) {
    await own(`etcdctl ${line}`);
  }
  await page.goto(`${url}/ui/#/watch`);
  await page.getByLabel('User').fill('ann b');
  await page.getByLabel('Password').fill('secret');
  await page.keyboard.press('Enter');
  await page.getByLabel('Key or prefix').waitFor();
  await page.getByRole('link', { name: 'Keys' }).click();
  await find(page, 'other/a');
  await page.getByText('Only the keys that you may read were searched.').waitFor();
  assert.equal(await page.locator('.commands').count(), 0);
  await pasteAll(page, (line) => own(`--user root:secret ${line}`), { MAINSTAY_PASSWORD: 'secret' });
  assert.deepEqual(page.faults, []);
});

test('with certificates, they name those', async (t) => {
  for (const line of ['init', 'member m0 127.0.0.1', 'user root']) await shell(`mainstay cert ${line}`);
  const [url, peer] = [`https://127.0.0.1:${await freePort()}`, `https://127.0.0.1:${await freePort()}`];
  const reach = ['--endpoints', url, '--certs-dir', join(folder, 'certs')];
  const launched = (...args) => {
    const child = execFile(program, args, { cwd: folder, env: { HOME: folder, MAINSTAY_TIMEOUT: '60s' } });
    const ended = once(child, 'exit');
    t.after(() => child.kill('SIGKILL') && ended);
    return child;
  };
  launched('server', '--name', 'm0', '--certs-dir', 'certs', '--log-level', 'error', '--listen-client-urls', url, '--advertise-client-urls', url, '--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer);
  const own = (line) => shell(`mainstay ${reach.join(' ')} ${line}`);
  await until('the member serves', () => own('health'));
  const [address] = await once(launched('ui', '-o', 'name', ...reach).stdout, 'data');
  const page = await tab(browser);
  await page.goto(String(address));
  await page.getByRole('link', { name: 'Keys' }).click();
  await pasteAll(page, own);
  assert.deepEqual(page.faults, []);
  await page.context().close();
});

test('a key shows its lease, and each version can be read and downloaded', async (t) => {
  const { cluster, page, url } = await start(t);
  const { ID } = await cluster.call('lease/grant', { TTL: 600 });
  const binary = Buffer.from(Array.from({ length: 300_000 }, (_, at) => at % 256));
  for (const value of [binary, `${'x'.repeat(100_000)}end`]) await cluster.put('a/b', value);
  await cluster.put('a/b', 'now', { lease: ID });
  await page.goto(`${url}/ui/#/keys/${link('a/b')}`);
  const [second, first] = [1, 2].map((at) => page.locator('.history > li').nth(at));
  for (const version of [second, first]) await version.locator('summary').click();
  await second.getByRole('button', { name: 'Show the whole version' }).click();
  await second.getByRole('button', { name: 'Show more' }).click();
  assert.equal((await second.locator('pre.value').last().textContent()).length, 100_003);
  const download = page.waitForEvent('download');
  await first.getByRole('link', { name: 'Download' }).click();
  assert.ok((await readFile(await (await download).path())).equals(binary));
  await isAccessible(page, 'the versions');
  await page.getByRole('link', { name: BigInt(ID).toString(16) }).click();
  await page.locator('tr.wanted').getByRole('link', { name: 'a/b' }).waitFor();
  assert.deepEqual(page.faults, []);
});

test('a week of samples keeps its gaps and its dates', async (t) => {
  const { page, url } = await start(t);
  const [STEP, DAY] = [600_000, 86_400_000];
  await page.route('**/data/incidents', async (route) => {
    const week = await (await route.fetch()).json();
    const now = Date.now();
    // The member did not run on the sixth day before now, and for some hours yesterday.
    const ages = Array.from({ length: 7 * DAY / STEP }, (_, at) => at * STEP + STEP / 2).filter((age) => !(age > 5 * DAY && age < 6 * DAY) && !(age > DAY && age < 1.25 * DAY));
    const samples = ages.reverse().map((age) => [now - age, [age > 3 * DAY ? 40 : 7, 1, 0.001, 0.002, 1e6]]);
    await route.fulfill({ json: { ...week, members: { [Object.keys(week.members)[0]]: samples } } });
  });
  await page.goto(url);
  const writes = page.locator('.chart', { hasText: 'Writes' });
  for (const [range, peak, starts] of [['7 days', 'peak 40/s', [0, 2 / 7, 6 / 7]], ['2 days', 'peak 7.0/s', [0, 1 / 2]]]) {
    await page.getByRole('button', { name: range }).click();
    await page.reload();
    await writes.getByText(peak).waitFor();
    const line = await writes.locator('svg[role=img] path.line').getAttribute('d');
    assert.deepEqual([...line.matchAll(/M([\d.]+)/g)].map(([, x], at) => Math.abs(x / 300 - starts[at]) < 0.01), starts.map(() => true), range);
    assert.equal(new Set(await writes.locator('.axis span').allTextContents()).size, 3, range);
  }
});
