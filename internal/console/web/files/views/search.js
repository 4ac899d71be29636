// The search for pending messages in several queues, or in a durable subscription.

import { button, el, to } from "../dom.js";
import { get } from "../api.js";
import { act } from "../act.js";
import { omissions } from "../download.js";
import { erase } from "../erase.js";
import { filterInputs, filters } from "../filters.js";
import { withValues } from "../form.js";
import { matchesSection } from "../matches.js";
import { contentColumns, sentColumn, stateColumn } from "../message_list.js";
import { clearProblem, showProblem } from "../problem.js";
import { table } from "../table.js";

const pageSize = 50;

/** @typedef {import("../parts.js").View & {search: () => void, withFilters: import("../form.js").WithValues}} Search */

/** @typedef {import("../table.js").Column} Column */
/** @typedef {ReturnType<typeof matchesSection>} Totals */

/**
 * A search form with its results. A search can read a whole backlog, so it does not repeat by itself.
 * @param {string[]} path of the view
 * @param {{route: string[], fixed: Record<string, any>, fields: HTMLElement[], columns: Column[], totals?: Totals}} options
 * @returns {Search}
 */
export function pagedSearch(path, { route, fixed, fields, columns, totals }) {
  const t = table(columns, { key: (m) => `${m.place} ${m.queue}`, empty: "No messages found." });
  const progress = el("small");
  const missing = el("ul", { class: "warnings" });
  const more = button("More", () => ((run.wanted += pageSize), look()));
  const form = el("form", { class: "bar filters", novalidate: true, onsubmit: (/** @type {Event} */ e) => (e.preventDefault(), search()) }, ...fields, el("button", { type: "submit" }, "Search"));
  const root = el("div", {}, form, totals?.root, missing, t.root, el("p", { class: "pages" }, more, " ", progress));
  const look = () => root.dispatchEvent(new Event("now", { bubbles: true }));
  /** @param {Record<string, string>} values */
  const runOf = (values) => ({ values, items: /** @type {any[]} */ ([]), missing: new Set(), after: "", wanted: pageSize, done: false });
  let run = { ...runOf({}), done: true };
  withValues(form, start);

  /** @param {Record<string, string>} entered */
  function start(entered) {
    t.root.hidden = more.hidden = true;
    progress.textContent = missing.textContent = "";
    t.clear();
    clearProblem(form);
    run = runOf(entered);
    totals?.count(run.values);
  }

  /** @param {Record<string, string>} entered */
  function restart(entered) {
    start(entered);
    history.replaceState(null, "", to(path, { ...fixed, ...run.values }));
    look();
  }

  const search = () => void withValues(form, restart);

  /** @type {import("../form.js").WithValues} */
  const withFilters = (use) => withValues(form, (entered) => {
    const listIsOutdated = JSON.stringify(entered) !== JSON.stringify(run.values) || form.querySelector(".problem");
    if (listIsOutdated) restart(entered);
    return use(run.values);
  });

  async function refresh() {
    const mine = run, searching = () => !mine.done && mine.items.length < mine.wanted;
    if (!searching()) return;
    const part = await get(route, { ...fixed, ...mine.values, after: mine.after, limit: mine.wanted - mine.items.length })
      .catch((e) => (e.status === 400 || e.status === 404 ? e : Promise.reject(e)));
    if (mine !== run) return;
    if (part instanceof Error) {
      mine.done = true;
      progress.textContent = "";
      return void showProblem(form, part);
    }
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
  return { root, refresh, search, withFilters };
}

/**
 * A pagedSearch for pending messages.
 * @param {string[]} path of the view
 * @param {Record<string, string>} query
 * @param {{route: string[], fixed?: Record<string, string>, fields?: Record<string, string>, columns?: Column[], totals?: Totals, link: (m: any) => string}} options
 */
export function messageSearch(path, query, { route, fixed = {}, fields = {}, columns = [], totals, link }) {
  return pagedSearch(path, {
    route, fixed, totals, fields: filterInputs({ ...fields, ...filters }, query), columns: [...columns, sentColumn, ...contentColumns(link), stateColumn],
  });
}

/**
 * @param {string[]} path
 * @param {Record<string, string>} query
 * @returns {import("../parts.js").View}
 */
export default function search(path, query) {
  /** @type {Search} */
  const list = messageSearch(path, query, {
    route: ["messages"], fields: { queues: "Queues, e.g. orders.>" }, link: (m) => to(["queues", m.queue, m.place]),
    columns: [{ label: "Queue", value: (m) => m.queue }], totals: matchesSection(() => list),
  });
  const eraseMatches = () => act(list.root, (say) => list.withFilters(async (values) => {
    const result = await erase(values, say);
    if (result) list.search();
    return result;
  }));
  const bar = el("div", { class: "bar" }, el("h1", {}, "Search pending messages"),
    button("Erase …", eraseMatches, { role: "admin", danger: true, title: "Destroy the matching messages everywhere, also in the bin and the history" }));
  return { root: el("section", {}, bar, list.root), refresh: list.refresh };
}
