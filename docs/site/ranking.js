// Replaces the ranking of mdBook's search, which suits neither whole questions nor pasted error messages.
//
// Sections are scored with BM25. Two neighbouring words count as one more term, so a section that has the query's
// phrase comes before one that only has its words.

(() => {
  /** @typedef {{ title: string, breadcrumbs: string, body: string }} Section */

  /** Pages that are generated from the code. Their sections are short, so they would otherwise come first. */
  const REFERENCES = /^docs\/(commands|commands-etcd|flags|metrics|findings|routes|apiserver-(flags|metrics|differences))\.html/;
  const REFERENCE_WEIGHT = 0.6;
  /** Pages that use the store's words for a narrower subject, or only define them. */
  const SPECIAL = /^(docs\/(apiserver.*|control-planes|undo-rules|backup-reference|replacing-etcd|glossary)|SECURITY|RELIABILITY)\.html/;
  const SPECIAL_WEIGHT = 0.75;
  /** A query with hyphens or underscores and no spaces is a name, such as that of a flag. Sections that have it whole come first. */
  const NAME = /^\S*[-_]\S+$/;
  const NAME_WEIGHT = 4;

  /** How often a word counts in each field. The breadcrumbs have the title of the page. */
  const FIELDS = /** @type {const} */ ([['title', 4], ['breadcrumbs', 1], ['body', 1]]);
  /** BM25's k1 and b: how soon repetitions stop counting, and how much a long field dilutes them. */
  const SATURATION = 1.5;
  const DILUTION = 0.5;
  const PAIR_WEIGHT = 0.4;
  const SYNONYM_WEIGHT = 0.8;
  /** For a word that is only the beginning of another, as "defrag" is of "defragment", but also "add" of "address". */
  const PREFIX_WEIGHT = 0.4;

  /** @param {string} text */
  const stemsOf = (text) => (text.toLowerCase().replace(/['’]s\b/g, '').match(/\d+(\.\d+)+|[a-z0-9]+/g) ?? []).map((word) => elasticlunr.stemmer(word));
  /** Words that say nothing here. Some of the usual ones do: "no leader", "too large", "all keys". */
  const FILLER = new Set(stemsOf(`etcd mainstay use using way possible best between ${Object.keys(elasticlunr.stopWordFilter.stopWords)}`)
    .filter((stem) => !['no', 'not', 'too', 'all'].includes(stem)));
  /** @param {string[]} stems */
  const pairsOf = (stems) => {
    const telling = stems.filter((stem) => !FILLER.has(stem));
    return telling.slice(1).map((stem, at) => `${telling[at]} ${stem}`);
  };
  const SYNONYMS = [
    'member node server', 'delete remove', 'database db', 'certificate cert', 'tls ssl https', 'authentication auth',
    'kubernetes k8s', 'directory dir folder', 'maximum max limit', 'increase raise', 'memory ram', 'transaction txn',
    'defragment defrag defragmentation', 'configuration config', 'ui gui dashboard', 'leader master', 'large big',
    'create generate', 'check verify', 'show view', 'lost dead dies', 'lose miss', 'previous old earlier',
  ].map(stemsOf);

  /**
   * For each term, how often each section has it.
   * @param {Record<string, Section>} sections
   */
  function countTerms(sections) {
    /** @type {Map<string, Map<string, number>>} */
    const terms = new Map();
    const all = Object.entries(sections);
    for (const [field, weight] of FIELDS) {
      const usualLength = all.reduce((sum, [, section]) => sum + section[field].length, 0) / all.length;
      for (const [ref, section] of all) {
        const dilution = 1 - DILUTION + DILUTION * section[field].length / usualLength;
        const stems = stemsOf(section[field]);
        for (const term of [...stems, ...pairsOf(stems)]) {
          const counts = terms.get(term) ?? new Map();
          terms.set(term, counts.set(ref, (counts.get(ref) ?? 0) + weight / dilution));
        }
      }
    }
    return terms;
  }

  /**
   * What a query asks for. Each item lists the terms that can stand for one of its words or pairs, with their weights.
   * @param {string} query
   * @param {string[]} vocabulary
   * @returns {[string, number][][]}
   */
  function wishesOf(query, vocabulary) {
    // gRPC puts the same words before every error.
    const stems = stemsOf(query.replace(/rpc error: code = \w+ desc =/g, ''));
    const telling = stems.filter((stem) => !FILLER.has(stem));
    const words = [...new Set(telling.length > 0 ? telling : stems)].map((stem) => [
      [stem, 1],
      ...(SYNONYMS.find((group) => group.includes(stem)) ?? []).map((term) => [term, SYNONYM_WEIGHT]),
      ...vocabulary.filter((term) => stem.length > 2 && term.startsWith(stem)).map((term) => [term, PREFIX_WEIGHT]),
    ]);
    return [...words, ...[...new Set(pairsOf(stems))].map((pair) => [[pair, PAIR_WEIGHT]])];
  }

  /** @type {ReturnType<typeof countTerms> | undefined} */
  let terms;
  /** @type {string[] | undefined} */
  let vocabulary;

  /** @param {string} query */
  elasticlunr.Index.prototype.search = function search(query) {
    /** @type {{ docs: Record<string, Section>, length: number }} */
    const { docs, length } = this.documentStore;
    terms ??= countTerms(docs);
    vocabulary ??= [...terms.keys()].filter((term) => !term.includes(' '));
    /** @param {string} term */
    const rarityOf = (term) => Math.log(1 + length / (terms.get(term)?.size ?? 1));

    /** @type {Map<string, number>} */
    const scores = new Map();
    for (const wish of wishesOf(query, vocabulary)) {
      const best = new Map();
      for (const [term, weight] of wish) {
        // A rare substitute says no more than the word that was typed.
        const rarity = Math.min(rarityOf(term), rarityOf(wish[0][0]));
        for (const [ref, count] of terms.get(term) ?? []) {
          best.set(ref, Math.max(best.get(ref) ?? 0, weight * rarity * count / (count + SATURATION)));
        }
      }
      for (const [ref, score] of best) scores.set(ref, (scores.get(ref) ?? 0) + score);
    }

    /** @param {string} ref */
    const weightOf = (ref) => {
      if (NAME.test(query) && `${docs[ref].title} ${docs[ref].body}`.toLowerCase().includes(query.toLowerCase())) return NAME_WEIGHT;
      const url = window.search.doc_urls[ref];
      if (REFERENCES.test(url)) return REFERENCE_WEIGHT;
      return SPECIAL.test(url) ? SPECIAL_WEIGHT : 1;
    };
    // A heading without text of its own answers nothing.
    return [...scores].filter(([ref]) => docs[ref].body.trim() !== '')
      .map(([ref, score]) => ({ ref, doc: docs[ref], score: score * weightOf(ref) }))
      .sort((one, other) => other.score - one.score);
  };
})();
