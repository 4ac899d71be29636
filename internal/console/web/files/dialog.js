import { el } from "./dom.js";

/**
 * Asks a person, and returns what was entered, or null if nothing is to be done.
 * @param {string} title
 * @param {{text?: string, fields?: {name: string, label: string, value?: string, type?: string, options?: string[], required?: boolean}[], action?: string, danger?: boolean}} options
 * @returns {Promise<Object<string, string>|null>}
 */
export function ask(title, { text, fields = [], action = "OK", danger } = {}) {
  const inputs = fields.map((f) => {
    const common = { name: f.name, id: "field-" + f.name, required: f.required };
    if (f.options) return el("select", common, f.options.map((o) => el("option", { selected: o === f.value }, o)));
    if (f.type === "long") return el("textarea", { ...common, rows: 8 }, f.value ?? "");
    return el("input", { ...common, type: f.type ?? "text", value: f.value, autocomplete: "off", spellcheck: "false" });
  });
  const form = el("form", { method: "dialog" },
    el("h2", {}, title),
    text && el("p", {}, text),
    fields.map((f, i) => el("label", { for: "field-" + f.name }, f.label, inputs[i])),
    el("menu", {},
      el("button", { value: "", formnovalidate: true }, "Cancel"),
      el("button", { value: "yes", class: danger ? "danger" : "main" }, action)));
  const dialog = el("dialog", {}, form);
  document.body.append(dialog);
  return new Promise((done) => {
    const cancel = () => dialog.close("");
    if (action !== "OK") addEventListener("hashchange", cancel); // the question belongs to the previous view
    dialog.addEventListener("close", () => {
      removeEventListener("hashchange", cancel);
      dialog.remove();
      done(dialog.returnValue === "yes" ? Object.fromEntries(inputs.map((i) => [i.name, i.value])) : null);
    });
    form.addEventListener("click", (e) => e.detail > 1 && e.target.tagName === "BUTTON" && e.preventDefault()); // its first half belongs to the previous dialog
    // Enter means the action, not the first button of the form.
    form.addEventListener("keydown", (e) => {
      if (e.key !== "Enter" || e.target.tagName !== "INPUT") return;
      e.preventDefault();
      if (form.reportValidity()) dialog.close("yes");
    });
    dialog.showModal();
    (inputs[0] ?? form.querySelector("button[value=yes]")).focus();
  });
}
