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

/**
 * Turns a text of the API into a sentence.
 * @param {string} text
 */
export function sentence(text) {
  const plain = localTimes(text);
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
 * @param {Error & {field?: string}} error
 * @returns {HTMLElement | undefined} the field
 */
export function showProblem(form, error) {
  const fields = /** @type {HTMLInputElement[]} */ ([...form.querySelectorAll("[name]")]);
  const field = fields.length === 1 ? fields[0] : fields.find((f) => f.name === error.field);
  const consent = error instanceof Doubtful ? el("label", { class: "consent" }, el("input", { type: "checkbox" }), error.consent) : null;
  const problem = el("div", { class: "problem", role: "alert" }, el("p", {}, sentence(error.message)), consent);
  if (form.querySelector(".problem")?.textContent === problem.textContent) return field; // a screen reader would repeat it
  clearProblem(form);
  field?.setAttribute("aria-invalid", "true");
  (field?.closest(".field") ?? form).append(problem);
  return field;
}
