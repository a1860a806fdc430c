// Tests the page with authentication enabled: each user sees only what the API allows.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';

import { isAccessible, launch, tab } from './browser.mjs';
import { Cluster } from './cluster.mjs';

/** Browsers report each refused request as an error, which these tests expect. */
const REFUSED = /Failed to load resource: the server responded with a status of (400|401|403)/;
const base64 = (text) => Buffer.from(text).toString('base64');

let cluster;
let browser;

before(async () => {
  cluster = await Cluster.start(1);
  await cluster.put('shop/cart', 'apples');
  await cluster.put('shop/zebra', 'stripes');
  await cluster.put('bank/account', 'millions');
  await cluster.call('auth/role/add', { name: 'shopper' });
  await cluster.call('auth/role/grant', { name: 'shopper', perm: { permType: 'READ', key: base64('shop/'), range_end: base64('shop0') } });
  await cluster.call('auth/role/add', { name: 'carter' });
  await cluster.call('auth/role/grant', { name: 'carter', perm: { permType: 'READ', key: base64('shop/b'), range_end: base64('shop/d') } });
  for (const [name, role] of [['root', 'root'], ['ann', 'shopper'], ['cleo', 'carter'], ['ben', null]]) {
    await cluster.call('auth/user/add', { name, password: `${name}-pw` });
    if (role) await cluster.call('auth/user/grant', { user: name, role });
  }
  await cluster.call('auth/enable');
  browser = await launch();
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

async function enter(path, name, password = `${name}-pw`) {
  const page = await tab(browser, { expected: REFUSED });
  await page.goto(`${cluster.members[0].url}/ui/#/${path}`);
  await page.getByLabel('User').waitFor();
  await isAccessible(page, 'the login');
  await page.getByLabel('User').fill(name);
  await page.getByLabel('Password').fill(password);
  await page.keyboard.press('Enter');
  return page;
}
const done = async (page) => {
  assert.deepEqual(page.faults, []);
  await page.context().close();
};

test('visitors must log in, and a wrong password is reported', async () => {
  const page = await enter('keys', 'ann', 'wrong');
  await page.getByRole('alert').filter({ hasText: /authentication failed/i }).first().waitFor();
  assert.equal(await page.getByText('cart').count(), 0);
  await done(page);
});

test('a user with few permissions sees only what they allow', async () => {
  const page = await enter('keys', 'ann');
  await page.getByRole('button', { name: /^shop\// }).click();
  await page.getByRole('link', { name: 'cart' }).click();
  await page.getByText('apples').first().waitFor();
  assert.equal(await page.getByText('bank').count(), 0);
  // `bank/account` has this letter, too.
  await page.getByRole('searchbox').fill('a');
  await page.getByRole('button', { name: 'Find' }).click();
  await page.getByText('2 keys contain a.').waitFor();
  await page.getByRole('link', { name: 'Access' }).click();
  await page.getByText('read all below shop/').waitFor();
  assert.equal(await page.getByText('ben').count(), 0);
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByLabel('User').waitFor();
  await done(page);
});

test('permissions for a part of a folder show that part', async () => {
  const page = await enter('keys', 'cleo');
  await page.getByRole('button', { name: /^shop\/b to shop\/d/ }).click();
  await page.getByRole('link', { name: 'cart' }).waitFor();
  assert.equal(await page.getByText('zebra').count(), 0);
  await page.getByRole('link', { name: 'Space' }).click();
  await page.getByText('1 key', { exact: true }).waitFor();
  await done(page);
});

test('a logout takes the keys away', async () => {
  const page = await enter('keys', 'ann');
  await page.getByRole('button', { name: /^shop\// }).waitFor();
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByLabel('User').waitFor();
  assert.equal(await page.getByText('shop/').count(), 0);
  await page.locator('#account').getByText('Log in').waitFor();
  await done(page);
});

test('a user without permissions is notified', async () => {
  const page = await enter('keys', 'ben');
  await page.getByText('You may read no keys').waitFor();
  await done(page);
});

test('only users who may read every key see the backups', async () => {
  const ask = async (name) => {
    const headers = { 'x-mainstay-page': '1' };
    if (name) headers.authorization = (await cluster.call('auth/authenticate', { name, password: `${name}-pw` })).token;
    return (await fetch(`${cluster.members[0].url}/ui/data/backups`, { headers })).status;
  };
  assert.equal(await ask(), 400);
  assert.equal(await ask('ann'), 403);
  // This member has no backups.
  assert.equal(await ask('root'), 404);
  const page = await enter('backups', 'ann');
  await page.getByRole('alert').filter({ hasText: /permission denied/i }).first().waitFor();
  await done(page);
});

test('root asks who may read what', async () => {
  const page = await enter('access', 'root');
  const ask = async (user, key, answer) => {
    await page.getByRole('combobox', { name: 'May' }).selectOption(user);
    await page.getByLabel('Key, or prefix').fill(key);
    await page.getByRole('button', { name: 'Ask' }).click();
    await page.locator('.answer').getByText(answer, { exact: true }).waitFor();
  };
  await ask('ann', 'shop/*', 'Yes');
  await ask('ann', 'bank/account', 'No');
  await ask('root', 'bank/*', 'Yes');
  await done(page);
});
