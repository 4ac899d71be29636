// Reads forms. Every action takes its input from here, so it uses what the page shows, or does not run.

import { Invalid, showProblem } from "./problem.js";

/** @typedef {<T>(use: (values: Record<string, string>) => T) => Promise<Awaited<T> | null>} WithValues is withValues for one form */

/** @param {HTMLElement} form */
const fieldsOf = (form) => /** @type {HTMLInputElement[]} */ ([...form.querySelectorAll("[name]")]);

/**
 * A browser gives a half-typed time or number the same value as an empty field.
 * @param {HTMLInputElement} field
 */
function valueOf({ name, type, value, validity, validationMessage }) {
  const isTime = type === "datetime-local", hasWholeYear = /^[1-9]\d{3}-/.test(value);
  if (isTime && (validity.badInput || value && !hasWholeYear)) throw new Invalid(name, "Enter the whole date and time, with the year and the seconds");
  if (!validity.valid) throw new Invalid(name, validationMessage);
  return isTime && value ? new Date(value).toISOString() : value;
}

/**
 * Returns the values of all fields, with times in RFC 3339. It throws Invalid for the first field that has no valid value.
 * @param {HTMLElement} form whose fields are enabled, because a browser does not validate the others
 * @returns {Record<string, string>}
 */
export const valuesOf = (form) => Object.fromEntries(fieldsOf(form).map((field) => [field.name, valueOf(field)]));

/** @param {HTMLElement} form */
export const filledValuesOf = (form) => Object.fromEntries(Object.entries(valuesOf(form)).filter(([, value]) => value));

/**
 * Runs an action with the filled fields of a form. If the page or the API refuses one of them, it shows the error at that field, and returns null.
 * @template T
 * @param {HTMLElement} form
 * @param {(values: Record<string, string>) => T} use
 * @returns {Promise<Awaited<T> | null>}
 */
export async function withValues(form, use) {
  try {
    return await use(filledValuesOf(form));
  } catch (/** @type {any} */ e) {
    if (!fieldsOf(form).some((field) => field.name === e.field)) throw e;
    showProblem(form, e)?.focus();
    return null;
  }
}
