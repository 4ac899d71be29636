// The filters that select messages, in every list and in every action.

import { el } from "./dom.js";

/** The labels of the filters, by the names of their parameters. */
export const filters = { id: "Message ID", correlationId: "Correlation ID", selector: "Selector, e.g. color = 'red'", text: "Body contains" };

/**
 * @param {Record<string, string>} labels by the name of the parameter
 * @param {Record<string, string>} query
 */
export const filterInputs = (labels, query) => Object.entries(labels).map(([name, label]) =>
  el("div", { class: "field" }, el("input", { type: "search", name, value: query[name] ?? "", placeholder: label, title: label, "aria-label": label })));

/**
 * Names all filters of an action, for its confirmation.
 * @param {Record<string, any>} values
 */
export function describeFilters(values) {
  const set = Object.entries(filters).filter(([name]) => values[name]).map(([name, label]) => `${label.split(",")[0]}: “${values[name]}”.`);
  return set.length ? set.join(" ") : "No filter is set.";
}
