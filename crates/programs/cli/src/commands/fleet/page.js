// Requests the page again, and replaces only the parts that differ, so that nothing jumps.

const PERIOD = 15000;
const TIMEOUT = 10000;
const PARTS = ['pulse', 'headline', 'clusters'];

/** @param {string} id */
const find = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** The current page; null if `fleet` does not answer, or something else answers in its place. */
async function request() {
  try {
    const response = await fetch('.', { signal: AbortSignal.timeout(TIMEOUT) });
    const page = new DOMParser().parseFromString(await response.text(), 'text/html');
    return response.ok && PARTS.every((id) => page.getElementById(id)) ? page : null;
  } catch {
    return null;
  }
}

async function refresh() {
  if (document.hidden) return;
  const next = await request();
  find('silent').hidden = next !== null;
  if (!next) {
    const [dot, word, more] = find('pulse').children;
    dot.className = 'dot bad';
    word.textContent = 'No answer';
    more.textContent = 'The results are old';
    document.title = 'No answer · Fleet · Mainstay';
    return;
  }
  for (const id of PARTS) {
    const fresh = /** @type {HTMLElement} */ (next.getElementById(id));
    if (!fresh.isEqualNode(find(id))) find(id).replaceChildren(...fresh.childNodes);
  }
  document.title = next.title;
}

window.setInterval(refresh, PERIOD);
document.addEventListener('visibilitychange', refresh);
