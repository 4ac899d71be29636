// Elements are made here and nowhere else. Children that are text become text nodes, so that what a
// client wrote into a message or a name never becomes markup.

/**
 * Makes an element.
 * @param {string} tag
 * @param {Object<string, any>} [attributes] names starting with "on" are listeners; false and null leave one out
 * @param {...(Node|string|number|null|undefined)} children
 * @returns {HTMLElement}
 */
export function el(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/** Makes an element of SVG; see el. */
export function svg(tag, attributes = {}, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

function fill(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value === false || value == null) continue;
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value);
    else node.setAttribute(name, value === true ? "" : value);
  }
  node.append(...children.flat().filter((c) => c != null && c !== false).map((c) => (c instanceof Node ? c : visible(c))));
  return node;
}

/**
 * Text with control characters, and those that turn the direction of writing, as one can see them: a name must not
 * look like another one. What is very long is cut.
 */
export function visible(value, most = 20000) {
  const text = String(value);
  const shown = text.length > most ? text.slice(0, most) + "…" : text;
  return shown.replace(/[\u0000-\u0008\u000B-\u001F\u007F-\u009F\u202A-\u202E\u2066-\u2069]/g, (c) => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));
}

/** A button; without the role that it takes it is there and cannot be pressed. */
export function button(label, press, { role, danger, title } = {}) {
  const may = !role || allowed(role);
  let running = false;
  return el("button", { type: "button", class: danger && "danger", disabled: !may, title: may ? title : `Requires the role ${role}.`, onclick: once }, label);

  /** Ignores a click while the previous one's action runs, and the second half of a double click on an operator's action. */
  async function once(event) {
    if (running || role && event.detail > 1) return;
    running = true;
    try {
      await press(event);
    } finally {
      running = false;
    }
  }
}

const roles = ["nobody", "monitor", "operator", "admin"];
let mine = "monitor";

/** Remembers the role of whoever has logged in. */
export const setRole = (role) => (mine = role);
export const allowed = (role) => roles.indexOf(mine) >= roles.indexOf(role);

/** The address of a view, with what is asked of it. */
export function to(path, query = {}) {
  const text = new URLSearchParams(Object.entries(query).filter(([, v]) => v !== "" && v != null && v !== 0)).toString();
  return "#" + path.map((p) => "/" + encodeURIComponent(p)).join("") + (text && "?" + text);
}

/**
 * The inverse of to. A % that begins no escape, as in a typed address, stands for itself.
 * @param {string} hash
 * @returns {{parts: string[], query: Record<string, string>}}
 */
export function parseAddress(hash) {
  const [path, ...parameters] = hash.replace(/^#\/?/, "").split("?");
  const decode = (/** @type {string} */ part) => new URLSearchParams("=" + part.replace(/[+&]/g, encodeURIComponent)).get("") ?? "";
  return { parts: path.split("/").filter(Boolean).map(decode), query: Object.fromEntries(new URLSearchParams(parameters.join("?"))) };
}
