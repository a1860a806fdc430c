// Starts Chromium, and checks what applies to every page.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';

import { chromium } from 'playwright-core';

const FLAGS = [
  '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync',
];
/** Timeout for everything on a page. It is generous, because the machine may be slow and busy. */
const PATIENCE_MS = 60_000;
const axe = await readFile(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

export function launch() {
  const asRoot = process.getuid?.() === 0 ? ['--no-sandbox'] : [];
  return chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: [...FLAGS, ...asRoot], timeout: 2 * PATIENCE_MS });
}

const assets = new URL('../../crates/server/webpage/assets/', import.meta.url).pathname;

/** Serves the files of the page from the source tree, so that changes need no build. Other requests go to the member. */
export const fromTree = (context) => context.route(/\/ui\/(?!api\/|data\/)/, (route) => {
  const name = new URL(route.request().url()).pathname.slice('/ui/'.length);
  return route.fulfill({ path: assets + (name || 'index.html') });
});

/**
 * Opens a tab that records errors in `page.faults`.
 * @param {RegExp} [expected] errors that the test causes on purpose
 */
export async function tab(browser, { width = 1440, height = 900, colorScheme = 'light', expected = undefined } = {}) {
  const context = await browser.newContext({ viewport: { width, height }, colorScheme });
  if (process.env.FROM_TREE) await fromTree(context);
  const page = await context.newPage();
  page.setDefaultTimeout(PATIENCE_MS);
  page.faults = [];
  const note = (text) => { if (!expected?.test(text)) page.faults.push(text); };
  page.on('console', (message) => { if (['error', 'warning'].includes(message.type())) note(message.text()); });
  page.on('pageerror', (error) => note(String(error)));
  page.on('dialog', (dialog) => { note(`a dialog: ${dialog.message()}`); dialog.dismiss(); });
  page.on('request', (request) => { if (new URL(request.url()).hostname !== '127.0.0.1') note(`asks ${request.url()}`); });
  return page;
}

/** Checks that the page is accessible and not wider than the window. */
export async function isAccessible(page, where) {
  // `evaluate` uses the debugger, which the page's security policy does not restrict.
  await page.evaluate(axe);
  const { violations } = await page.evaluate(() => window.axe.run(document, { resultTypes: ['violations'] }));
  const findings = violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html.slice(0, 160)).join(' | ')}`);
  assert.deepEqual(findings, [], where);
  const beyond = await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth);
  assert.ok(beyond <= 0, `${where}: ${beyond} pixels too wide`);
}

export const link = (key) => Buffer.from(key).toString('base64url');
