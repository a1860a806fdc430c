// Derives the state of the cluster from the figures of its members: the current situation, and what to do about it.

import { counted, local, mainstay, sentence, ticked } from './text.js';

/** @typedef {import('./cluster.js').Answer} Answer */
/** @typedef {import('./cluster.js').Member} Member */
/** @typedef {import('./checks.js').Finding} Finding */
/** @typedef {'good' | 'warn' | 'bad'} Tone */
/** @typedef {'green' | 'amber' | 'red'} Health */
/**
 * @typedef {object} Headline
 * @property {string} word
 * @property {string} title a current fact, never a prediction
 * @property {string} detail
 * @property {string[]} next what to do, with commands in backticks
 */
/** @typedef {Headline & { tone: Tone }} Summary */
/** @typedef {Summary & { leader: string, hasQuorum: boolean }} State `hasQuorum` is whether this member can serve linearizable requests */
/** @typedef {{ voters: Member[], down: Member[], needed: number, spare: number }} Quorum `spare` is negative if too few voters answer */

const RESTART = 'Read the log of each member that is down, and start it again.';
const replacement = () => `If its data directory is lost, start it with \`--replace-lost-member\`, and with \`--join ADDRESS\` unless its \`--initial-cluster\` names a running member. If its machine is lost, run ${ticked(mainstay('member remove NAME'))} and join a new member.`;
const CHECK_NETWORK = 'If no leader is elected within a few seconds, check the network between the peer URLs of the members.';
const ADD = `For production, add members until there are three: ${ticked(local('server --join ADDRESS --data-dir DIRECTORY'))} on other machines.`;

/** The state while the member that serves the page cannot be reached. @type {Summary} */
export const LOST = {
  tone: 'bad',
  word: 'No answer',
  title: 'This member does not answer',
  detail: 'The state of the cluster is unknown. The page retries every second.',
  next: ['Check that this member runs, and read its log.', `${ticked(local('status --endpoints ADDRESS'))} shows what another member sees.`],
};

/**
 * The same for the page of `mainstay ui`.
 * @param {string} why
 * @returns {Summary}
 */
export const lostLocally = (why) => ({
  ...LOST,
  title: 'The cluster cannot be read',
  detail: why,
  next: [`Check that ${ticked(local('ui'))} still runs, and open the whole address that it has printed.`, `${ticked(mainstay('status'))} says why members do not answer.`],
});

/** The colour comes from the findings, as in the commands. @type {Record<Health, Tone>} */
const TONES = { green: 'good', amber: 'warn', red: 'bad' };

/** @type {Record<string, string>} */
const VERDICTS = {
  current: 'Backup is current',
  'drill-failed': 'Drill failed',
  unreadable: 'Backup unreadable',
  damaged: 'Backup damaged',
  contested: 'Backup contested',
  late: 'Backup late',
  misplaced: 'Backup misplaced',
  unconfirmed: 'Backup unconfirmed',
  forked: 'Backup forked',
  incomplete: 'Backup incomplete',
  empty: 'No backup',
  foreign: 'No backup',
};

/**
 * How the backup verdict is shown.
 * @param {Answer} answer
 * @returns {{ tone: Tone, word: string, title: string }}
 */
export function backupState({ verdict, health, headline }) {
  return { tone: TONES[health], word: VERDICTS[verdict] ?? 'Backup unknown', title: sentence(headline) };
}

/**
 * The state of the cluster, as the member `self` sees it.
 * @param {Health} health
 * @param {string} self
 * @param {Member[]} members
 * @param {Answer | null} [backup]
 * @param {Finding[]} [findings] the worst first
 * @returns {State}
 */
export function judge(health, self, members, backup, findings = []) {
  const voters = members.filter((member) => !member.learner);
  const down = voters.filter((member) => member.error !== null);
  const needed = Math.floor(voters.length / 2) + 1;
  const quorum = { voters, down, needed, spare: voters.length - down.length - needed };
  const leader = members.find((member) => member.id === self)?.facts?.leader ?? '';
  const lost = members.every((member) => member.unknown) ? null : withoutQuorum(quorum, leader);
  const degraded = impaired(quorum, members, leader);
  const summary = lost ?? alarmed(members) ?? (backup && unsafe(backup, degraded)) ?? degraded ?? found(findings) ?? unchecked(members, findings) ?? complete(quorum, members);
  return { ...summary, tone: TONES[health], leader, hasQuorum: lost === null };
}

const LIST = new Intl.ListFormat('en-GB');

/**
 * A sentence about some members, without its full stop.
 * @param {Member[]} members
 * @param {string} one the predicate for one member
 * @param {string} many
 */
const about = (members, one, many) => `${LIST.format(members.map(({ name }) => name))} ${members.length === 1 ? one : many}`;

/** @param {Member[]} members */
const silent = (members) => about(members, 'does not answer', 'do not answer');

/** @param {Quorum} quorum */
const rule = ({ voters, needed }) => `A quorum is ${needed} of ${voters.length} voting members.`;

/**
 * @param {Quorum} quorum
 * @param {string} leader
 * @returns {Headline | null}
 */
function withoutQuorum(quorum, leader) {
  const { down, spare } = quorum;
  if (spare < 0) {
    const next = [
      'Start the members that are down, each with its own data directory. Nothing is lost then.',
      'If they are running, this member is cut off from them, and they may work without it. Check the network between the peer URLs.',
      `If they are lost for good, ${ticked(mainstay('recover plan'))} shows how to continue with the rest.`,
    ];
    return { word: 'No quorum', title: 'Nothing can be written through this member', detail: `${silent(down)}. ${rule(quorum)}`, next };
  }
  const next = down.length > 0 ? [CHECK_NETWORK, RESTART] : [CHECK_NETWORK];
  const gone = down.find(({ id }) => id === leader);
  if (gone) return { word: 'Leader lost', title: `The leader ${gone.name} does not answer`, detail: 'Writes wait until the others have elected a new leader.', next };
  if (leader !== '') return null;
  return { word: 'No leader', title: 'There is no leader', detail: `${down.length > 0 ? `${silent(down)}. ` : ''}Writes wait or fail until one is elected.`, next };
}

/**
 * @param {Member[]} members
 * @returns {Headline | null}
 */
function alarmed(members) {
  const alarms = members.flatMap((member) => member.facts?.alarms ?? []).map(({ kind }) => kind);
  if (alarms.includes('CORRUPT')) {
    const next = [`${ticked(mainstay('doctor'))} compares the members and names the one that differs.`, 'It also says whether that member can be replaced without a loss. Keep every data directory until then.'];
    return { word: 'Corrupt', title: 'The members have different data', detail: 'Reads and writes are refused until the corrupt member is replaced.', next };
  }
  if (!alarms.includes('NOSPACE')) return null;
  const next = [
    `${ticked(mainstay('doctor'))} says whether old revisions fill it. If so, ${ticked(mainstay('compact'))} removes them and clears the alarm.`,
    'Otherwise delete keys or raise `--quota-backend-bytes` first.',
  ];
  return { word: 'Read-only', title: 'The database is full', detail: 'Only reads and deletes work.', next };
}

/**
 * The state of the backup, if it is worse than the state of the members.
 * @param {Answer} backup
 * @param {Headline | null} degraded
 * @returns {Headline | null}
 */
function unsafe(backup, degraded) {
  const kept = backupState(backup);
  if (kept.tone === 'good' || (kept.tone === 'warn' && degraded)) return null;
  const next = backup.next === '' ? `${ticked(mainstay('backup verify --from LOCATION'))} reads the whole backup and reports what is wrong.` : `${sentence(backup.next)}.`;
  return { ...kept, detail: degraded ? `${degraded.title}. ${degraded.detail}` : 'Reads and writes work.', next: [next, ...degraded?.next ?? []] };
}

/**
 * The most serious problem of any member in a cluster that has a quorum.
 * @param {Quorum} quorum
 * @param {Member[]} members
 * @param {string} leader
 * @returns {Headline | null}
 */
function impaired(quorum, members, leader) {
  const { voters, down, spare } = quorum;
  /** @type {(title: string, detail: string, ...next: string[]) => Headline} */
  const degraded = (title, detail, ...next) => ({ word: 'Degraded', title, detail, next });
  if (down.length > 0) {
    const left = spare - voters.filter(({ facts }) => facts && (facts.leader !== leader || facts.disk_stalled)).length;
    const margin = left <= 0 ? 'One more failure stops the cluster.' : `The cluster can lose ${counted(left, 'more member')}.`;
    return degraded(silent(down), `Reads and writes work. ${margin} ${rule(quorum)}`, RESTART, replacement());
  }
  const stalled = voters.filter(({ facts }) => facts?.disk_stalled);
  if (stalled.length > 0) {
    return degraded(about(stalled, 'has a stalled disk', 'have stalled disks'), 'Writes wait unless a quorum has disks that work.',
      `Check the disk of the data directory, and what else uses it. ${ticked(local('bench disk DIRECTORY'))} measures it.`);
  }
  const apart = voters.filter(({ facts }) => facts && facts.leader !== leader);
  if (apart.length > 0) {
    return degraded(about(apart, 'does not follow the leader', 'do not follow the leader'), 'An election is in progress, or some members cannot reach each other.',
      'If this lasts for more than a few seconds, check the network between the peer URLs of the members.');
  }
  const keyless = members.filter(({ facts }) => facts?.encryption?.key?.problem);
  if (keyless.length === 0) return null;
  return degraded(about(keyless, 'has a problem with its encryption key', 'have problems with their encryption keys'), 'Reads and writes work, but a restart may fail.',
    `Do not restart the member before this is fixed. Its log has the reason, and ${ticked(mainstay('encryption status'))} shows the keys.`);
}

/**
 * The worst of the findings that alert.
 * @param {Finding[]} findings
 * @returns {Headline | null}
 */
function found(findings) {
  const [worst, ...others] = findings.filter(({ id, alerts }) => alerts && id !== 'unchecked');
  if (!worst) return null;
  const where = worst.at.length > 0 ? ` (${worst.at.join(', ')})` : '';
  const more = others.length > 0 ? ` Checks has ${counted(others.length, 'more problem')}.` : '';
  return { word: 'Degraded', title: `${sentence(worst.what)}${where}`, detail: `${sentence(worst.why)}.${more}`, next: [`${sentence(worst.next)}.`] };
}

/**
 * A member that could not be asked is neither up nor down.
 * @param {Member[]} members
 * @param {Finding[]} findings
 * @returns {Headline | null}
 */
function unchecked(members, findings) {
  const unknown = members.filter((member) => member.unknown);
  const doubt = findings.find(({ id, weight }) => id === 'unchecked' && weight !== 'note');
  if (unknown.length === 0 && !doubt) return null;
  const title = unknown.length > 0 ? about(unknown, 'cannot be asked from here', 'cannot be asked from here') : 'Not everything could be checked';
  return { word: 'Unknown', title, detail: `${sentence(unknown[0]?.unknown ?? doubt?.what ?? '')}.`, next: [`${sentence(doubt?.next ?? `${ticked(mainstay('doctor'))} has the details`)}.`] };
}

/**
 * The state of a cluster whose voters are all healthy.
 * @param {Quorum} quorum
 * @param {Member[]} members
 * @returns {Headline}
 */
function complete(quorum, members) {
  const { voters, spare } = quorum;
  const noun = voters.length < members.length ? 'voting member' : 'member';
  const learners = members.filter((member) => member.learner && member.error !== null);
  const also = learners.length > 0 ? ` ${about(learners, 'is a learner and does not answer', 'are learners and do not answer')}.` : '';
  if (voters.length === 1) return { word: 'One member', title: `The only ${noun} is up`, detail: `The cluster has no redundancy: it stops if this member fails.${also}`, next: [ADD] };
  if (spare === 0) return { word: 'Two members', title: `Both ${noun}s are up`, detail: `The cluster has no redundancy: it stops if either fails.${also}`, next: [ADD] };
  const detail = `The cluster can lose ${counted(spare, 'member')} and keep working. ${rule(quorum)}${also}`;
  return { word: 'Healthy', title: `All ${voters.length} ${noun}s are up`, detail, next: [] };
}
