// The totals of a search in several queues, with the actions on the matching messages of each queue.

import { button, el, to } from "./dom.js";
import { get } from "./api.js";
import { count, counted } from "./format.js";
import { act } from "./act.js";
import { bulk, labels, matching } from "./bulk.js";
import { table } from "./table.js";

const maxShown = 10; // queues

/**
 * @param {() => void} changed is called after an action
 * @returns {{root: HTMLElement, count: (search: Record<string, string>) => Promise<void>}}
 */
export function matchesSection(changed) {
  /** @type {Record<string, string>} */
  let filters = {};
  /** @type {(queue: string, operation: import("./bulk.js").Operation) => HTMLElement} */
  const offer = (queue, operation) => button(`${labels[operation]} …`, () => act(root, async (say) => {
    const outcome = await bulk(queue, operation, () => matching(queue, filters, say), say);
    if (outcome) changed();
    return outcome;
  }), { role: "operator", danger: operation === "remove" });
  const queues = table([
    { label: "Queue", value: ([name]) => name, cell: ([name]) => el("a", { href: to(["queues", name], filters) }, name) },
    { label: "Matching messages", number: true, value: ([, n]) => count(n) },
    { label: "", value: () => "", cell: ([name]) => el("span", { class: "actions" }, offer(name, "move"), offer(name, "copy"), offer(name, "remove")) },
  ], { key: ([name]) => name, empty: "" });
  const total = el("h2");
  const root = el("div", { class: "matches", hidden: true }, total, queues.root);

  /** @param {Record<string, string>} search */
  async function countAll({ queues: pattern, ...wanted }) {
    /** @type {Map<string, number>} */
    const found = new Map();
    filters = wanted;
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
