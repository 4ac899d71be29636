// Saves messages in the form of `quorate message export`.

import { el } from "./dom.js";
import { get } from "./api.js";
import { count, localTimes } from "./format.js";

/**
 * Describes the messages that a page of a list lacks.
 * @param {{damaged?: {ids?: string[], withoutId?: number}, gaps?: string[]}} page
 */
export function omissions({ damaged, gaps = [] }) {
  return damaged ? [`${count((damaged.ids?.length ?? 0) + (damaged.withoutId ?? 0))} damaged messages are not shown, because no node has a good copy.`] : gaps.map(localTimes);
}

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
    const page = await get(route, { ...query, whole: true, limit: 1000, after, upTo });
    parts.push(new Blob(page.items.map((/** @type {any} */ m) => JSON.stringify(m) + "\n")));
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
