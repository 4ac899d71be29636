// Who sends to a queue, and how fast.

import { el } from "./dom.js";
import { get } from "./api.js";
import { age, bytes, count } from "./format.js";
import { table } from "./table.js";

/**
 * @typedef {{connection?: string, client?: string, user?: string, address: string, protocol: string, destination: string,
 *   messagesPerSecond: number, bytesPerSecond: number, sent: number, lastSend: string}} Producer
 */

const shown = 10;
const rate = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });

/**
 * Returns the section that lists the fastest producers of a queue.
 * @param {string} name
 */
export function producerSection(name) {
  /** @type {{label: string, number?: boolean, value: (p: Producer) => string | undefined}[]} */
  const columns = [
    { label: "User", value: (p) => p.user },
    { label: "Address", value: (p) => p.address },
    { label: "Client", value: (p) => p.client ?? p.connection ?? "closed connections" },
    { label: "Sends through", value: (p) => (p.destination === `queue://${name}` ? "" : p.destination) },
    { label: "Messages per second", number: true, value: (p) => rate.format(p.messagesPerSecond) },
    { label: "Size per second", number: true, value: (p) => bytes(p.bytesPerSecond) },
    { label: "Sent", number: true, value: (p) => count(p.sent) },
    { label: "Last message", value: (p) => `${age(p.lastSend)} ago` },
  ];
  const key = (/** @type {Producer} */ p) => JSON.stringify([p.connection, p.user, p.address, p.protocol, p.destination]);
  const producers = table(columns, { key, empty: "No client has sent to this queue recently." });
  const more = el("p", { class: "empty" });
  const root = el("div", { class: "producers" }, el("h2", {}, "Producers"), producers.root, more);

  async function refresh() {
    /** @type {{items: Producer[], total: number}} */
    const page = await get(["queues", name, "producers"], { limit: shown });
    producers.fill(page.items);
    more.hidden = page.total <= shown;
    more.textContent = `These are the ${shown} fastest of ${count(page.total)} producers.`;
  }
  return { root, refresh };
}
