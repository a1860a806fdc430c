// Tests the functions of the page that need no browser.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';

import { endOf, fromLink, fromTyped, toLink, toText } from '../../crates/server/webpage/assets/bytes.js';
import { downSince } from '../../crates/server/webpage/assets/cluster.js';
import { diff, differences } from '../../crates/server/webpage/assets/diff.js';
import { coarse } from '../../crates/server/webpage/assets/history.js';
import { pretty } from '../../crates/server/webpage/assets/json.js';
import { common } from '../../crates/server/webpage/assets/ranges.js';
import { covers } from '../../crates/server/webpage/assets/rights.js';
import { searcher } from '../../crates/server/webpage/assets/search.js';
import { judge } from '../../crates/server/webpage/assets/state.js';
import { isSecret } from '../../crates/server/webpage/assets/value.js';

test('all modules are asked for at once', () => {
  const assets = new URL('../../crates/server/webpage/assets/', import.meta.url);
  const page = readFileSync(new URL('index.html', assets), 'utf8');
  for (const name of readdirSync(assets).filter((file) => file.endsWith('.js'))) assert.ok(page.includes(`"${name}"`), name);
});

test('samples keep their time on the axis, and a gap stays empty', () => {
  const minute = 60000;
  const samples = [[0, [9]], [65 * minute, [1]], [75 * minute, [2]], [95 * minute, [3]]];
  const { members } = coarse({ step: 600, names: ['writes'], members: { a: samples } }, 100 * minute, 40 * minute);
  assert.deepEqual(members.a.writes, [null, 1, 2, null, 3]);
});

test('bytes', () => {
  assert.equal(endOf('a/'), 'a0');
  assert.equal(endOf('a\xff'), 'b');
  assert.equal(endOf('\xff\xff'), '\0');
  assert.equal(endOf(''), '\0');
  assert.equal(fromTyped('ü\\xff\\\\x41'), '\xc3\xbc\xff\\x41');
  assert.equal(fromLink(toLink('\xff\xfe/?')), '\xff\xfe/?');
  assert.equal(toText('\xff'), null);
});

test('JSON keeps its digits and its order', () => {
  const text = '{"b":12345678901234567890,"a":[],"c":{"x":"{,}\\"","y":[1,{}]},"b":1.0}';
  assert.equal(pretty(text), `{
  "b": 12345678901234567890,
  "a": [],
  "c": {
    "x": "{,}\\"",
    "y": [
      1,
      {}
    ]
  },
  "b": 1.0
}`);
  assert.equal(pretty('['.repeat(9000) + ']'.repeat(9000)), null, 'too deep');
  for (const other of ['1', '"x"', '{', '', '[1,]', 'text']) assert.equal(pretty(other), null, other);
});

test('differences', () => {
  const signs = (before, after) => diff(before, after).map(({ sign, line }) => sign + line).join('|');
  assert.equal(signs('a\nb\nc', 'a\nx\nc'), ' a|-b|+x| c');
  assert.equal(signs('a', 'a'), ' a');
  assert.equal(signs('a\na', 'a'), ' a|-a');
  const long = Array.from({ length: 40 }, (_, at) => `line ${at}`);
  const kept = differences(diff(long.join('\n'), long.with(20, 'new').join('\n')));
  assert.equal(kept.length, 3 + 2 + 3 + 2);
  assert.equal(kept[0], null);
});

test('permissions cover what they name, alone or together', () => {
  const reads = (from, end) => ({ span: { from, end }, reads: true, writes: false });
  const may = (permissions, from, end = '') => covers(permissions, 'reads', { from, end });
  assert.ok(may([reads('a', '')], 'a'));
  assert.ok(!may([reads('a', '')], 'ab'));
  assert.ok(may([reads('a/', 'a0')], 'a/x') && may([reads('a/', 'a0')], 'a/', 'a0'));
  assert.ok(!may([reads('a/', 'a0')], 'a', 'b'));
  assert.ok(may([reads('c', 'e'), reads('a', 'c')], 'b', 'd'), 'one behind the other');
  assert.ok(!may([reads('a', 'b'), reads('c', 'e')], 'a', 'd'), 'with a gap');
  assert.ok(may([reads('\0', '\0')], '', '\0') && !may([reads('b', '\0')], 'a', '\0'));
  assert.ok(!covers([reads('a', '')], 'writes', { from: 'a', end: '' }));
});

test('what spans have in common', () => {
  const span = (from, end) => ({ from, end });
  assert.deepEqual(common(span('a/', 'a0'), span('a/b', 'a/f')), span('a/b', 'a/f'));
  assert.deepEqual(common(span('a/', 'a0'), span('\0', '\0')), span('a/', 'a0'));
  assert.deepEqual(common(span('\xff', '\0'), span('a', '\0')), span('\xff', '\0'));
});

test('a cluster is not healthy unless its backup is current', () => {
  const members = ['1', '2', '3'].map((id) => ({ id, name: id, learner: false, facts: { leader: '1', alarms: [] }, error: null }));
  const state = (verdict, health) => judge(health, '1', members, { verdict, health, headline: 'it is so', details: [], next: '' });
  assert.equal(state('current', 'green').word, 'Healthy');
  for (const [verdict, health, tone] of [['damaged', 'amber', 'warn'], ['late', 'red', 'bad'], ['of a later release', 'red', 'bad']]) {
    const { title, next, ...shown } = state(verdict, health);
    assert.deepEqual([shown.tone, title, next.length], [tone, 'It is so', 1], verdict);
  }
});

test('the state of a cluster, with a next step unless it is healthy', () => {
  const facts = (more) => ({ facts: { leader: '1', learner: false, alarms: [], ...more } });
  const [up, down, leaderless] = [facts({}), { facts: null, error: 'gone' }, facts({ leader: '' })];
  const alarm = (kind) => facts({ alarms: [{ member: '1', kind }] });
  // The page is that of the last member. The columns: members, word, title, a part of the detail, whether there is a quorum.
  for (const [members, word, title, detail, hasQuorum] of [
    [[up, up, up], 'Healthy', 'All 3 members are up', 'can lose 1 member ', true],
    [[up, up, up, up], 'Healthy', 'All 4 members are up', 'can lose 1 member ', true],
    [[up, up, up, up, up], 'Healthy', 'All 5 members are up', 'can lose 2 members', true],
    [[up, { facts: null }, up], 'Healthy', 'All 3 members are up', 'can lose 1 member ', true],
    [[up, { ...down, learner: true }, up, up], 'Healthy', 'All 3 voting members are up', 'm2 is a learner and does not answer', true],
    [[up], 'One member', 'The only member is up', 'no redundancy', true],
    [[up, up], 'Two members', 'Both members are up', 'no redundancy', true],
    [[up, down, up], 'Degraded', 'm2 does not answer', 'One more failure stops', true],
    [[up, down, up, up, up], 'Degraded', 'm2 does not answer', 'can lose 1 more member', true],
    [[up, down, down, up, up], 'Degraded', 'm2 and m3 do not answer', 'One more failure stops', true],
    [[up, leaderless, up], 'Degraded', 'm2 does not follow the leader', 'election', true],
    [[up, facts({ disk_stalled: true }), up], 'Degraded', 'm2 has a stalled disk', 'Writes wait', true],
    [[up, facts({ encryption: { key: { problem: 'unavailable' } } }), up], 'Degraded', 'm2 has a problem with its encryption key', 'restart', true],
    [[up, alarm('NOSPACE'), up], 'Read-only', 'The database is full', 'reads and deletes', true],
    [[up, alarm('CORRUPT'), up], 'Corrupt', 'The members have different data', 'refused', true],
    [[down, up, up], 'Leader lost', 'The leader m1 does not answer', 'Writes wait', false],
    [[down, up, leaderless], 'No leader', 'There is no leader', 'm1 does not answer', false],
    [[down, down, alarm('NOSPACE')], 'No quorum', 'Nothing can be written through this member', 'A quorum is 2 of 3', false],
    [[down, up], 'No quorum', 'Nothing can be written through this member', 'A quorum is 2 of 2', false],
  ]) {
    const all = members.map((more, at) => ({ id: String(at + 1), name: `m${at + 1}`, learner: false, error: null, ...more }));
    const state = judge('green', String(all.length), all);
    assert.deepEqual([state.word, state.title, state.hasQuorum], [word, title, hasQuorum]);
    assert.ok(state.detail.includes(detail), state.detail);
    assert.equal(state.next.length === 0, word === 'Healthy', title);
  }
});

test('a cluster with a finding that alerts is not healthy', () => {
  const members = ['1', '2', '3'].map((id) => ({ id, name: `m${id}`, learner: false, error: null, facts: { leader: '1', alarms: [] } }));
  const finding = { id: 'member-certificate', weight: 'warn', what: 'the certificate expires in 3 days', at: ['m2'], why: 'it matters', next: 'renew it' };
  assert.equal(judge('green', '1', members, null, [{ ...finding, alerts: false }]).word, 'Healthy');
  const { tone, title, next } = judge('amber', '1', members, null, [{ ...finding, alerts: true }]);
  assert.deepEqual([tone, title, next], ['warn', 'The certificate expires in 3 days (m2)', ['Renew it.']]);
});

test('a member is down since the last time that this one lost it', () => {
  const event = (unix_ms, kind, member = 'b', seen_by = ['a']) => ({ unix_ms, kind, member, seen_by });
  assert.equal(downSince('b', 'a', [event(1, 'down'), event(2, 'back'), event(3, 'down'), event(4, 'down', 'c'), event(5, 'back', 'b', ['c'])]), 3);
  assert.equal(downSince('b', 'a', [event(1, 'down'), event(2, 'back')]), null);
  assert.equal(downSince('b', 'a', [event(1, 'down', 'b', ['c'])]), null);
});

test('a search finds each key once, in bounded steps', async () => {
  const keys = Array.from({ length: 60_000 }, (_, at) => `k/${String(at).padStart(5, '0')}${at % 300 === 299 ? '/Web' : ''}`);
  const read = async ({ from, end }, limit) => {
    const inside = keys.filter((key) => (end === '' ? key === from : key >= from && (end === '\0' || key < end)));
    return { keys: inside.slice(0, limit), more: inside.length > limit };
  };
  const steps = async (text, ...spans) => {
    const [step, all] = [searcher(text, spans, read), []];
    while (!all.at(-1)?.isDone && all.length < 10) all.push(await step());
    return all;
  };
  const everything = { from: '', end: '\0' };
  const found = await steps('wEb', { from: keys[299], end: '' }, { from: 'k/0', end: 'k/01' }, everything);
  assert.deepEqual(found.flatMap(({ matches }) => matches), keys.filter((key) => key.endsWith('Web')));
  assert.equal(found[0].matches.length, 100);
  assert.deepEqual(await steps('wob', everything), [{ matches: [], searched: 50_000, isDone: false }, { matches: [], searched: 60_000, isDone: true }]);
});

test('names that speak of secrets', () => {
  for (const key of ['/registry/secrets/shop/db', 'app/db-password', 'API_KEY', 'app/dbPassword', 'tls/private/ca']) assert.ok(isSecret(key), key);
  for (const key of ['/registry/pods/shop/web', 'secretary/ann', 'tokenizer']) assert.ok(!isSecret(key), key);
});
