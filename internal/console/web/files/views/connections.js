import { button, el } from "../dom.js";
import { remove } from "../api.js";
import { age, count } from "../format.js";
import { ask } from "../dialog.js";
import { act } from "../act.js";
import { list } from "../list.js";

/** The clients. */
export default function connections(path, query) {
  const end = async (c) => {
    const text = "The client's unacknowledged messages return to their queues. A client that uses failover reconnects immediately.";
    if (await ask(`Close the connection of ${c.client || c.id}?`, { text, action: "Close connection", danger: true })) await act(view.root, () => remove(["connections", c.id]));
  };
  const view = list(["connections"], query, {
    title: "Connections", empty: "No connections found.", key: (c) => c.id,
    columns: [
      { label: "Client ID", value: (c) => c.client || c.id }, { label: "User", value: (c) => c.user }, { label: "Remote address", value: (c) => c.address }, { label: "Protocol", value: (c) => c.protocol },
      { label: "Node", value: (c) => c.node ?? "master" },
      { label: "Connected for", value: (c) => age(c.since) }, { label: "Consumers", number: true, value: (c) => count(c.consumers) }, { label: "Producers", number: true, value: (c) => count(c.producers) },
      { label: "Sent", number: true, value: (c) => count(c.sent) }, { label: "Received", number: true, value: (c) => count(c.received) },
      { label: "Note", value: (c) => (c.unread ? "client is not reading" : "") },
      { label: "", value: () => "", cell: (c) => el("span", { class: "actions" }, button("Close …", () => end(c), { role: "admin", danger: true })) },
    ],
  });
  return view;
}
