// The errors of forms and filters, each beside the field that caused it.

import { el } from "./dom.js";
import { localTimes } from "./format.js";

/** An error in the value of one field. */
export class Invalid extends Error {
  /**
   * @param {string} field its name
   * @param {string} message
   */
  constructor(field, message) {
    super(message);
    this.field = field;
  }
}

/** A value that may be a mistake. The form accepts it once the user has ticked the consent. */
export class Doubtful extends Invalid {
  /**
   * @param {string} field
   * @param {string} message
   * @param {string} consent the label of the checkbox
   */
  constructor(field, message, consent) {
    super(field, message);
    this.consent = consent;
  }
}

/** The words with which the API's errors refer to a field, by the field's name. The first match decides. */
const mentions = Object.entries({
  selector: /selector/i, queues: /no queue matches/, priority: /priority/i, properties: /propert|JMS[A-Z]/,
  client: /client id/i, topic: /topic|destination/i, destination: /destination/i, name: /name|subscription|:\/\/|moved|copied/i,
});

const errorKind = /^(bad request|not found|[a-z ]+: (invalid (argument|destination|selector)|not found|in use)): /;
const forceHint = /; --force \(force=true in the API\)[^;,]*|: --force [^;,]*/g;

/** @param {string} text of the API */
export const isForcible = (text) => text.includes("--force");

/**
 * Turns a text of the API into a sentence, without the advice that is meant for the command line.
 * @param {string} text
 */
export function sentence(text) {
  const plain = localTimes(text).replace(forceHint, "").replace(errorKind, "");
  const beginsWithName = /^\S*[:.]\S/.test(plain);
  return (beginsWithName ? plain : plain.charAt(0).toUpperCase() + plain.slice(1)) + (/[.?!…]$/.test(plain) ? "" : ".");
}

/** @param {HTMLElement} form */
export function clearProblem(form) {
  form.querySelector(".problem")?.remove();
  form.querySelector("[aria-invalid]")?.removeAttribute("aria-invalid");
}

/**
 * Shows an error below the field that caused it, or else at the end of the form. Each field needs a parent of its own.
 * @param {HTMLElement} form
 * @param {Error} error
 * @returns {HTMLElement | undefined} the field
 */
export function showProblem(form, error) {
  const fields = /** @type {HTMLInputElement[]} */ ([...form.querySelectorAll("[name]")]);
  const named = (/** @type {string} */ name) => fields.find((f) => f.name === name);
  const blamed = error instanceof Invalid ? error.field : mentions.find(([name, words]) => named(name) && words.test(error.message))?.[0];
  const field = fields.length === 1 ? fields[0] : named(blamed ?? "");
  const consent = error instanceof Doubtful ? el("label", { class: "consent" }, el("input", { type: "checkbox", required: true }), error.consent) : null;
  const problem = el("div", { class: "problem", role: "alert" }, el("p", {}, sentence(error.message)), consent);
  if (form.querySelector(".problem")?.textContent === problem.textContent) return field; // a screen reader would repeat it
  clearProblem(form);
  field?.setAttribute("aria-invalid", "true");
  (field?.closest(".field") ?? form).append(problem);
  return field;
}
