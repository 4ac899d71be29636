// The transfer of leadership to another node.

import { ask as call, clusterStatus } from "./api.js";
import { ask } from "./dialog.js";
import { count } from "./format.js";
import { sentence } from "./problem.js";

/** @typedef {{seat: string, role?: string, up: boolean, diverged?: boolean}} Member */

const path = ["cluster", "transfer"];
const bestSlave = "the most up-to-date slave";

/**
 * Returns the members that could take over. There are none without a master.
 * @param {{master?: string, members?: Member[]}} s the status of the cluster
 */
export const candidates = (s) => (s.master ? s.members ?? [] : []).filter((m) => m.up && m.role === "slave" && !m.diverged).map((m) => m.seat);

/**
 * Transfers leadership, after a confirmation if that would discard a backlog.
 * @param {string} to
 * @returns {Promise<import("./act.js").Result>}
 */
async function transferTo(to) {
  const { permanent: force } = await call("POST", ["preview", ...path], { query: { force: true }, body: { to } });
  const text = "A transfer would now discard non-persistent messages, or the backlog of a temporary queue or non-durable subscription. " +
    "They cannot be restored. To keep them, cancel, and wait until they are consumed.";
  if (force && !await ask("Discard messages?", { text, action: "Transfer and discard", danger: true })) return null;
  const { result, lastTransfer } = await call("POST", path, { query: { force: force || null }, body: { to } });
  const loss = lastTransfer?.discarded ? `, and ${count(lastTransfer.discarded)} message(s) were discarded` : "";
  return { title: "Leadership was transferred" + loss, text: result && sentence(result) };
}

/** @returns {Promise<import("./act.js").Result>} */
export async function askTransfer() {
  const others = candidates(await clusterStatus());
  if (!others.length) return "No other node is available to become master";
  return ask("Transfer leadership", {
    text: "Clients are disconnected briefly, and reconnect to the new master. Stored messages are kept. " +
      "A non-durable subscriber that cannot resume its subscription loses the messages that it has not acknowledged.",
    fields: [{ name: "to", label: "New master", options: [bestSlave, ...others] }], action: "Transfer",
    submit: ({ to }) => transferTo(to === bestSlave ? "" : to),
  });
}
