// Measures the cost of open pages for a member under load: `npm run cost`, with a release build in
// MAINSTAY_BIN.
//
// Runs with and without pages alternate. Only the member's processor time is measured, so other work on the
// machine has little influence.

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';

import { launch, tab } from './browser.mjs';
import { program } from './cluster.mjs';

const PUTS_A_SECOND = 5000;
const PAGES = 20;
const PAIRS = Number(process.env.PAIRS ?? 6);
const RUN_MS = Number(process.env.RUN_MS ?? 10_000);
/** Measurements begin after so many seconds at the right rate: while pages open, puts fall behind, and are made up for in large batches. */
const STEADY_SECONDS = 3;
/** How long the rate may take to be right again. */
const PATIENCE_SECONDS = 120;
/** Ticks of the kernel's clock per second. */
const TICKS = 100;

const pause = (millis) => new Promise((done) => { setTimeout(done, millis); });

const demo = execFile(program, ['demo', '--nodes', '1', '--load', String(PUTS_A_SECOND)]);
let output = '';
demo.stdout.on('data', (text) => { output += text; });
const browser = await launch();
try {
  while (!output.includes('Ctrl-C')) await pause(50);
  const [url] = output.match(/http:\/\/127\.0\.0\.1:\d+\/ui\//);
  const member = (await readFile(`/proc/${demo.pid}/task/${demo.pid}/children`, 'utf8')).trim();

  /** Processor seconds and puts of the member since its start. */
  const counts = async () => {
    const stat = (await readFile(`/proc/${member}/stat`, 'utf8')).replace(/.*\) /, '').split(' ');
    const metrics = await (await fetch(new URL('/metrics', url))).text();
    return { seconds: (Number(stat[11]) + Number(stat[12])) / TICKS, puts: Number(metrics.match(/^etcd_mvcc_put_total (\S+)/m)[1]) };
  };
  const steady = async () => {
    let [right, last] = [0, await counts()];
    for (let second = 0; right < STEADY_SECONDS; second += 1) {
      if (second > PATIENCE_SECONDS) throw new Error(`this machine is too slow for ${PUTS_A_SECOND} puts a second beside the pages`);
      const from = Date.now();
      await pause(1000);
      const now = await counts();
      const rate = (1000 * (now.puts - last.puts)) / (Date.now() - from);
      right = Math.abs(rate / PUTS_A_SECOND - 1) < 0.05 ? right + 1 : 0;
      last = now;
    }
  };
  const run = async (open) => {
    const pages = await Promise.all(Array.from({ length: open }, () => tab(browser)));
    await Promise.all(pages.map((page) => page.goto(url)));
    await steady();
    const [before, from] = [await counts(), Date.now()];
    await pause(RUN_MS);
    const after = await counts();
    const puts = after.puts - before.puts;
    await Promise.all(pages.map((page) => page.context().close()));
    return { micros: (1e6 * (after.seconds - before.seconds)) / puts, rate: (1000 * puts) / (Date.now() - from) };
  };

  const ratios = [];
  for (let pair = 0; pair < PAIRS; pair += 1) {
    // The order alternates, so that each variant is first equally often.
    const order = pair % 2 === 0 ? [0, PAGES] : [PAGES, 0];
    const found = {};
    for (const open of order) found[open] = await run(open);
    const [without, with_] = [found[0], found[PAGES]];
    ratios.push(with_.micros / without.micros);
    console.log(`${without.micros.toFixed(1)} µs a put without pages (${without.rate.toFixed(0)}/s), ${with_.micros.toFixed(1)} with ${PAGES} (${with_.rate.toFixed(0)}/s)`);
  }
  ratios.sort((a, b) => a - b);
  const median = (ratios[(ratios.length - 1) >> 1] + ratios[ratios.length >> 1]) / 2;
  console.log(`${PAGES} open pages: ${(100 * (median - 1)).toFixed(1)} % more, from ${(100 * (ratios[0] - 1)).toFixed(1)} to ${(100 * (ratios.at(-1) - 1)).toFixed(1)}`);
} finally {
  await browser.close();
  demo.kill('SIGINT');
  await once(demo, 'exit');
}
