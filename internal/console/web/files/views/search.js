// The search for pending messages in several queues, or in a durable subscription.

import { button, el, to } from "../dom.js";
import { get } from "../api.js";
import { bytes, moment } from "../format.js";
import { damageNotice, preview, state } from "../messages.js";
import { table } from "../table.js";

const pageSize = 50;
const filters = { correlationId: "Correlation ID", selector: "Selector, e.g. color = 'red'", text: "Body contains" };

/**
 * A search form with its results. A search can read a whole backlog, so it does not repeat by itself.
 * @param {string[]} path of the view
 * @param {Record<string, string>} query
 * @param {{route: string[], fixed?: Record<string, string>, fields?: Record<string, string>, columns?: any[], link: (m: any) => string}} options
 * @returns {import("../parts.js").View}
 */
export function messageSearch(path, query, { route, fixed = {}, fields = {}, columns = [], link }) {
  const inputs = Object.entries({ ...fields, ...filters }).map(([name, label]) =>
    /** @type {HTMLInputElement} */ (el("input", { type: "search", name, value: query[name] ?? "", placeholder: label, "aria-label": label })));
  const t = table([
    ...columns,
    { label: "Timestamp", value: (m) => m.place, cell: (m) => el("a", { href: link(m) }, moment(m.sent) || "view") },
    { label: "Message ID", value: (m) => m.id },
    { label: "Correlation ID", value: (m) => m.correlationId },
    { label: "Body", value: (m) => preview(m.body), cell: (m) => el("span", { class: "preview" }, preview(m.body)) },
    { label: "Size", number: true, value: (m) => bytes(m.size) },
    { label: "State", value: state },
  ], { key: (m) => `${m.place} ${m.queue}`, empty: "No messages found." });
  const progress = el("small");
  const more = button("More", () => ((run.wanted += pageSize), look()));
  const root = el("div", {}, el("form", { class: "bar", onsubmit: submit }, ...inputs, el("button", { type: "submit" }, "Search")), t.root, el("p", { class: "pages" }, more, " ", progress));
  const look = () => root.dispatchEvent(new Event("now", { bubbles: true }));
  let run = start();

  function start() {
    t.root.hidden = more.hidden = true;
    progress.textContent = "";
    return { query: { ...fixed, ...Object.fromEntries(inputs.map((i) => [i.name, i.value])) }, items: /** @type {any[]} */ ([]), damage: "", after: "", wanted: pageSize, done: false };
  }

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    run = start();
    history.replaceState(null, "", to(path, run.query));
    look();
  }

  async function refresh() {
    const mine = run, searching = () => !mine.done && mine.items.length < mine.wanted;
    if (!searching()) return;
    const part = await get(route, { ...mine.query, after: mine.after, limit: mine.wanted - mine.items.length });
    if (mine !== run) return;
    mine.items.push(...part.items);
    mine.damage = damageNotice(part.damaged) || mine.damage;
    mine.after = part.next;
    mine.done = !part.next;
    t.fill(mine.items);
    t.root.hidden = searching() && !mine.items.length;
    more.hidden = mine.done || searching();
    progress.textContent = searching() ? "Searching …" : mine.damage;
    if (searching()) look();
  }
  return { root, refresh };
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
