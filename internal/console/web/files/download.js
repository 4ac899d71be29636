// Saves messages in the form of `quorate message export`.

import { el } from "./dom.js";
import { ask } from "./api.js";
import { count, localTimes } from "./format.js";

/**
 * Describes the messages that a page of a list lacks.
 * @param {{damaged?: {ids?: string[], withoutId?: number}, gaps?: string[]}} page
 */
export function omissions({ damaged, gaps = [] }) {
  return damaged ? [`${count((damaged.ids?.length ?? 0) + (damaged.withoutId ?? 0))} damaged messages are not shown, because no node has a good copy.`] : gaps.map(localTimes);
}

/**
 * Returns the text of each message in a page, whose first field is the list of them. Parsing and writing a message again
 * would reorder its properties and round its numbers.
 * @param {string} page
 */
function itemTexts(page) {
  const texts = [];
  for (let i = page.indexOf("[") + 1, depth = 0, start = 0, quoted = false; depth >= 0 && i < page.length; i++) {
    const c = page[i];
    if (c === "\\") i++;
    else if (c === '"') quoted = !quoted;
    else if (!quoted && "{[".includes(c) && depth++ === 0) start = i;
    else if (!quoted && "}]".includes(c) && --depth === 0) texts.push(page.slice(start, i + 1));
  }
  return texts;
}

/** @param {string} text */
const parsePage = (text) => ({ ...JSON.parse(text), items: itemTexts(text) });

/**
 * Reads all pages of a list of messages into a file, and returns the result.
 * @param {string} name of the file, without its extension
 * @param {string[]} route
 * @param {Record<string, any>} query
 * @param {(text: string) => void} say
 * @returns {Promise<import("./act.js").Result>}
 */
export async function download(name, route, query, say) {
  const parts = [], missing = []; // a browser can keep the parts on its disk
  let n = 0, after = "", upTo;
  do {
    say(`Downloading: ${count(n)} messages so far …`);
    const page = await ask("GET", route, { query: { ...query, whole: true, limit: 1000, after, upTo }, parse: parsePage });
    parts.push(new Blob(page.items.map((/** @type {string} */ text) => text + "\n")));
    missing.push(...omissions(page));
    n += page.items.length;
    after = page.next;
    upTo ??= page.upTo;
  } while (after);
  const file = `${name}.jsonl`, href = URL.createObjectURL(new Blob(parts, { type: "application/jsonl" }));
  el("a", { href, download: file }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000);
  if (missing.length) return { title: `${file} has ${count(n)} message(s), but is incomplete`, text: missing.join(" ") };
  return `${count(n)} message(s) saved as ${file}`;
}
