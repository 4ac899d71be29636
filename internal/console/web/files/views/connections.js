// The list of client connections.

import { button, el } from "../dom.js";
import { remove } from "../api.js";
import { age, count } from "../format.js";
import { ask } from "../dialog.js";
import { act } from "../act.js";
import { list } from "../list.js";
import { twoLines } from "../parts.js";

/**
 * Closes a connection after a confirmation.
 * @param {HTMLElement} root of the view
 * @param {string} id
 * @param {string} client its client id or address
 */
export const closeConnection = (root, id, client) => act(root, () => ask(`Close the connection of ${client}?`, {
  text: "The client's unacknowledged messages return to their queues. A client that uses failover reconnects immediately.", action: "Close connection", danger: true,
  submit: () => remove(["connections", id]).then(() => `Closed the connection of ${client}`),
}));

/** @type {(path: string[], query: Record<string, string>) => import("../parts.js").View} */
export default function connections(path, query) {
  const view = list(["connections"], query, {
    title: "Connections", empty: "No connections found.", key: (c) => c.id,
    columns: [
      { label: "Client ID", value: (c) => c.client + c.unread, cell: (c) => twoLines(c.client || c.id, c.unread && "client is not reading") },
      { label: "User", value: (c) => c.user },
      { label: "Remote address", value: (c) => c.address + c.node, cell: (c) => twoLines(c.address, `${c.protocol} to ${c.node ?? "the master"}`) },
      { label: "Connected for", nowrap: true, value: (c) => age(c.since) },
      { label: "Consumers", number: true, value: (c) => count(c.consumers) }, { label: "Producers", number: true, value: (c) => count(c.producers) },
      { label: "Sent", number: true, value: (c) => count(c.sent) }, { label: "Received", number: true, value: (c) => count(c.received) },
      { label: "", value: (c) => c.client, cell: (c) => el("span", { class: "actions" },
        button("Close …", () => closeConnection(view.root, c.id, c.client || c.address), { role: "admin", danger: true })) },
    ],
  });
  return view;
}
