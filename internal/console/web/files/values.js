// The typed values of message properties, as the JSON API writes them.

const types = ["string", "boolean", "byte", "short", "int", "long", "float", "double", "char", "bytes"];

/**
 * Parses name=text or name:type=value into a member of the field "properties". The API checks the value.
 * @param {string} line
 */
export function parseProperty(line) {
  const at = line.indexOf("=");
  const name = line.slice(0, at).trim();
  const text = line.slice(at + 1);
  const colon = name.lastIndexOf(":");
  const type = name.slice(colon + 1);
  if (colon < 0 || !types.includes(type)) return [name, text];
  return [name.slice(0, colon), { [type]: type === "string" || type === "char" ? text : text.trim() }];
}

/**
 * Describes a member of the field "properties".
 * @param {[string, any]} member
 * @returns {{ name: string, type: string, text: string }}
 */
export function typed([name, value]) {
  /** @type {(type: string, text: unknown) => { name: string, type: string, text: string }} */
  const is = (type, text) => ({ name, type, text: String(text) });
  if (value === null) return is("null", "");
  if (Array.isArray(value)) return is("list", JSON.stringify(value));
  if (typeof value === "number") return is(!Number.isInteger(value) ? "double" : value === (value | 0) ? "int" : "long", value);
  if (typeof value !== "object") return is(typeof value, value);
  if ("name" in value) return typed([typed(["", value.name]).text, value.value]);
  const [[type, content]] = Object.entries(value);
  if (type === "rawString") return is("string, not UTF-8", new TextDecoder().decode(Uint8Array.from(atob(content), (c) => c.charCodeAt(0))));
  return is(type, type === "map" ? JSON.stringify(content) : content);
}
