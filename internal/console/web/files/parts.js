// Small elements that several views share.

import { el } from "./dom.js";

/** @typedef {{root: HTMLElement, refresh: () => Promise<void>}} View */
/** @typedef {"good" | "warn" | "bad" | ""} Tone */

/**
 * @param {string} label
 * @param {string | Node} value
 * @param {string} [detail]
 */
export const tile = (label, value, detail) => el("div", { class: "tile" }, el("span", {}, label), el("strong", {}, value), detail ? el("small", {}, detail) : null);

/**
 * A state, in words and in colour.
 * @param {string} text
 * @param {Tone} tone
 */
export const status = (text, tone) => el("span", { class: "status " + tone }, text);

/**
 * A table cell with an optional second line in small print.
 * @param {string | Node} first
 * @param {string | Node} [second]
 */
export const twoLines = (first, second) => el("div", { class: "lines" }, el("div", {}, first), second ? el("small", {}, second) : null);

/** @param {...(string | Node)} text */
export const hint = (...text) => el("p", { class: "hint" }, ...text);

/**
 * @param {string} label
 * @param {Record<string, string>} options the label of each value
 * @param {string} value
 * @param {(value: string) => void} change
 */
export function choice(label, options, value, change) {
  const select = /** @type {HTMLSelectElement} */ (el("select", { "aria-label": label, onchange: () => change(select.value) },
    ...Object.entries(options).map(([name, text]) => el("option", { value: name, selected: name === value }, text))));
  return select;
}

/**
 * @param {string} label
 * @param {string} value
 * @param {(value: string) => void} change
 */
export function searchField(label, value, change) {
  const input = /** @type {HTMLInputElement} */ (el("input", { type: "search", value, placeholder: label, "aria-label": label, oninput: () => change(input.value) }));
  return input;
}

/**
 * Replaces the children of an element unless their text is unchanged, so that focus and selected text survive a refresh.
 * @param {HTMLElement} parent
 * @param {...Node} children
 */
export function update(parent, ...children) {
  if (parent.textContent !== children.map((c) => c.textContent).join("")) parent.replaceChildren(...children);
}

/**
 * Shows a text instead of a view while the view's subject does not exist. Only the title stays.
 * @param {View} view its first child has the title
 * @param {string} text
 * @returns {View}
 */
export function orMissing({ root, refresh }, text) {
  root.append(el("p", { class: "absence empty card" }, text));
  const refreshOrHide = async () => {
    const missing = await refresh().then(() => false, (e) => e.status === 404 || Promise.reject(e));
    root.classList.toggle("missing-subject", missing);
  };
  return { root, refresh: refreshOrHide };
}

/**
 * Replaces a view that the user's role does not allow. It sends no request, because each refusal would be audited.
 * @param {string} title
 * @param {string} role
 * @returns {View}
 */
export function requiresRole(title, role) {
  return { root: el("section", {}, el("h1", {}, title), el("p", { class: "empty card" }, `This page requires the role ${role}.`)), refresh: async () => {} };
}
