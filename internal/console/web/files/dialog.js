// The dialogs: questions, forms and reports.

import { el } from "./dom.js";
import { valuesOf } from "./form.js";
import { clearProblem, showProblem } from "./problem.js";

/** @typedef {{name: string, label: string, value?: string, type?: string, options?: string[], required?: boolean}} Field type is that of an input, or "long" */
/** @typedef {{title: string, text?: string, link?: {label: string, href: string}}} Report */
/** @typedef {(text: string) => void} Say shows the progress of an action */
/**
 * @callback Submit carries out a form. If it throws, the form stays open and shows the error; see problem.js.
 * @param {Record<string, string>} values
 * @param {{say: Say, confirmed: boolean}} context confirmed means that the user has accepted the Doubtful error of these values
 * @returns {any}
 */

/** @param {Field} f */
function input(f) {
  const common = { name: f.name, required: f.required };
  if (f.options) return el("select", common, ...f.options.map((o) => el("option", { selected: o === f.value }, o)));
  if (f.type === "long") return el("textarea", { ...common, rows: 4 }, f.value ?? "");
  return el("input", { ...common, type: f.type ?? "text", value: f.value, step: f.type === "datetime-local" && 1, autocomplete: "off", spellcheck: "false" });
}

/**
 * Opens a dialog, which removes itself when it closes.
 * @param {...HTMLElement} content
 */
function open(...content) {
  const dialog = /** @type {HTMLDialogElement} */ (el("dialog", { onclose: () => dialog.remove() }, ...content));
  dialog.addEventListener("click", (e) => { // the first half of a double click belongs to the previous dialog
    if (e.detail > 1 && e.target instanceof HTMLButtonElement) e.preventDefault();
  });
  document.body.append(dialog);
  dialog.showModal();
  /** @type {HTMLElement} */ (dialog.querySelector("[name]") ?? dialog.querySelector("button[value=yes]")).focus();
  return dialog;
}

/**
 * Shows a report until the user closes it.
 * @param {Report} content
 * @returns {Promise<void>}
 */
export function report({ title, text, link }) {
  const dialog = open(el("form", { method: "dialog" }, el("h2", {}, title), text ? el("p", {}, text) : null,
    el("menu", {}, link && el("a", { href: link.href, onclick: () => dialog.close() }, link.label), el("button", { value: "yes", class: "main" }, "Close"))));
  return new Promise((done) => dialog.addEventListener("close", () => done()));
}

/**
 * Asks a question, or shows a form. It returns the result of submit, by default the values, or null if the user cancels.
 * @param {string} title
 * @param {{text?: string, fields?: Field[], action?: string, danger?: boolean, submit?: Submit}} [options] without an action, the dialog is a report
 * @returns {Promise<any>}
 */
export function ask(title, { text, fields = [], action, danger, submit = (values) => values } = {}) {
  if (!action) return report({ title, text }).then(() => null);
  const inputs = /** @type {HTMLInputElement[]} */ (fields.map(input));
  const entries = el("div", {}, ...fields.map((f, i) => el("div", { class: "field" }, el("label", {}, f.label, inputs[i]))));
  const progress = el("output");
  const controls = /** @type {HTMLFieldSetElement} */ (el("fieldset", {}, entries, el("menu", {}, progress,
    el("button", { type: "button", onclick: cancel }, "Cancel"), el("button", { value: "yes", class: danger ? "danger" : "main" }, action))));
  const form = el("form", { novalidate: true }, el("h2", {}, title), text ? el("p", {}, text) : null, controls);
  const dialog = open(form);
  const { promise, resolve, reject } = Promise.withResolvers();

  function cancel() {
    if (!controls.disabled) dialog.close();
  }

  async function send() {
    const confirmed = Boolean(entries.querySelector(".consent :checked"));
    clearProblem(entries);
    try {
      const values = valuesOf(entries);
      controls.disabled = true;
      resolve(await submit(values, { say: (text) => (progress.textContent = text), confirmed }));
      dialog.close();
    } catch (/** @type {any} */ e) {
      controls.disabled = false;
      progress.textContent = "";
      if (dialog.open) showProblem(entries, e)?.focus();
      else reject(e); // a browser closes the dialog at the second Escape
    }
  }

  for (const i of inputs) i.addEventListener("input", () => clearProblem(entries)); // a consent applies only to the values that it was given for
  form.addEventListener("submit", (e) => (e.preventDefault(), send()));
  addEventListener("hashchange", cancel); // the question belongs to the previous view
  dialog.addEventListener("cancel", (e) => controls.disabled && e.preventDefault());
  dialog.addEventListener("close", () => {
    removeEventListener("hashchange", cancel);
    if (!controls.disabled) resolve(null);
  });
  return promise;
}
