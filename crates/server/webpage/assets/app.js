// The frame of all pages: navigation, login, and the state of the cluster.

import { accounts, isLocal, login, logout, session, takeToken } from './api.js';
import { access } from './access.js';
import { backups } from './backups.js';
import { badge, checks, runChecks } from './checks.js';
import { follow, lookAgain, news, view, whileQuorum } from './cluster.js';
import { h, heading, part, repeat, show, trouble } from './dom.js';
import { keys } from './keys.js';
import { leases } from './leases.js';
import { member as memberPage } from './member.js';
import { overview } from './overview.js';
import { reads } from './ranges.js';
import { space } from './space.js';
import { plain } from './text.js';
import { watch } from './watch.js';

/** @typedef {(main: HTMLElement, path: string[], signal: AbortSignal) => unknown} Page */

/** @type {[name: string, title: string, page: Page][]} */
const PAGES = [
  ['', 'Overview', overview],
  ['checks', 'Checks', checks],
  ['keys', 'Keys', keys],
  ['watch', 'Watch', watch],
  ['space', 'Space', space],
  ['leases', 'Leases', leases],
  ['access', 'Access', access],
  ['backups', 'Backups', backups],
];
/** Pages without a link in the navigation. @type {typeof PAGES} */
const DETAILS = [['member', 'Member', memberPage]];
/** The pages whose API calls need a quorum. */
const NEED_QUORUM = ['Leases', 'Access'];
/** Interval between badge updates. The badge is also updated when the state of the cluster changes. */
const BADGE_PERIOD = 30_000;

/** @param {string} id */
const find = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

let shown = new AbortController();
/** The title of the open page. Following a link within the same page does not clear the page. */
let current = '';
/** The name of this member or context, and the text about its cluster, as they were last seen. @type {{ member: string, cluster: string } | null} */
let where = null;

const links = PAGES.map(([name, title]) => h('a', { href: `#/${name}` }, title, name === 'checks' && badge()));
show(find('nav'), h('ul', {}, ...links.map((link) => h('li', {}, link))));

/** Marks the link of the open page, and hides the Backups link if there are no backups. */
function markLinks() {
  const now = view();
  const hidden = now && 'backups' in now && now.backups ? '' : 'Backups';
  for (const [place, link] of links.entries()) {
    const [, title] = PAGES[place];
    if (title === current) link.setAttribute('aria-current', 'page');
    else link.removeAttribute('aria-current');
    if (link.parentElement) link.parentElement.hidden = title === hidden && title !== current;
  }
}

/** Shows the page that the URL names. */
async function open() {
  const [name = '', ...path] = window.location.hash.replace(/^#\/?/, '').split('/');
  const [, title, page] = [...PAGES, ...DETAILS].find(([known]) => known === name) ?? PAGES[0];
  shown.abort();
  shown = new AbortController();
  const { signal } = shown;
  const main = find('page');
  if (title !== current) {
    show(main, h('p', { class: 'empty' }, 'Loading'));
    stale.hidden = true;
  }
  current = title;
  drawFrame();
  // Losing the quorum aborts loading immediately, but does not affect a page that is already shown.
  const loading = new AbortController();
  const quorum = whileQuorum();
  const giveUp = () => { if (NEED_QUORUM.includes(title)) loading.abort(); };
  quorum.addEventListener('abort', giveUp);
  if (quorum.aborted) giveUp();
  try {
    await page(main, path, AbortSignal.any([signal, loading.signal]));
    loading.signal.throwIfAborted();
  } catch (error) {
    if (signal.aborted) return;
    if (loading.signal.aborted) waitForQuorum(main, signal);
    else if (/** @type {any} */ (error).needsLogin) {
      show(main, heading(title, 'Authentication is enabled. Log in to see this page.'), h('button', { type: 'button', class: 'main', click: askWho }, 'Log in'));
      askWho();
    } else show(main, heading(title), trouble(error, open));
  } finally {
    quorum.removeEventListener('abort', giveUp);
  }
}

/** Opens the current page again, discarding everything that it has shown. */
function reload() {
  current = '';
  open();
}

/**
 * @param {HTMLElement} main
 * @param {AbortSignal} signal
 */
function waitForQuorum(main, signal) {
  show(main, heading(current, 'This page needs a quorum. It loads when this member has one again.'),
    h('p', { class: 'links' }, h('a', { href: '#/' }, 'See what to do'), h('a', { href: '#/keys' }, 'Browse the keys on this member')));
  news.addEventListener('view', () => { if (!whileQuorum().aborted) reload(); }, { signal });
}

const stale = find('stale');
show(stale, h('p', {}, h('strong', {}, 'These keys may be out of date. '), 'They were read from the copy on this member while it had no quorum.'),
  h('button', { type: 'button', click: reload }, 'Read again'));
reads.addEventListener('stale', () => { stale.hidden = current !== 'Keys' && current !== 'Space'; });

const drawAccount = part(find('account'), (/** @type {{ user: string | null, authEnabled: boolean }} */ { user, authEnabled }) => (user === null
  ? [authEnabled && h('button', { type: 'button', class: 'quiet', click: askWho }, 'Log in')]
  : [h('span', { class: 'who' }, plain(user)), !isLocal() && h('button', { type: 'button', class: 'quiet', click: logout }, 'Log out')]));

function askWho() {
  if (document.querySelector('dialog[open]')) return;
  const user = h('input', { name: 'user', autocomplete: 'username', required: true, autocapitalize: 'none', spellcheck: 'false' });
  const password = h('input', { name: 'password', type: 'password', autocomplete: 'current-password' });
  const said = h('div', { 'aria-live': 'polite' });
  const button = h('button', { class: 'main' }, 'Log in');
  const form = h('form', {
    submit: async (/** @type {SubmitEvent} */ event) => {
      event.preventDefault();
      button.disabled = true;
      try {
        await login(user.value, password.value);
        dialog.close();
      } catch (error) {
        show(said, trouble(error));
        password.select();
      }
      button.disabled = false;
    },
  },
  h('h2', { id: 'login-title' }, 'Log in'),
  h('p', { class: 'note' }, 'Use the name and password of a user of this cluster.', whileQuorum().aborted && ' A login needs a quorum, which this member does not have now.'),
  h('p', { class: 'note' }, 'Logging out only makes this tab forget its token. The cluster accepts the token until it expires: by default, five minutes after its last use.'),
  h('label', {}, 'User', user), h('label', {}, 'Password', password), said,
  h('div', { class: 'row' }, button, h('button', { type: 'button', class: 'quiet', click: () => dialog.close() }, 'Cancel')));
  const dialog = h('dialog', { 'aria-labelledby': 'login-title', close: () => dialog.remove() }, form);
  document.body.append(dialog);
  dialog.showModal();
}

const drawPulse = part(find('pulse'), (/** @type {{ tone: string, word: string, title: string }} */ { tone, word, title }) => [
  h('span', { class: `dot ${tone}`, 'aria-hidden': 'true' }), h('strong', {}, word), h('span', { class: 'pulse-more' }, plain(title)),
]);
const drawWhere = part(find('where'), (/** @type {{ member: string, cluster: string }} */ { member, cluster }) => [
  h('strong', {}, plain(member)), cluster,
]);

/** Updates the header, the navigation and the title of the tab. */
function drawFrame() {
  const now = view();
  const cluster = now && 'members' in now ? now : null;
  const state = now && ('lost' in now ? now.lost : now.state);
  if (cluster?.local) where = { member: cluster.local.context ?? '', cluster: `${cluster.local.context ? ', ' : ''}cluster ${cluster.id}` };
  else if (cluster) where = { member: cluster.members.find(({ id }) => id === cluster.self)?.name ?? cluster.self, cluster: ` in cluster ${cluster.id}` };
  if (state) drawPulse({ tone: state.tone, word: state.word, title: state.title });
  if (where) drawWhere(where);
  drawAccount({ user: session()?.user ?? null, authEnabled: cluster?.authEnabled ?? false });
  markLinks();
  // A narrow tab shows only the beginning of the title.
  const parts = [state && state.tone !== 'good' && state.word, where && where.member + where.cluster, current, 'Mainstay'];
  document.title = parts.filter(Boolean).join(' · ');
}

/** The state for which the checks have last run. */
let checked = '';
news.addEventListener('view', () => {
  drawFrame();
  const now = view();
  const state = now && 'state' in now ? `${now.state.title} ${now.state.detail}` : '';
  if (state !== checked) runChecks();
  checked = state;
});
repeat(BADGE_PERIOD, new AbortController().signal, runChecks);
accounts.addEventListener('change', async () => {
  // Clears everything that the previous user was shown.
  shown.abort();
  show(find('page'), h('p', { class: 'empty' }, 'Loading'));
  await lookAgain();
  reload();
});
find('skip').addEventListener('click', (event) => {
  event.preventDefault();
  find('main').focus();
});
window.addEventListener('hashchange', () => {
  if (takeToken()) window.location.reload();
  open();
  if (!find('main').contains(document.activeElement) && document.activeElement !== document.body) return;
  window.scrollTo(0, 0);
});

takeToken();
// Commands to copy need to know their cluster.
follow().then(open);
