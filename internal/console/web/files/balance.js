// The message balance of a queue, a topic or a durable subscription.

import { el } from "./dom.js";
import { get } from "./api.js";
import { count } from "./format.js";
import { loading, table } from "./table.js";

/**
 * @typedef {object} Balance
 * @property {number} enqueued
 * @property {number} recovered
 * @property {number} pending
 * @property {Record<string, number>} exits
 * @property {Record<string, number>} notEnqueued
 * @property {number} unaccounted
 */

/** @typedef {{name: string, messages: number, meaning: string}} Row */

/** @type {Map<string, string> | undefined} */
let descriptions;

/**
 * Returns the description of each reason. Only the first call asks the node.
 * @returns {Promise<Map<string, string>>}
 */
async function reasonDescriptions() {
  if (!descriptions) {
    /** @type {{name: string, description: string}[]} */
    const reasons = await get(["reasons"]);
    descriptions = new Map(reasons.map((r) => [r.name, r.description]));
  }
  return descriptions;
}

/**
 * Creates the section that shows a balance.
 * @returns {{root: HTMLElement, fill: (balance: Balance) => Promise<void>}}
 */
export function balanceSection() {
  const rows = table([
    { label: "Counter", value: (r) => r.name },
    { label: "Messages", number: true, value: (r) => count(r.messages) },
    { label: "Meaning", value: (r) => r.meaning },
  ], { key: (r) => r.name, empty: loading });
  const root = el("div", { class: "balance" }, el("h2", {}, "Balance ", el("small", {}, "enqueued = pending + all exits, since the last change of master")), rows.root);

  /** @param {Balance} balance */
  async function fill(balance) {
    const known = await reasonDescriptions();
    /** @type {(prefix: string, counts: Record<string, number>) => Row[]} */
    const byReason = (prefix, counts) => Object.entries(counts).map(([name, messages]) => ({ name: prefix + name, messages, meaning: known.get(name) ?? "" }));
    rows.fill([
      { name: "Enqueued", messages: balance.enqueued, meaning: `Includes ${count(balance.recovered)} that were pending at the last change of master.` },
      { name: "Pending", messages: balance.pending, meaning: "Waiting for a consumer or for an acknowledgement." },
      ...byReason("Left: ", balance.exits),
      { name: "Unaccounted", messages: balance.unaccounted, meaning: "Enqueued minus pending and all exits. It is 0 while no message moves." },
      ...byReason("Not enqueued: ", balance.notEnqueued),
    ]);
  }
  return { root, fill };
}

/** The column of a list that shows the counts of all reasons except "acknowledged". */
export const otherOutcomes = {
  label: "Other outcomes",
  /** @param {{balance: Balance}} item */
  value: ({ balance }) => Object.entries({ ...balance.exits, ...balance.notEnqueued })
    .filter(([name]) => name !== "acknowledged").map(([name, n]) => `${name} ${count(n)}`).join(", "),
};
