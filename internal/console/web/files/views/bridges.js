// The network bridges of the master, with their backlogs.

import { el, to } from "../dom.js";
import { get } from "../api.js";
import { age, count } from "../format.js";
import { table } from "../table.js";
import { hint, status, tile, twoLines, update } from "../parts.js";

/** @typedef {{destination: string, client?: string, subscription?: string, messages: number}} Item */
/** @typedef {{messages: number, destinations: number, largest: Item[]}} Backlog */
/**
 * @typedef {object} Bridge
 * @property {string} connector
 * @property {string} url
 * @property {string} [broker]
 * @property {boolean} connected
 * @property {number} forwarded
 * @property {number} underWay
 * @property {string} [trouble]
 * @property {Backlog} backlog
 */

/** @param {Bridge} b */
const state = (b) => (!b.connected ? status("disconnected", "bad") : b.trouble ? status("degraded", "warn") : status("connected", "good"));

/** @param {Item} item */
function link({ destination, client, subscription }) {
  const [, kind, name] = /^(queue|topic):\/\/(.*)$/s.exec(destination) ?? [];
  if (subscription) return el("a", { href: to(["subscriptions", subscription], { client }) }, destination);
  return kind === "queue" ? el("a", { href: to(["queues", name]) }, destination) : el("span", {}, destination);
}

/**
 * @param {string} bridge
 * @param {Backlog} backlog
 * @returns {(Item & {bridge: string})[]} the largest items, and one row for the rest
 */
function rowsOf(bridge, { messages, destinations, largest }) {
  const rest = { destination: `${count(destinations - largest.length)} more`, messages: largest.reduce((left, i) => left - i.messages, messages) };
  return [...largest, ...(destinations > largest.length ? [rest] : [])].map((item) => ({ ...item, bridge }));
}

/** @returns {import("../parts.js").View} */
export default function bridges() {
  const tiles = el("div", { class: "tiles" });
  const list = table([
    { label: "Remote broker", value: (b) => b.broker + b.url, cell: (b) => twoLines(b.broker || "not known yet", b.url) },
    { label: "Connector", value: (b) => b.connector + b.duplex, cell: (b) => twoLines(b.connector, b.duplex ? "duplex" : "one-way") },
    { label: "State", value: (b) => b.connected + age(b.since) + b.trouble, cell: (b) => twoLines(el("span", {}, state(b), ` for ${age(b.since)}`), b.trouble) },
    { label: "Backlog", number: true, value: (b) => count(b.backlog.messages) },
    { label: "In flight", number: true, value: (b) => count(b.underWay) },
    { label: "Forwarded", number: true, value: (b) => count(b.forwarded) },
    { label: "Received", number: true, value: (b) => (b.duplex ? count(b.fetched) : "–") },
  ], { key: (b) => String(b.index), empty: "This broker has no network connectors." });
  const backlogs = table([
    { label: "Bridge", value: (i) => i.bridge },
    { label: "Destination", value: (i) => i.destination, cell: link },
    { label: "Durable subscription", value: (i) => (i.subscription ? `${i.subscription} (client ${i.client})` : "–") },
    { label: "Pending", number: true, value: (i) => count(i.messages) },
  ], { key: (i) => JSON.stringify([i.bridge, i.destination, i.client, i.subscription]), empty: "No messages are waiting for a bridge." });
  const root = el("section", { class: "bridges" }, el("h1", {}, "Network bridges"), tiles, list.root, el("h2", {}, "Backlog by destination"), backlogs.root,
    hint("A backlog covers the bridge's topic subscriptions, its statically included queues, and the queues that have a consumer at the remote broker. ",
      "The consumers are unknown while a bridge is disconnected. Local consumers may also take the messages of a queue."));

  async function refresh() {
    /** @type {{bridges: Bridge[], unassigned: Backlog}} */
    const { bridges: all, unassigned } = await get(["bridges"]);
    /** @param {(b: Bridge) => number} value */
    const sum = (value) => all.reduce((total, b) => total + value(b), 0);
    update(tiles,
      tile("Connected", `${sum((b) => Number(b.connected))} of ${all.length}`),
      tile("Backlog", count(sum((b) => b.backlog.messages) + unassigned.messages), `${count(sum((b) => b.underWay))} in flight`),
      tile("Forwarded", count(sum((b) => b.forwarded)), "since the last change of master"));
    list.fill(all.map((b, index) => ({ ...b, index })));
    backlogs.fill([...all.flatMap((b) => rowsOf(`${b.connector} → ${b.broker || b.url}`, b.backlog)), ...rowsOf("another bridge", unassigned)]);
  }
  return { root, refresh };
}
