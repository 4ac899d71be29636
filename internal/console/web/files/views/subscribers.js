// The list of durable subscriptions.

import { button, el, to } from "../dom.js";
import { post } from "../api.js";
import { age, count } from "../format.js";
import { ask } from "../dialog.js";
import { act } from "../act.js";
import { list } from "../list.js";
import { otherOutcomes } from "../balance.js";
import { twoLines } from "../parts.js";
import { discard } from "../removal.js";

/** @typedef {{client: string, name: string, active: boolean, shared?: boolean, offlineSince?: string}} Subscription */

/** @param {Subscription} s */
export const stateOf = (s) => (s.active ? "active" : "offline") + (s.shared ? ", shared" : "");

/** @param {Subscription} s */
export const offlineFor = (s) => (s.offlineSince ? `for at least ${age(s.offlineSince)}` : "");

/**
 * @param {() => HTMLElement} root returns the view
 * @param {{client: string, name: string}} subscription
 * @param {string} [next] the address to open afterwards
 */
export const deleteButton = (root, { client, name }, next) => button("Delete …", () => discard(root(), `the subscription ${name} of client ${client}`,
  { method: "DELETE", path: ["subscriptions"], query: { client, name }, action: "Delete", next }), { role: "admin", danger: true });

function create() {
  const fields = [
    { name: "client", label: "Client ID", required: true }, { name: "name", label: "Subscription name", required: true },
    { name: "topic", label: "Topic", required: true }, { name: "selector", label: "Selector" },
  ];
  return ask("Create a durable subscription", { fields, action: "Create", submit: async (s) => {
    await post(["subscriptions"], s);
    return { title: `Created the subscription ${s.name} of client ${s.client}`, link: { label: "Open the subscription", href: to(["subscriptions", s.name], { client: s.client }) } };
  } });
}

/** @type {(path: string[], query: Record<string, string>) => import("../parts.js").View} */
export default function subscribers(path, query) {
  const view = list(["subscriptions"], query, {
    title: "Durable subscribers", empty: "No durable subscriptions found.", key: (s) => `${s.client}\n${s.name}`, more: { oldest: true },
    actions: [button("New subscription …", () => act(view.root, create), { role: "admin" })],
    columns: [
      { label: "Subscription name", value: (s) => s.name, cell: (s) => el("a", { href: to(["subscriptions", s.name], { client: s.client }) }, s.name) },
      { label: "Client ID", value: (s) => s.client + s.owner, cell: (s) => twoLines(s.client, s.owner && `owner ${s.owner}`) },
      { label: "Topic", sort: "name", value: (s) => s.topic + s.selector, cell: (s) => twoLines(s.topic, s.selector) },
      { label: "State", sort: "offline", value: (s) => stateOf(s) + offlineFor(s), cell: (s) => twoLines(stateOf(s), offlineFor(s)) },
      { label: "Pending", sort: "messages", number: true, value: (s) => count(s.messages) },
      { label: "Oldest message", nowrap: true, value: (s) => age(s.oldest) },
      { label: "Dequeued", sort: "dequeued", number: true, value: (s) => count(s.dequeued) },
      otherOutcomes,
      { label: "", value: () => "", cell: (s) => el("span", { class: "actions" }, deleteButton(() => view.root, s)) },
    ],
  });
  return view;
}
