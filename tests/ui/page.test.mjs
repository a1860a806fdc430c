// Tests the page with a cluster of three members under load.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { isAccessible, launch, link, tab } from './browser.mjs';
import { Cluster, program, until } from './cluster.mjs';
import { pod, stored } from './objects.mjs';

const PAGES = ['', 'keys', 'watch', 'space', 'leases', 'access', 'backups', 'checks'];
/** How soon the page must report the loss of a leader, and how soon it must appear, in milliseconds. The goals are 2000 and 300, which
 * `STRICT=1 npm test` checks. Busy machines take longer. */
const [TELLS_WITHIN, SHOWN_WITHIN] = process.env.STRICT ? [2000, 300] : [60_000, 60_000];
const MARKUP = '<img src=x onerror="alert(1)"><script>alert(2)</script>';

let cluster;
let backups;
let browser;
let stopLoad;

before(async () => {
  backups = await mkdtemp(join(tmpdir(), 'mainstay-backups-'));
  cluster = await Cluster.start(3, ['--backup-to', backups]);
  await cluster.put('/registry/pods/shop/web-1', stored(pod('web-1', 'web:1.4.0', 'node-a')));
  await cluster.put('/registry/pods/shop/web-1', stored(pod('web-1', 'web:1.5.0', 'node-a')));
  await cluster.put('/registry/secrets/shop/db', 'hunter2');
  await cluster.put(`text/${MARKUP}`, MARKUP);
  await cluster.put('text/\u202eright to left', 'a\u202eb\u0007c');
  await cluster.put(Buffer.from([0x74, 0x65, 0x78, 0x74, 0x2f, 0xff, 0xfe]), Buffer.from([0xff, 0x00]));
  await cluster.put('text/large', 'x'.repeat(1 << 20));
  for (let at = 0; at < 250; at += 1) await cluster.put(`many/${String(at).padStart(6, '0')}`, 'x');
  stopLoad = cluster.load(50);
  browser = await launch();
});

after(async () => {
  stopLoad?.();
  await browser?.close();
  await cluster?.stop();
  await rm(backups, { recursive: true, force: true });
});

const open = async (path, how = {}) => {
  const page = await tab(browser, how);
  await page.goto(`${cluster.members[0].url}/ui/#/${path}`);
  return page;
};
const done = async (page) => {
  assert.deepEqual(page.faults, []);
  await page.context().close();
};

test('every page is accessible, at any width, dark and light', async () => {
  for (const how of [{ width: 360, height: 800 }, { width: 1440, colorScheme: 'dark' }, { width: 1440 }]) {
    const page = await open('', how);
    for (const name of [...PAGES, `keys/${link('/registry/pods/shop/web-1')}`]) {
      await page.evaluate((hash) => { window.location.hash = hash; }, `#/${name}`);
      await page.locator(`#nav a[href="#/${name.split('/')[0]}"][aria-current="page"]`).waitFor({ state: 'attached' });
      await page.locator('main h1, main h2').first().waitFor({ state: 'attached' });
      await page.locator('#page > p.empty').waitFor({ state: 'detached' });
      await isAccessible(page, `#/${name} at ${how.width} ${how.colorScheme ?? 'light'}`);
    }
    await done(page);
  }
});

test('the first page is there at once', async (t) => {
  const page = await tab(browser);
  await page.addInitScript(() => {
    const look = () => { if (document.querySelector('.headline h1')) window.shownAt ??= performance.now(); };
    new MutationObserver(look).observe(document, { childList: true, subtree: true });
  });
  const times = [];
  for (let round = 0; round < 5; round += 1) {
    await page.goto(`${cluster.members[0].url}/ui/?${round}`);
    await page.getByRole('heading', { name: 'All 3 members are up' }).waitFor();
    times.push(await page.evaluate(() => window.shownAt));
  }
  t.diagnostic(`shown after ${times.map((time) => time.toFixed(0)).join(', ')} ms`);
  assert.ok(Math.min(...times) < SHOWN_WITHIN, `${times}`);
  const weight = await page.evaluate(() => performance.getEntriesByType('resource')
    .filter(({ name }) => !name.includes('/data/') && !name.includes('/api/')).reduce((sum, entry) => sum + entry.encodedBodySize, 0));
  assert.ok(weight < 150_000, `${weight} bytes`);
  await page.getByRole('row', { name: /m1/ }).getByText(/Leader|Follower/).waitFor();
  await page.getByRole('row', { name: /m1/ }).getByTitle('answers as etcd').getByText(/^[1-9]\d*\.\d+\.\d+$/).waitFor();
  const where = `m0 in cluster ${BigInt((await cluster.call('maintenance/status')).header.cluster_id).toString(16)}`;
  await page.getByRole('banner').getByText(where).waitFor();
  await until('the tab names the cluster', async () => await page.title() === `${where} · Overview · Mainstay`);
  await page.getByRole('region', { name: 'What to do' }).waitFor({ state: 'detached' });
  await done(page);
});

test('a key is found and its versions are compared', async () => {
  const page = await open('keys');
  await page.getByRole('searchbox').fill('/registry/pods/shop/web-1');
  await page.getByRole('button', { name: 'Find' }).click();
  await page.getByText('Pod web-1 in shop').waitFor();
  await page.getByText(/^Revision/).first().click();
  assert.match(await page.locator('.diff del').innerText(), /"image": "web:1\.4\.0"/);
  assert.match(await page.locator('.diff ins').innerText(), /"image": "web:1\.5\.0"/);
  await done(page);
});

test('a key is found by a part of its name', async () => {
  const page = await open('keys');
  const find = async (text) => {
    await page.getByRole('searchbox').fill(text);
    await page.getByRole('button', { name: 'Find' }).click();
  };
  await find('WEB');
  await page.getByText('1 key contains WEB.').waitFor();
  await page.getByRole('link', { name: '/registry/pods/shop/web-1' }).waitFor();
  await find('wob');
  await page.getByText('No key contains wob.').waitFor();
  await find('onerror');
  await page.getByRole('link', { name: MARKUP }).waitFor();
  assert.equal(await page.locator('main img, main script').count(), 0);
  await find('many/0001');
  await page.getByRole('button', { name: 'Search all key names' }).click();
  await page.getByRole('button', { name: 'Search further' }).click();
  await page.getByText('100 keys contain many/0001.').waitFor();
  await done(page);
});

test('keys and values stay text', async () => {
  const page = await open(`keys/${link(`text/${MARKUP}`)}`);
  await page.locator('.value').filter({ hasText: MARKUP }).waitFor();
  assert.equal(await page.locator('main img, main script').count(), 0);
  await page.getByText('\\u{202e}right to left').waitFor();
  await page.getByText('\\xff\\xfe').click();
  await page.getByText('ff 00').waitFor();
  await page.getByRole('link', { name: 'large' }).click();
  await page.getByRole('button', { name: /Show more of 1\.0 MB/ }).click();
  await done(page);
});

test('a secret is shown only on request', async () => {
  const page = await open(`keys/${link('/registry/secrets/shop/db')}`);
  const button = page.getByRole('button', { name: 'Show the value' });
  await button.waitFor();
  assert.equal(await page.getByText('hunter2').count(), 0);
  await button.click();
  await page.getByText('hunter2').first().waitFor();
  await done(page);
});

test('many keys come a page at a time', async () => {
  const page = await open('keys');
  await page.getByRole('button', { name: /^many\// }).click();
  await page.getByRole('link', { name: '000099' }).waitFor();
  assert.equal(await page.getByRole('link', { name: '000100' }).count(), 0);
  await page.getByRole('button', { name: 'Show more' }).click();
  await page.getByRole('link', { name: '000100' }).waitFor();
  await done(page);
});

test('changes and leases are seen live', async () => {
  const page = await open('watch');
  await page.getByLabel('Key or prefix').fill('live/');
  await page.getByRole('button', { name: 'Watch' }).click();
  await page.getByText('Waiting for changes').waitFor();
  const { ID } = await cluster.call('lease/grant', { TTL: 600 });
  // The watch may start slightly later than the page, so the change is repeated.
  await until('a change is shown', async () => {
    await cluster.put('live/a', 'one', { lease: ID });
    return (await page.getByRole('cell', { name: 'live/a' }).count()) > 0;
  });
  assert.match(await page.getByRole('cell').first().innerText(), /^\d\d:\d\d:\d\d UTC$/);
  await page.goto(`${cluster.members[0].url}/ui/#/leases/${BigInt(ID).toString(16)}`);
  await page.getByRole('link', { name: 'live/a' }).waitFor();
  await page.getByText(/^10 min$/).first().waitFor();
  await done(page);
});

test('a watch resumes where it was when the page was hidden', async () => {
  const page = await open(`watch/${link('live/hidden')}`);
  await page.getByText('Waiting for changes').waitFor();
  const see = (hidden) => page.evaluate((is) => {
    Object.defineProperty(document, 'hidden', { value: is, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));
  }, hidden);
  await until('a change is shown', async () => {
    await cluster.put('live/hidden', 'seen');
    return (await page.getByRole('cell', { name: 'seen' }).count()) > 0;
  });
  const ended = page.waitForEvent('requestfailed', (request) => request.url().endsWith('/api/watch'));
  await see(true);
  await ended;
  await cluster.put('live/hidden', 'meanwhile');
  await see(false);
  await page.getByRole('cell', { name: 'meanwhile' }).waitFor();
  assert.equal(await page.getByRole('cell', { name: 'meanwhile' }).count(), 1);
  await done(page);
});

test('space is shown in bytes', async () => {
  const page = await open('space');
  // One value has 1 MiB, which is more than all others together.
  const heaviest = page.locator('.bars li').first();
  await heaviest.getByText('text/').waitFor();
  assert.match(await heaviest.innerText(), /1\.0 MB/);
  await heaviest.getByRole('link').click();
  await page.getByRole('navigation', { name: 'Prefix' }).waitFor();
  assert.match(await heaviest.innerText(), /1 key\s+1\.0 MB/);
  assert.equal(await heaviest.getByRole('link').getAttribute('href'), `#/keys/${link('text/large')}`);
  await done(page);
});

test('backups are shown where the member keeps some', async () => {
  const page = await open('');
  await page.getByRole('link', { name: 'Backups' }).click();
  await page.getByRole('heading', { name: 'The backup can be restored up to now' }).waitFor();
  assert.match(await page.locator('time').first().textContent(), /\d\d:\d\d:\d\d UTC$/);
  await page.getByRole('row', { name: /equal to the cluster|intact/ }).waitFor();
  await page.getByText(` backup drill --to ${backups}`).waitFor();
  await done(page);
});

test('all of it works without a mouse', async () => {
  const page = await open('');
  await page.getByRole('heading', { name: 'All 3 members are up' }).waitFor();
  const press = async (name, times = 40) => {
    for (let at = 0; at < times; at += 1) {
      await page.keyboard.press('Tab');
      const focused = await page.evaluate(() => document.activeElement?.textContent ?? '');
      if (focused.startsWith(name)) return page.keyboard.press('Enter');
    }
    throw new Error(`${name} is not reached`);
  };
  await press('Keys');
  await page.getByRole('button', { name: /^\/registry\// }).waitFor();
  await press('/registry/');
  await page.getByRole('button', { name: /^pods\// }).waitFor();
  await press('pods/');
  await page.getByRole('link', { name: 'web-1' }).waitFor();
  await press('web-1');
  await page.getByText('Pod web-1 in shop').waitFor();
  await done(page);
});

test('other sites are refused, and nothing is written', async () => {
  const { url } = cluster.members[0];
  const ask = async (path, headers, method = 'POST') => (await fetch(`${url}/ui/${path}`, { method, headers, body: method === 'POST' ? '{}' : undefined })).status;
  const page = { 'x-mainstay-page': '1' };
  assert.equal(await ask('api/cluster/member/list', page), 200);
  assert.equal(await ask('api/cluster/member/list', {}), 403);
  assert.equal(await ask('api/cluster/member/list', { ...page, origin: 'http://other.example' }), 403);
  assert.equal(await ask('api/kv/put', page), 403);
  assert.equal(await ask('data/cluster', { ...page, origin: 'http://other.example' }, 'GET'), 403);
});

test('the overview names the key of an encrypted member', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'mainstay-key-'));
  const key = join(directory, 'key');
  const id = execFileSync(program, ['encryption', 'new-key', key, '-o', 'name'], { encoding: 'utf8' }).trim();
  const encrypted = await Cluster.start(1, ['--encryption-key-file', key]);
  try {
    const page = await open('', { width: 360, height: 800 });
    const table = page.getByRole('table', { name: 'Encryption at rest' });
    await page.getByRole('table', { name: 'Members' }).waitFor();
    assert.equal(await table.count(), 0);
    await page.goto(`${encrypted.members[0].url}/ui/`);
    await table.getByText(id).waitFor();
    await table.getByText('Encrypted', { exact: true }).waitFor();
    await isAccessible(page, 'the overview with encryption');
    await rm(key);
    await table.getByText('Key missing from its source').waitFor();
    await page.getByRole('heading', { name: 'm0 has a problem with its encryption key' }).waitFor();
    await done(page);
  } finally {
    await encrypted.stop();
    await rm(directory, { recursive: true });
  }
});

// The tests from here on stop members, and each begins where the one before has ended.
/** Browsers report each failed request as an error. */
const FAILED = /Failed to load resource/;

test('the loss of the leader is reported', async (t) => {
  // On a slow machine, an election may be in progress.
  const leader = await until('a leader is known', () => cluster.leader());
  const witness = cluster.members.find((member) => member !== leader);
  const page = await tab(browser);
  await page.goto(`${witness.url}/ui/`);
  await page.getByRole('heading', { name: 'All 3 members are up' }).waitFor();
  await page.evaluate(() => {
    const word = document.querySelector('#pulse strong').textContent;
    const look = () => { if (document.querySelector('#pulse strong').textContent !== word) window.toldAt ??= Date.now(); };
    new MutationObserver(look).observe(document.querySelector('#pulse'), { childList: true, subtree: true });
  });
  const killedAt = Date.now();
  await cluster.kill(leader);
  await page.waitForFunction(() => window.toldAt);
  const took = await page.evaluate(() => window.toldAt) - killedAt;
  t.diagnostic(`shown after ${took} ms`);
  assert.ok(took < TELLS_WITHIN, `${took} ms`);
  await page.getByRole('row', { name: new RegExp(`^${leader.name} .*Down for \\d+ (s|min), since .* UTC`) }).waitFor();
  await page.getByRole('heading', { name: `${leader.name} does not answer`, exact: true }).waitFor();
  await page.getByText('One more failure stops the cluster.').waitFor();
  await page.locator('#nav .badge.bad').waitFor();
  const events = page.getByRole('region', { name: 'Recent events' });
  await events.getByText(new RegExp(`leads in term \\d+: ${leader.name} ended`)).waitFor();
  await events.getByText(`${leader.name} is down: it refuses connections`).waitFor();
  const history = page.getByRole('region', { name: 'History' });
  await history.getByRole('list', { name: 'Incidents' }).getByText(new RegExp(`${leader.name} refused connections.* took over`)).waitFor();
  await history.getByText(`${leader.name} could not be asked`).waitFor();
  const writes = history.locator('.chart', { hasText: 'Writes' });
  assert.match(await writes.locator('.scale').innerText(), /^\S+\/s\s+\S+\/s\s+0$/);
  await history.getByRole('button', { name: '7 days' }).click();
  await writes.locator('.axis').getByText(/^\d+ [A-Z][a-z]+$/).nth(2).waitFor();
  assert.ok(await writes.locator('.band').count() > 0);
  await isAccessible(page, 'the events');
  await page.getByRole('region', { name: 'What to do' }).getByRole('link', { name: 'Checks' }).click();
  await page.locator('.findings code').getByText('--replace-lost-member').waitFor();
  assert.doesNotMatch(await page.locator('main').innerText(), /`/);
  await done(page);
});

test('without a quorum keys are read from the member, and marked', async () => {
  stopLoad();
  const [witness, other] = cluster.members.filter((member) => member.process);
  await cluster.kill(other);
  const page = await tab(browser, { expected: FAILED, width: 360 });
  const go = (name) => page.locator('#nav').getByRole('link', { name }).click();
  const notice = page.getByText('These keys may be out of date.');
  await page.goto(`${witness.url}/ui/#/keys/${link('/registry/pods/shop/web-1')}`);
  await page.getByText('Pod web-1 in shop').waitFor();
  await notice.waitFor();
  await go('Overview');
  await page.getByRole('heading', { name: 'Nothing can be written' }).waitFor();
  await page.getByRole('region', { name: 'What to do' }).getByText(/mainstay --endpoints=http:\S+ recover plan/).waitFor();
  await page.getByRole('row', { name: new RegExp(`^${witness.name}.*No leader .*unknown`) }).waitFor();
  assert.match(await page.title(), /^No quorum · /);
  assert.equal(await page.getByRole('button', { name: 'Log in' }).count(), 0);
  await isAccessible(page, 'no quorum');
  await go('Leases');
  await page.getByText('This page needs a quorum.').waitFor();

  cluster.run(other);
  await page.getByText(/There are no leases|A lease expires unless/).waitFor();
  await until('keys are current again', async () => {
    await go('Overview');
    await go('Keys');
    await page.getByRole('button', { name: /^many\// }).waitFor();
    return notice.isHidden();
  });
  await done(page);
});

test('nothing looks well while the member of the page does not answer', async () => {
  const [own, other] = cluster.members.filter((member) => member.process);
  const [overview, kept] = await Promise.all(['', 'backups'].map(async (name) => {
    const page = await tab(browser, { expected: FAILED });
    await page.goto(`${own.url}/ui/#/${name}`);
    await page.getByRole('banner').getByText(`${own.name} in cluster`).waitFor();
    await page.locator('main h2').first().waitFor();
    return page;
  }));
  await cluster.kill(own);
  await overview.getByRole('heading', { name: 'This member does not answer' }).waitFor();
  assert.equal(await overview.getByRole('link', { name: `Open the page of ${other.name}` }).getAttribute('href'), `${other.url}/ui/`);
  assert.equal(await overview.getByRole('table').count(), 0);
  await overview.locator('#nav').getByRole('link', { name: 'Checks' }).click();
  await overview.getByText('The checks cannot run').waitFor();
  assert.equal(await overview.locator('.badge').count(), 0);
  await kept.getByRole('heading', { name: 'The state of the backup cannot be read' }).waitFor();
  await Promise.all([overview, kept].map(done));
});
