import { el, to } from "./dom.js";
import { count } from "./format.js";
import { get } from "./api.js";
import { table } from "./table.js";

const page = 50;

/**
 * A list that is searched, sorted and read in pages. What is asked stands in the address, so that it
 * can be sent to a colleague.
 * @param {string[]} path of the view and of the API
 * @param {Object<string, string>} query
 * @param {{columns: import("./table.js").Column[], key: (item: any) => string, empty: string, title: string, actions?: Node[], sort?: string, more?: Object<string, any>, seen?: (items: any[]) => void}} options
 */
export function list(path, query, { columns, key, empty, title, actions = [], sort = "", seen, more = {} }) {
  const state = { search: query.search ?? "", sort: query.sort ?? sort, offset: Number(query.offset ?? 0) };
  const heading = el("h1", {}, title);
  const search = el("input", { type: "search", value: state.search, placeholder: "Filter by name (* is a wildcard)", "aria-label": "Search", title: "Press / to search" });
  const pages = el("p", { class: "pages" });
  const t = table(columns, { key, empty, onsort: (c) => change({ sort: state.sort === "-" + c ? c : "-" + c, offset: 0 }), sorted: () => state.sort });
  const root = el("section", {}, el("div", { class: "bar" }, heading, search, ...actions), t.root, pages);

  function change(what) {
    Object.assign(state, what);
    history.replaceState(null, "", to(path, state));
    root.dispatchEvent(new Event("now"));
  }
  search.addEventListener("input", () => change({ search: search.value, offset: 0 }));

  async function refresh() {
    const asked = { ...state };
    const found = await get(path, { ...asked, ...more, limit: page });
    if (asked.search !== state.search || asked.offset !== state.offset || asked.sort !== state.sort) return;
    if (!found.items.length && state.offset > 0) return change({ offset: Math.max(0, state.offset - page) }); // what stood here has gone
    seen?.(found.items);
    t.fill(found.items);
    heading.replaceChildren(title, el("small", {}, " " + count(found.total)));
    const turn = (label, offset, there) => el("button", { type: "button", disabled: !there, onclick: () => change({ offset }) }, label);
    const last = Math.min(state.offset + page, found.total);
    if (pages.dataset.shown === `${state.offset}/${found.total}`) return;
    pages.dataset.shown = `${state.offset}/${found.total}`;
    pages.replaceChildren(...(found.total > page
      ? [turn("Previous", Math.max(0, state.offset - page), state.offset > 0), ` ${count(state.offset + 1)} to ${count(last)} of ${count(found.total)} `, turn("Next", state.offset + page, last < found.total)]
      : []));
  }
  return { root, refresh };
}
