// Searches the manual's sections with lunr. The query is plain words, never lunr's syntax.
(() => {
  /** @typedef {{location: string, page: string, title: string, text: string}} Section */
  /** @type {{lunr: any, sections: Section[]}} */
  const { lunr, sections } = /** @type {any} */ (window);
  const input = /** @type {HTMLInputElement} */ (document.querySelector("input"));
  const results = /** @type {HTMLElement} */ (document.getElementById("results"));
  const FOR_DEVELOPERS = /^internals\/|(architecture|data-format|profiles)\.html/;
  const RESULTS_MAX = 25;
  const EXCERPT_LENGTH = 240;

  lunr.tokenizer.separator = /[\s\-_/=(),]+/;
  const index = lunr((/** @type {any} */ builder) => {
    builder.field("title", { boost: 4 });
    builder.field("page");
    builder.field("text");
    sections.forEach((section, id) => builder.add({ ...section, id }));
  });

  /** @param {string} tag @param {string} text */
  function element(tag, text) {
    return Object.assign(document.createElement(tag), { textContent: text });
  }

  /** @param {Section} section @param {string[]} needles */
  function article(section, needles) {
    const places = needles.map((needle) => section.text.toLowerCase().indexOf(needle));
    const start = Math.max(0, section.text.lastIndexOf(" ", (places.find((at) => at >= 0) ?? 0) - 60));
    const link = element("a", [...new Set([section.page, section.title])].join(" › "));
    link.setAttribute("href", section.location);
    const excerpt = section.text.slice(start, start + EXCERPT_LENGTH);
    const result = element("article", "");
    result.append(link, element("p", `${start > 0 ? "…" : ""}${excerpt} …`));
    return result;
  }

  // A section ranks higher if it has more of the words, or the exact text, as of a flag or an error.
  function search() {
    const phrase = input.value.trim().toLowerCase();
    /** @type {{ref: string, score: number, matchData: {metadata: object}}[]} */
    const hits = /\w/.test(phrase)
      ? index.query((/** @type {any} */ query) => query.term(lunr.tokenizer(phrase).map(lunr.trimmer)))
      : [];
    const ranked = hits.map((hit) => {
      const section = sections[Number(hit.ref)];
      const stems = Object.keys(hit.matchData.metadata);
      const isExact = `${section.title} ${section.text}`.toLowerCase().includes(phrase);
      const weight = (isExact ? 10 : 1) / (FOR_DEVELOPERS.test(section.location) ? 20 : 1);
      return { section, stems, score: hit.score * stems.length * weight };
    });
    ranked.sort((a, b) => b.score - a.score);
    results.replaceChildren(
      ...ranked.slice(0, RESULTS_MAX).map((hit) => article(hit.section, [phrase, ...hit.stems])));
    if (ranked.length === 0 && phrase !== "") {
      results.append(element("p", "Nothing was found."));
    }
  }

  input.value = new URLSearchParams(location.search).get("q") ?? "";
  input.addEventListener("input", search);
  input.focus();
  search();
})();
