// A list of messages with filters and pages, and the parts that all lists of messages share.

import { allowed, el, to } from "./dom.js";
import { get } from "./api.js";
import { age, bytes, moment } from "./format.js";
import { omissions } from "./download.js";
import { filterInputs, filters } from "./filters.js";
import { filledValuesOf, withValues } from "./form.js";
import { pager } from "./paging.js";
import { clearProblem, showProblem } from "./problem.js";
import { table } from "./table.js";

/** @typedef {import("./table.js").Column} Column */
/** @typedef {Record<string, any>} Message as the API returns it */

const pageSize = 20;

/**
 * Returns the link to the consumed messages of a queue or subscription, if the user may read them.
 * @param {string[]} path
 * @param {string} [client]
 */
export const consumedLink = (path, client) => (allowed("operator") ? el("a", { href: to([...path, "consumed"], { client }) }, "Consumed messages") : null);

/** @param {Message} m */
const preview = ({ body }) => (body.text ?? (body.map || body.list ? JSON.stringify(body.map ?? body.list) : body.kind)).slice(0, 120);

/** @param {Message} m */
function state(m) {
  if (m.consumer) return `in flight to ${m.consumer}`;
  if (m.retryAt) return `redelivery in ${age(new Date(2 * Date.now() - Date.parse(m.retryAt)))}`;
  return m.failures ? `failed deliveries: ${m.failures}` : m.redelivered ? "redelivered" : "";
}

/** @type {Column} */
export const stateColumn = { label: "State", value: state };

/** @type {Column} */
export const sentColumn = { label: "Timestamp", nowrap: true, value: (m) => moment(m.sent) };

/**
 * Returns the columns that tell messages apart.
 * @param {(m: Message) => string} link
 * @returns {Column[]}
 */
export const contentColumns = (link) => [
  { label: "Message ID", value: (m) => m.id, cell: (m) => el("a", { href: link(m) }, m.id || "view") },
  { label: "Correlation ID", value: (m) => m.correlationId },
  { label: "Body", value: preview, cell: (m) => el("span", { class: "preview" }, preview(m)) },
  { label: "Size", number: true, value: (m) => bytes(m.size) },
];

/**
 * Creates a list that follows the changes of its messages. The filters are part of the address.
 * @param {string[]} path of the view
 * @param {Record<string, string>} query
 * @param {{route: string[], columns: Column[], fields?: Record<string, string>, empty?: string, actions?: HTMLElement}} options actions apply to ticked rows
 */
export function messageList(path, query, { route, columns, fields = filters, empty = "No messages found.", actions }) {
  const rows = table(columns, { key: (m) => m.place, empty, ticks: Boolean(actions) });
  const form = el("div", { class: "bar filters", onchange: filter }, ...filterInputs(fields, query));
  const pages = pager(() => (rows.clear(), look()));
  const damage = el("small");
  const results = el("div", {}, actions, rows.root, el("p", { class: "pages" }, pages.root, " ", damage));
  const root = el("div", { class: "messages" }, form, results);
  const look = () => root.dispatchEvent(new Event("now", { bubbles: true }));
  let values = filledValuesOf(form);
  form.addEventListener("input", (e) => /** @type {HTMLInputElement} */ (e.target).value || filter()); // the field's own button clears it without a change event

  function filter() {
    const entered = filledValuesOf(form);
    if (JSON.stringify(entered) === JSON.stringify(values)) return;
    values = entered;
    history.replaceState(null, "", to(path, values));
    pages.restart();
    rows.clear();
    rows.untick();
    look();
  }

  async function refresh() {
    const asked = values, after = pages.start();
    const found = await get(route, { ...asked, after, limit: pageSize }).catch((e) => (e.status === 400 ? e : Promise.reject(e)));
    if (asked !== values || after !== pages.start()) return; // the user wants another page by now
    results.hidden = found instanceof Error;
    if (found instanceof Error) return void showProblem(form, found);
    clearProblem(form);
    if (found.next && !found.items.length) { // a long search comes in parts
      pages.skipTo(found.next);
      return void look();
    }
    pages.show(found.next);
    rows.fill(found.items);
    damage.textContent = omissions(found).join(" ");
  }

  /** @type {import("./form.js").WithValues} */
  const withFilters = (use) => withValues(form, (entered) => (filter(), use(entered)));
  return { root, refresh, rows, withFilters };
}
