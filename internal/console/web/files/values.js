// The typed values of message properties, as the JSON API writes them.

import { Invalid } from "./problem.js";

const types = ["string", "boolean", "byte", "short", "int", "long", "float", "double", "char", "bytes"];

/**
 * Parses name=text or name:type=value into a member of the field "properties". The API checks the value.
 * @param {string} line
 * @returns {[string, any]}
 */
function parseProperty(line) {
  const [, key, text] = line.match(/^([^=]*)=(.*)$/s) ?? [];
  const [, name = "", type] = key?.trim().match(/^(.*?)(?::([^:]*))?$/s) ?? [];
  if (!name) throw new Invalid("properties", `"${line}" does not have the form name=value`);
  if (type === undefined) return [name, text];
  if (!types.includes(type)) throw new Invalid("properties", `"${type}" is none of the types ${types.join(", ")}. If it belongs to the name, write ${name}:${type}:string=${text}`);
  return [name, { [type]: type === "string" || type === "char" ? text : text.trim() }];
}

/**
 * Parses one property in each line.
 * @param {string} lines
 * @returns {Record<string, any>}
 */
export function parseProperties(lines) {
  const all = lines.split("\n").filter((line) => line.trim()).map(parseProperty);
  const repeated = all.find(([name], i) => all.findIndex(([other]) => other === name) < i);
  if (repeated) throw new Invalid("properties", `The property "${repeated[0]}" is given twice`);
  return Object.fromEntries(all);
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
