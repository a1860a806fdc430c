// Creates the pictures of the manual, one for each page: `npm run pictures`, or `npm run pictures -- NAME
// ...` for some of them.
//
// Install the fonts Inter and JetBrains Mono first, so that the pictures look as on most desktops: `apt-get
// install fonts-inter fonts-jetbrains-mono`.

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';

import { fromTree, launch, link } from './browser.mjs';
import { Cluster, program, until } from './cluster.mjs';
import { pod, stored } from './objects.mjs';

/** So much history shows that there is some. */
const LOAD_MS = Number(process.env.LOAD_MS ?? 90_000);
const FONTS = `:root { font-family: Inter, system-ui, sans-serif; --mono: "JetBrains Mono", monospace; }
  html { font-feature-settings: "cv11", "ss03"; } * { caret-color: transparent !important; }`;
const folder = new URL('../../docs/pictures/', import.meta.url);
const wanted = process.argv.slice(2);
const isWanted = (name) => wanted.length === 0 || wanted.includes(name);
const scratch = await mkdtemp(join(tmpdir(), 'shop-'));
/** Its name is in a picture. */
const backups = '/tmp/backups/shop';
const base64 = (text) => Buffer.from(text).toString('base64');

const cluster = await Cluster.start(3, ['--backup-to', backups]);
const browser = await launch();
const blank = await browser.newPage();
const ended = [];

/** Writes what is shown now; as PNG it would be four times as large. */
async function save(page, name) {
  const png = (await page.screenshot()).toString('base64');
  const webp = await blank.evaluate(async (text) => {
    const image = await createImageBitmap(await (await fetch(`data:image/png;base64,${text}`)).blob());
    const canvas = new OffscreenCanvas(image.width, image.height);
    canvas.getContext('2d').drawImage(image, 0, 0);
    const bytes = new Uint8Array(await (await canvas.convertToBlob({ type: 'image/webp', quality: 0.8 })).arrayBuffer());
    return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  }, png);
  await writeFile(new URL(`${name}.webp`, folder), Buffer.from(webp, 'base64'));
}

/** Opens an address, does what there is to do, and takes the picture. */
async function take(name, url, act = async () => {}, { width = 1200, height = 720 } = {}) {
  if (!isWanted(name)) return;
  // The added fonts do not belong to the page, so its security policy must be bypassed.
  const context = await browser.newContext({ viewport: { width, height }, bypassCSP: true });
  await fromTree(context);
  const page = await context.newPage();
  await page.goto(url);
  await page.addStyleTag({ content: FONTS });
  await page.locator('h1').first().waitFor();
  await act(page);
  await page.evaluate(() => { window.scrollTo(0, 0); document.activeElement?.blur(); });
  await page.mouse.move(0, 0);
  // Charts and counts appear slightly later.
  await page.waitForTimeout(1500);
  await save(page, name);
  await context.close();
}

/** Pods that report, and nodes that renew their leases: 60 changes a second, and now and then more. */
function work() {
  let number = 0;
  const timer = setInterval(() => {
    const burst = Math.sin(Date.now() / 9000) > 0.4 ? 2 : 1;
    for (let at = 0; at < burst; at += 1) {
      number += 1;
      const node = `node-${'abc'[number % 3]}`;
      const renewed = { holderIdentity: node, leaseDurationSeconds: 40, renewTime: new Date().toISOString() };
      const [key, value] = number % 5 === 0
        ? [`/registry/pods/shop/${['web-1', 'web-2', 'cart-1', 'search-1'][number % 4]}`, pod(['web-1', 'web-2', 'cart-1', 'search-1'][number % 4], 'shop/web:1.4.0', node)]
        : [`/registry/leases/kube-node-lease/${node}`, { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name: node, namespace: 'kube-node-lease' }, spec: renewed }];
      cluster.put(key, stored(value)).catch(() => {});
      // Creates and deletes jobs.
      const job = `/registry/jobs/shop/report-${Math.floor(number / 9)}`;
      if (number % 9 === 0) cluster.put(job, stored({ apiVersion: 'batch/v1', kind: 'Job', metadata: { name: job.split('/').at(-1), namespace: 'shop' } })).catch(() => {});
      if (number % 9 === 7) cluster.call('kv/deleterange', { key: base64(job) }).catch(() => {});
    }
  }, 16);
  return () => clearInterval(timer);
}

const stop = work();
try {
  await mkdir(folder, { recursive: true });
  for (let at = 0; at < 60; at += 1) {
    const [kind, name] = [['ConfigMap', 'configmaps'], ['Secret', 'secrets'], ['ServiceAccount', 'serviceaccounts']][at % 3];
    const object = { apiVersion: 'v1', kind, metadata: { name: `settings-${at}`, namespace: 'shop' } };
    if (kind === 'ConfigMap') object.data = { color: 'blue', motd: 'welcome '.repeat(at) };
    await cluster.put(`/registry/${name}/shop/settings-${at}`, stored(object));
  }
  for (let at = 0; at < 240; at += 1) {
    await cluster.put(`${['sessions/user', 'queue/mails', 'config/feature'][at % 3]}-${at}`, 'x'.repeat([90, 160, 30][at % 3]));
  }
  for (const image of ['shop/db:15.2', 'shop/db:15.3']) await cluster.put('/registry/pods/shop/db-0', stored(pod('db-0', image, 'node-a')));
  for (const [key, ttl] of [['locks/deploy', 600], ['services/web/10.0.0.7:8080', 900], ['services/web/10.0.0.8:8080', 900], ['sessions/ann', 7200], ['sessions/ben', 7200]]) {
    const { ID } = await cluster.call('lease/grant', { TTL: ttl });
    await cluster.put(key, 'held', { lease: ID });
  }
  const wait = (millis) => new Promise((done) => { setTimeout(done, millis); });
  await wait(LOAD_MS / 2);
  // An incident for the overview.
  const frozen = (await cluster.leader()).process;
  frozen.kill('SIGSTOP');
  await wait(4000);
  frozen.kill('SIGCONT');
  await wait(LOAD_MS / 2);

  const at = (path) => `${cluster.members[0].url}/ui/#/${path}`;
  await take('overview', at(''), undefined, { height: 1240 });
  await take('member', at(''), async (page) => { await page.getByRole('link', { name: 'm1' }).click(); }, { height: 1100 });
  await take('keys', at(`keys/${link('/registry/pods/shop/db-0')}`), async (page) => {
    await page.getByText(/^Revision/).first().click();
    await page.locator('.diff').waitFor();
  }, { height: 1000 });
  await take('watch', at('watch'), async (page) => {
    await page.getByLabel('Key or prefix').fill('/registry/');
    await page.getByRole('button', { name: 'Watch' }).click();
    await page.getByRole('cell').first().waitFor();
  });
  await take('space', at('space'));
  await take('leases', at('leases'));
  if (isWanted('backups')) await promisify(execFile)(program, ['backup', 'drill', '--to', backups, '--endpoints', cluster.members[0].url]);
  await take('backups', at('backups'), async (page) => { await page.getByText('was served after').waitFor(); }, { height: 960 });

  // Kills a member.
  const leader = await cluster.leader();
  const lost = cluster.members.find((member) => member !== leader && member !== cluster.members[0]);
  await cluster.kill(lost);
  await take('checks', at('checks'), async (page) => { await page.locator('.findings li').first().waitFor({ timeout: 20_000 }); });

  const third = cluster.members.find((member) => member !== lost && member !== cluster.members[0]);
  await cluster.kill(third);
  await take('no-quorum', at(''), async (page) => { await page.getByText('No leader', { exact: true }).waitFor(); });
  cluster.run(third);
  await until('the quorum is back', () => cluster.put('config/feature-2', 'on'));

  // Creates several clusters: this one, and some healthy ones.
  for (const count of [1, 1, 1]) ended.push(await Cluster.start(count));
  await mkdir(join(scratch, 'billing'));
  await writeFile(join(scratch, 'billing', 'old.db.gz'), gzipSync('old'));
  const old = new Date(Date.now() - 4 * 86_400_000);
  await utimes(join(scratch, 'billing', 'old.db.gz'), old, old);
  const urls = (one) => one.members.map(({ url }) => url);
  const clusters = [
    { name: 'shop', endpoints: urls(cluster) }, { name: 'billing', endpoints: urls(ended[0]), backup: 'billing' },
    { name: 'search', endpoints: urls(ended[1]) }, { name: 'staging', endpoints: urls(ended[2]) }, { name: 'archive', endpoints: [lost.url] },
  ];
  await writeFile(join(scratch, 'clusters.yaml'), JSON.stringify({ clusters }));
  const fleet = execFile(program, ['fleet', 'clusters.yaml', '--listen', '127.0.0.1:0'], { cwd: scratch });
  const [said] = await once(fleet.stdout, 'data');
  await take('fleet', String(said).match(/http:\S+/)[0], async () => {}, { height: 860 });
  fleet.kill();

  // This comes last, because all later requests need a login.
  stop();
  const grant = (role, permType, key, end) => cluster.call('auth/role/grant', { name: role, perm: { permType, key: base64(key), range_end: base64(end) } });
  for (const role of ['shop', 'audit']) await cluster.call('auth/role/add', { name: role });
  await grant('shop', 'READWRITE', '/registry/pods/shop/', '/registry/pods/shop0');
  await grant('shop', 'READ', '/registry/configmaps/', '/registry/configmaps0');
  await grant('audit', 'READ', '\0', '\0');
  for (const [name, roles] of [['root', ['root']], ['ann', ['shop']], ['ben', ['shop', 'audit']]]) {
    await cluster.call('auth/user/add', { name, password: 'secret' });
    for (const role of roles) await cluster.call('auth/user/grant', { user: name, role });
  }
  await cluster.call('auth/enable');
  await take('access', at('access'), async (page) => {
    await page.getByLabel('User').fill('root');
    await page.getByLabel('Password').fill('secret');
    await page.keyboard.press('Enter');
    await page.getByRole('combobox', { name: 'May' }).selectOption('ann');
    await page.getByLabel('Key, or prefix').fill('/registry/pods/shop/*');
    await page.getByRole('button', { name: 'Ask' }).click();
    await page.locator('.answer strong').waitFor();
  });
} finally {
  stop();
  await browser.close();
  await Promise.all([cluster, ...ended].map((one) => one.stop()));
  await Promise.all([scratch, backups].map((path) => rm(path, { recursive: true, force: true })));
}
