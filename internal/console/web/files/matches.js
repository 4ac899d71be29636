// The totals of a search in several queues, with the actions on the matching messages of each queue.

import { button, el, to } from "./dom.js";
import { get } from "./api.js";
import { count, counted } from "./format.js";
import { act } from "./act.js";
import { bulk, labels, matching } from "./bulk.js";
import { table } from "./table.js";

const maxShown = 10; // queues

/**
 * @param {() => import("./views/search.js").Search} list returns the search that the totals belong to
 * @returns {{root: HTMLElement, count: (search: Record<string, string>) => Promise<void>}}
 */
export function matchesSection(list) {
  /** @type {Record<string, string>} */
  let filters = {};
  let shownPattern = "";

  /** @type {(queue: string, operation: import("./bulk.js").Operation) => HTMLElement} */
  const offer = (queue, operation) => button(`${labels[operation]} …`, () => act(root, (say) => {
    const patternOfRow = shownPattern;
    return list().withFilters(async ({ queues: pattern = "", ...wanted }) => {
      if (pattern !== patternOfRow) return { title: "Nothing was done", text: "The search now covers other queues. Check its results, and try again." };
      const outcome = await bulk(queue, operation, () => matching(queue, wanted, say), say);
      if (outcome) list().search();
      return outcome;
    });
  }), { role: "operator", danger: operation === "remove" });
  const queues = table([
    { label: "Queue", value: ([name]) => name, cell: ([name]) => el("a", { href: to(["queues", name], filters) }, name) },
    { label: "Matching messages", number: true, value: ([, n]) => count(n) },
    { label: "", value: () => "", cell: ([name]) => el("span", { class: "actions" }, offer(name, "move"), offer(name, "copy"), offer(name, "remove")) },
  ], { key: ([name]) => name, empty: "" });
  const total = el("h2");
  const root = el("div", { class: "matches", hidden: true }, total, queues.root);

  /** @param {Record<string, string>} search */
  async function countAll({ queues: pattern = "", ...wanted }) {
    /** @type {Map<string, number>} */
    const found = new Map();
    [filters, shownPattern] = [wanted, pattern];
    root.hidden = true;
    queues.clear();
    for (let after = ""; after !== undefined; ) {
      const part = await get(["messages"], { ...wanted, queues: pattern, count: true, after }).catch(() => null); // the list reports the error
      if (filters !== wanted || !root.isConnected) return;
      if (!part) return void (root.hidden = true);
      for (const [name, n] of Object.entries(part.counts ?? {})) found.set(name, (found.get(name) ?? 0) + n);
      after = part.next;
      const sum = found.values().reduce((a, b) => a + b, 0), omitted = found.size > maxShown ? ` the ${maxShown} with the most are shown` : "";
      total.replaceChildren(`${after ? "Counting: " : ""}${counted(sum, "message")} in ${counted(found.size, "queue")}`, el("small", {}, omitted));
      queues.fill([...found].sort((a, b) => b[1] - a[1]).slice(0, maxShown));
      root.hidden = !sum;
    }
  }
  return { root, count: countAll };
}
