// The trace of one message: its history and its stored copies.

import { el, to } from "../dom.js";
import { get } from "../api.js";
import { localTimes, moment } from "../format.js";
import { table } from "../table.js";

/** @typedef {{destination: string, subscription?: string, subscriptionClient?: string}} Location */
/** @typedef {{connection?: string, clientId?: string, user?: string, protocol?: string, address?: string}} Client */
/** @typedef {Location & {at: string, kind: string, client?: Client, reason?: string, arrival?: string, description?: string, cause?: string, messageId?: string}} TraceEvent */
/** @typedef {Location & {state: string, original?: string, cause?: string, failures: number, bin?: string, job?: string, due?: string, messageId?: string}} StoredCopy */
/** @typedef {{messageId: string, traceId: string, traceparent: string, tracestate?: string}} Context */
/** @typedef {{events: TraceEvent[], since?: string, historyMissing: boolean, copies: StoredCopy[], contexts: Context[], searchComplete: boolean, notes: string[]}} Trace */

/** @type {(separator: string, ...parts: (string | false | undefined)[]) => string} */
const joined = (separator, ...parts) => parts.filter(Boolean).join(separator);

/** @type {(time: string) => string} */
const exactMoment = (time) => `${moment(time)}.${String(new Date(time).getMilliseconds()).padStart(3, "0")}`;

/** @type {(l: Location) => string} */
const locationText = (l) => (l.subscription ? `${l.destination} (${l.subscription} of ${l.subscriptionClient ?? ""})` : l.destination);

/** @type {(c: Client) => string} */
const clientText = (c) => joined(", ", c.user && `user ${c.user}`,
  c.clientId ? `client ${c.clientId}` : !c.address && c.connection && `connection ${c.connection}`, joined(" ", c.protocol, c.address));

/** @type {(e: TraceEvent) => string} */
const eventDetail = (e) => joined(" ", joined(": ", e.reason ?? e.arrival, e.description), e.cause && `${e.kind === "scheduled" ? "job" : "Cause:"} ${e.cause}`);

/** @type {(c: StoredCopy) => string} */
const copyDetail = (c) => joined(", ", c.bin && `bin entry ${c.bin}`, c.job && `job ${c.job}`, c.original && `first sent to ${c.original}`,
  c.due && `due ${moment(c.due)}`, c.failures > 0 && `failed deliveries: ${c.failures}`, c.cause && `cause: ${c.cause}`);

/**
 * Returns a table of items that have no key of their own.
 * @template T
 * @param {Record<string, (item: T) => string>} columns
 * @param {T[]} items
 * @returns {HTMLElement}
 */
function listing(columns, items) {
  const t = table(Object.entries(columns).map(([label, text]) => ({
    label, value: (row) => text(row.item), cell: (row) => el("span", {}, text(row.item)), // a cell of its own is not shortened
  })), { key: (row) => row.key, empty: "Nothing found." });
  t.fill(items.map((item, i) => ({ item, key: String(i) })));
  return t.root;
}

/** @type {(id: string) => HTMLElement} */
const traceLink = (id) => el("a", { href: to(["trace"], { id }) }, id);

/**
 * Returns the section with the W3C trace contexts. It is empty if no message has a context.
 * @param {Context[]} contexts
 * @returns {HTMLElement[]}
 */
function contextSection(contexts) {
  if (contexts.length === 0) return [];
  const t = table([
    { label: "Message", value: (c) => c.messageId, cell: (c) => traceLink(c.messageId) },
    { label: "Trace ID", value: (c) => c.traceId, cell: (c) => traceLink(c.traceId) },
    { label: "traceparent", value: (c) => c.traceparent, cell: (c) => el("span", {}, c.traceparent) },
    { label: "tracestate", value: (c) => c.tracestate ?? "", cell: (c) => el("span", {}, c.tracestate ?? "") },
  ], { key: (c) => JSON.stringify(c), empty: "Nothing found." });
  t.fill(contexts);
  return [el("h2", {}, "Trace context"), t.root];
}

/**
 * @param {Trace} t
 * @returns {HTMLElement[]}
 */
function sections(t) {
  /** @type {Record<string, (row: {messageId?: string}) => string>} */
  const message = [...t.events, ...t.copies].some((row) => row.messageId) ? { Message: (row) => row.messageId ?? "" } : {};
  return [
    ...contextSection(t.contexts),
    el("h2", {}, t.since ? `History since ${moment(t.since)}${t.historyMissing ? " (incomplete)" : ""}` : "History (disabled)"),
    listing({
      Time: (e) => exactMoment(e.at), ...message, Event: (e) => e.kind.replace("_", " "), Destination: locationText, Client: (e) => clientText(e.client ?? {}), Detail: eventDetail,
    }, t.events),
    el("h2", {}, t.searchComplete ? "Stored copies" : "Stored copies (incomplete search)"),
    listing({ ...message, Destination: locationText, State: (c) => c.state.replace("_", " "), Detail: copyDetail }, t.copies),
    el("ul", { class: "warnings" }, ...t.notes.map((note) => el("li", {}, localTimes(note)))),
  ];
}

/**
 * The page that traces a message. The id is in the address, so that a trace can be linked.
 * @param {string[]} path
 * @param {Record<string, string>} query
 * @returns {{root: HTMLElement, refresh: () => Promise<void>}}
 */
export default function trace(path, { id = "" }) {
  const field = /** @type {HTMLInputElement} */ (el("input", { type: "search", value: id, required: true, placeholder: "Message, correlation or trace ID", "aria-label": "Message, correlation or trace ID" }));
  const result = el("div", { class: "trace" }, el("p", { class: "empty" }, id ? "Searching …" : "Enter a JMSMessageID, the message-id of an AMQP message, a correlation ID, or a W3C trace ID."));
  const root = el("section", {}, el("form", { class: "bar", onsubmit: search }, el("h1", {}, "Trace a message"), field, el("button", { type: "submit" }, "Trace")), result);
  let wanted = id !== ""; // a trace searches the whole store, so the page does not repeat it by itself

  /** @param {Event} event */
  function search(event) {
    event.preventDefault();
    if (field.value === id) {
      wanted = true;
      root.dispatchEvent(new Event("now"));
    } else {
      location.hash = to(path, { id: field.value.trim() });
    }
  }

  async function refresh() {
    if (!wanted) return;
    const t = await get(["trace"], { id });
    wanted = false;
    result.replaceChildren(...sections(t));
  }
  return { root, refresh };
}
