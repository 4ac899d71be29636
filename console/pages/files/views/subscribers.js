import { button, el, to } from "../dom.js";
import { get, post, remove } from "../api.js";
import { count } from "../format.js";
import { ask } from "../dialog.js";
import { act } from "../act.js";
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
  let latest = []; // a button is as old as its row
  const drop = async (old) => {
    const s = latest.find((x) => x.client === old.client && x.name === old.name) ?? old;
    const { bin } = await get(["overview"]);
    const outcome = bin.limit > 0 ? "If the bin has room for them, you can restore them for a limited time." : "The bin is disabled, so they cannot be restored.";
    const text = `This deletes the subscription and its ${count(s.messages)} pending message(s). ${outcome}`;
    if (await ask(`Delete the subscription ${s.name} of client ${s.client}?`, { text, action: "Delete", danger: true })) {
      await act(view.root, () => remove(["subscriptions"], { client: s.client, name: s.name }));
    }
  };
  const view = list(["subscriptions"], query, {
    title: "Durable subscribers", empty: "No durable subscriptions found.", key: (s) => `${s.client}\n${s.name}`, actions: [create], seen: (all) => (latest = all),
    columns: [
      { label: "Client ID", value: (s) => s.client }, { label: "Subscription name", value: (s) => s.name, cell: (s) => el("a", { href: to(["subscriptions", s.name], { client: s.client }) }, s.name) }, { label: "Topic", value: (s) => s.topic }, { label: "Selector", value: (s) => s.selector },
      { label: "State", value: (s) => (s.active ? "active" : "offline") + (s.shared ? ", shared" : "") }, { label: "Pending", number: true, value: (s) => count(s.messages) }, { label: "Dequeued", number: true, value: (s) => count(s.dequeued) },
      otherOutcomes,
      { label: "", value: () => "", cell: (s) => el("span", { class: "actions" }, button("Delete …", () => drop(s), { role: "admin", danger: true })) },
    ],
  });
  return view;
}
