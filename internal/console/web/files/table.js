import { el, visible } from "./dom.js";

/** The placeholder of a table that has no answer yet. */
export const loading = "Loading …";

/** @typedef {{label: string, value: (item: any) => any, cell?: (item: any) => Node, number?: boolean, nowrap?: boolean, sort?: string}} Column */

const longest = 300; // characters of a cell
const longWord = /\S{29}/; // only such a word may break, because a browser would otherwise narrow any column to a few letters

/**
 * A table that is filled again and again. Cells that stay the same are not touched, so that focus,
 * marked text and ticks stay where they are.
 * @param {Column[]} columns
 * @param {{key: (item: any) => string, empty: string, ticks?: boolean, onsort?: (column: string) => void, sorted?: () => string}} options
 */
export function table(columns, { key, empty, ticks, onsort, sorted }) {
  const ticked = new Set();
  const changed = (gone = false) => root.dispatchEvent(new CustomEvent("ticked", { detail: { gone } }));
  const all = ticks && el("input", { type: "checkbox", "aria-label": "Select all rows on this page", onchange: () => {
    for (const box of body.querySelectorAll("input[type=checkbox]")) {
      box.checked = all.checked;
      box.dispatchEvent(new Event("change"));
    }
  } });
  const heads = columns.map((c) => {
    const label = c.sort && onsort ? el("button", { type: "button", class: "quiet", onclick: () => onsort(c.sort) }, c.label) : c.label;
    return el("th", { class: c.number && "number", scope: "col" }, label);
  });
  const body = el("tbody");
  const nothing = el("p", { class: "empty" }, loading); // until the first answer, nobody knows whether the list is empty
  const root = el("div", { class: "table" }, el("table", {}, el("thead", {}, el("tr", {}, ticks && el("th", { class: "tick" }, all), heads)), body), nothing);
  const rows = new Map();

  function row(item) {
    const id = key(item);
    const cells = columns.map((c) => el("td", { class: c.number ? "number" : c.nowrap && "nowrap", "data-label": c.label }));
    const box = ticks && el("input", { type: "checkbox", checked: ticked.has(id), "aria-label": "Select this row", onchange: () => {
      box.checked ? ticked.add(id) : ticked.delete(id);
      changed();
    } });
    return { tr: el("tr", {}, ticks && el("td", { class: "tick" }, box), cells), cells, seen: [] };
  }

  function fill(items) {
    const there = new Set(items.map(key));
    for (const [id, r] of rows) {
      if (there.has(id)) continue;
      r.tr.remove();
      rows.delete(id);
      if (ticked.delete(id)) changed(true);
    }
    items.forEach((item, at) => {
      const id = key(item);
      if (!rows.has(id)) rows.set(id, row(item));
      const r = rows.get(id);
      columns.forEach((c, i) => {
        const value = c.value(item);
        if (i in r.seen && r.seen[i] === value) return;
        r.seen[i] = value;
        r.cells[i].replaceChildren(c.cell ? c.cell(item) : visible(value ?? "", longest));
        r.cells[i].classList.toggle("long", longWord.test(r.cells[i].textContent));
      });
      if (body.children[at] !== r.tr) body.insertBefore(r.tr, body.children[at] ?? null);
    });
    if (all) all.checked = items.length > 0 && items.every((item) => ticked.has(key(item)));
    nothing.textContent = empty;
    nothing.hidden = items.length > 0;
    columns.forEach((c, i) => {
      const by = sorted?.();
      const order = c.sort && by === c.sort ? "ascending" : c.sort && by === "-" + c.sort ? "descending" : null;
      order ? heads[i].setAttribute("aria-sort", order) : heads[i].removeAttribute("aria-sort");
    });
  }

  /** Removes the rows until the next fill. Their ticks remain, so a selection can span pages. */
  function clear() {
    rows.clear();
    body.replaceChildren();
    nothing.textContent = loading;
    nothing.hidden = false;
  }

  function untick() {
    ticked.clear();
    for (const box of root.querySelectorAll("input")) box.checked = false;
    changed();
  }
  return { root, fill, clear, ticked, untick };
}
