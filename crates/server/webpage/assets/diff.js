// Compares two texts line by line.

/** @typedef {{ sign: ' ' | '+' | '-', line: string }} Row */

/** Maximum number of pairs of lines to compare. Larger texts are shown one after the other. */
const PAIRS_MAX = 4_000_000;

/**
 * @param {string} before
 * @param {string} after
 * @returns {Row[]}
 */
export function diff(before, after) {
  const [old, now] = [before.split('\n'), after.split('\n')];
  let start = 0;
  while (start < old.length && start < now.length && old[start] === now[start]) start += 1;
  let end = 0;
  while (end < old.length - start && end < now.length - start && old[old.length - 1 - end] === now[now.length - 1 - end]) end += 1;
  const middle = between(old.slice(start, old.length - end), now.slice(start, now.length - end));
  const same = (/** @type {string} */ line) => /** @type {Row} */ ({ sign: ' ', line });
  return [...old.slice(0, start).map(same), ...middle, ...old.slice(old.length - end).map(same)];
}

/**
 * Compares by the longest common subsequence.
 * @param {string[]} old
 * @param {string[]} now
 * @returns {Row[]}
 */
function between(old, now) {
  const gone = (/** @type {string} */ line) => /** @type {Row} */ ({ sign: '-', line });
  const come = (/** @type {string} */ line) => /** @type {Row} */ ({ sign: '+', line });
  if (old.length * now.length > PAIRS_MAX) return [...old.map(gone), ...now.map(come)];
  const width = now.length + 1;
  const common = new Uint32Array((old.length + 1) * width);
  for (let i = old.length - 1; i >= 0; i -= 1) {
    for (let j = now.length - 1; j >= 0; j -= 1) {
      common[i * width + j] = old[i] === now[j]
        ? common[(i + 1) * width + j + 1] + 1
        : Math.max(common[(i + 1) * width + j], common[i * width + j + 1]);
    }
  }
  /** @type {Row[]} */
  const rows = [];
  let [i, j] = [0, 0];
  while (i < old.length || j < now.length) {
    if (i < old.length && j < now.length && old[i] === now[j]) {
      rows.push({ sign: ' ', line: old[i] });
      i += 1;
      j += 1;
    } else if (j >= now.length || (i < old.length && common[(i + 1) * width + j] >= common[i * width + j + 1])) {
      rows.push(gone(old[i]));
      i += 1;
    } else {
      rows.push(come(now[j]));
      j += 1;
    }
  }
  return rows;
}

/**
 * Omits long stretches without differences; each is replaced by null.
 * @param {Row[]} rows
 * @param {number} [around] number of lines to keep before and after each difference
 * @returns {(Row | null)[]}
 */
export function differences(rows, around = 3) {
  const near = new Uint8Array(rows.length);
  rows.forEach((row, at) => {
    if (row.sign !== ' ') near.fill(1, Math.max(at - around, 0), at + around + 1);
  });
  /** @type {(Row | null)[]} */
  const kept = [];
  rows.forEach((row, at) => {
    if (near[at]) kept.push(row);
    else if (kept.length === 0 || kept[kept.length - 1] !== null) kept.push(null);
  });
  return kept;
}
