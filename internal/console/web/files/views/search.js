// The search for pending messages in several queues, or in a durable subscription.

import { button, el, to } from "../dom.js";
import { get } from "../api.js";
import { bytes, moment } from "../format.js";
import { omissions } from "../download.js";
import { preview, state } from "../messages.js";
import { table } from "../table.js";

const pageSize = 50;
export const filters = { correlationId: "Correlation ID", selector: "Selector, e.g. color = 'red'", text: "Body contains" };

/** @typedef {import("../parts.js").View & {search: () => Record<string, string>}} Search search starts again, and returns the filled fields */

/**
 * @param {Record<string, string>} labels by the name of the parameter
 * @param {Record<string, string>} query
 */
export const filterInputs = (labels, query) =>
  Object.entries(labels).map(([name, label]) => el("input", { type: "search", name, value: query[name] ?? "", placeholder: label, "aria-label": label }));

/**
 * A search form with its results. A search can read a whole backlog, so it does not repeat by itself.
 * @param {string[]} path of the view
 * @param {{route: string[], fixed: Record<string, any>, fields: HTMLElement[], columns: Parameters<typeof table>[0]}} options
 * @returns {Search}
 */
export function pagedSearch(path, { route, fixed, fields, columns }) {
  const t = table(columns, { key: (m) => `${m.place} ${m.queue}`, empty: "No messages found." });
  const progress = el("small");
  const missing = el("ul", { class: "warnings" });
  const more = button("More", () => ((run.wanted += pageSize), look()));
  const form = el("form", { class: "bar", onsubmit: (/** @type {Event} */ e) => (e.preventDefault(), search()) }, ...fields, el("button", { type: "submit" }, "Search"));
  const root = el("div", {}, form, missing, t.root, el("p", { class: "pages" }, more, " ", progress));
  const look = () => root.dispatchEvent(new Event("now", { bubbles: true }));
  let run = start();

  function start() {
    t.root.hidden = more.hidden = true;
    progress.textContent = missing.textContent = "";
    const filled = [...form.querySelectorAll("input")].filter((i) => i.value);
    const values = Object.fromEntries(filled.map((i) => [i.name, i.type === "datetime-local" ? new Date(i.value).toISOString() : i.value]));
    return { values, items: /** @type {any[]} */ ([]), missing: new Set(), after: "", wanted: pageSize, done: false };
  }

  function search() {
    run = start();
    history.replaceState(null, "", to(path, { ...fixed, ...run.values }));
    look();
    return run.values;
  }

  async function refresh() {
    const mine = run, searching = () => !mine.done && mine.items.length < mine.wanted;
    if (!searching()) return;
    const part = await get(route, { ...fixed, ...mine.values, after: mine.after, limit: mine.wanted - mine.items.length });
    if (mine !== run) return;
    mine.items.push(...part.items);
    omissions(part).forEach((text) => mine.missing.add(text));
    mine.after = part.next;
    mine.done = !part.next;
    t.fill(mine.items);
    t.root.hidden = searching() && !mine.items.length;
    more.hidden = mine.done || searching();
    missing.replaceChildren(...[...mine.missing].map((text) => el("li", {}, text)));
    progress.textContent = searching() ? "Searching …" : "";
    if (searching()) look();
  }
  return { root, refresh, search };
}

/**
 * A pagedSearch for pending messages.
 * @param {string[]} path of the view
 * @param {Record<string, string>} query
 * @param {{route: string[], fixed?: Record<string, string>, fields?: Record<string, string>, columns?: any[], link: (m: any) => string}} options
 */
export function messageSearch(path, query, { route, fixed = {}, fields = {}, columns = [], link }) {
  return pagedSearch(path, { route, fixed, fields: filterInputs({ ...fields, ...filters }, query), columns: [
    ...columns,
    { label: "Timestamp", value: (m) => m.place, cell: (m) => el("a", { href: link(m) }, moment(m.sent) || "view") },
    { label: "Message ID", value: (m) => m.id },
    { label: "Correlation ID", value: (m) => m.correlationId },
    { label: "Body", value: (m) => preview(m.body), cell: (m) => el("span", { class: "preview" }, preview(m.body)) },
    { label: "Size", number: true, value: (m) => bytes(m.size) },
    { label: "State", value: state },
  ] });
}

/**
 * @param {string[]} path
 * @param {Record<string, string>} query
 * @returns {import("../parts.js").View}
 */
export default function search(path, query) {
  const { root, refresh } = messageSearch(path, query, {
    route: ["messages"], fields: { queues: "Queues, e.g. orders.>" }, link: (m) => to(["queues", m.queue, m.place]),
    columns: [{ label: "Queue", value: (/** @type {any} */ m) => m.queue, cell: (/** @type {any} */ m) => el("a", { href: to(["queues", m.queue]) }, m.queue) }],
  });
  return { root: el("section", {}, el("h1", {}, "Search pending messages"), root), refresh };
}
