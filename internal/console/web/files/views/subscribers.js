import { button, el, to } from "../dom.js";
import { post } from "../api.js";
import { count } from "../format.js";
import { ask } from "../dialog.js";
import { act, discard } from "../act.js";
import { list } from "../list.js";
import { otherOutcomes } from "../balance.js";

/** Durable subscriptions. */
export default function subscribers(path, query) {
  const create = button("New subscription …", async () => {
    const said = await ask("Create a durable subscription", {
      fields: [{ name: "client", label: "Client ID", required: true }, { name: "name", label: "Subscription name", required: true }, { name: "topic", label: "Topic", required: true }, { name: "selector", label: "Selector" }],
      action: "Create",
    });
    if (said) await act(view.root, async () => void (await post(["subscriptions"], said)));
  }, { role: "admin" });
  const drop = (s) => discard(view.root, `Delete the subscription ${s.name} of client ${s.client}?`,
    { method: "DELETE", path: ["subscriptions"], query: { client: s.client, name: s.name }, action: "Delete" });
  const view = list(["subscriptions"], query, {
    title: "Durable subscribers", empty: "No durable subscriptions found.", key: (s) => `${s.client}\n${s.name}`, actions: [create],
    columns: [
      { label: "Client ID", value: (s) => s.client }, { label: "Subscription name", value: (s) => s.name, cell: (s) => el("a", { href: to(["subscriptions", s.name], { client: s.client }) }, s.name) }, { label: "Topic", value: (s) => s.topic }, { label: "Selector", value: (s) => s.selector }, { label: "Owner", value: (s) => s.owner },
      { label: "State", value: (s) => (s.active ? "active" : "offline") + (s.shared ? ", shared" : "") }, { label: "Pending", number: true, value: (s) => count(s.messages) }, { label: "Dequeued", number: true, value: (s) => count(s.dequeued) },
      otherOutcomes,
      { label: "", value: () => "", cell: (s) => el("span", { class: "actions" }, button("Delete …", () => drop(s), { role: "admin", danger: true })) },
    ],
  });
  return view;
}
