// The buttons that turn the pages of a list with a cursor.

import { el } from "./dom.js";

/**
 * The position is part of the browser's history, so that Back returns to the same page.
 * @param {() => void} turned
 */
export function pager(turned) {
  /** @type {string[]} */
  let starts = history.state?.starts ?? [""]; // the cursors of the pages up to the current one
  let next = "";
  const button = (/** @type {string} */ label, /** @type {() => string[]} */ wanted) =>
    /** @type {HTMLButtonElement} */ (el("button", { type: "button", onclick: () => (go(wanted()), turned()) }, label));
  const [back, forward] = [button("Previous", () => starts.slice(0, -1)), button("Next", () => [...starts, next])];
  const number = el("span");
  const root = el("span", { hidden: true }, back, " ", number, " ", forward);

  /** @param {string[]} wanted */
  function go(wanted) {
    starts = wanted;
    history.replaceState({ starts }, "");
    show(""); // until the page has arrived, nobody knows where the next one starts
  }

  /** @param {string} [cursor] of the next page, if there is one */
  function show(cursor = "") {
    next = cursor;
    back.disabled = starts.length < 2;
    forward.disabled = !next;
    root.hidden = back.disabled && forward.disabled;
    number.textContent = `Page ${starts.length}`;
  }

  return {
    root, show,
    start: () => starts.at(-1),
    restart: () => go([""]),
    /** Makes the current page start later, behind messages that a search has rejected. */
    skipTo: (/** @type {string} */ cursor) => go([...starts.slice(0, -1), cursor]),
  };
}
