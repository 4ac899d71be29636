// The pages of one topic and of one durable subscription.

import { button, el, to } from "../dom.js";
import { get } from "../api.js";
import { act } from "../act.js";
import { download } from "../download.js";
import { balanceSection } from "../balance.js";
import { policySection } from "../policy.js";
import { messageSearch } from "./search.js";

/** @typedef {{root: HTMLElement, refresh: () => Promise<void>}} View */

/**
 * @param {HTMLElement} list the link to the list that the page belongs to
 * @param {string} title
 * @param {() => Promise<{balance: import("../balance.js").Balance}>} read
 * @returns {View}
 */
function page(list, title, read) {
  const balance = balanceSection();
  return { root: el("section", {}, el("h1", {}, list, " / ", title), balance.root), refresh: async () => balance.fill((await read()).balance) };
}

/**
 * The page of a topic.
 * @param {string[]} path
 * @returns {View}
 */
export function topic([, name]) {
  const view = page(el("a", { href: to(["topics"]) }, "Topics"), name, () => get(["topics", name]));
  view.root.append(el("p", {}, el("small", {}, "A topic counts one message for each subscription that received a copy. Subscriptions with a wildcard are not included.")));
  const policy = policySection("topic://" + name);
  view.root.append(policy.root);
  return { root: view.root, refresh: async () => void (await Promise.all([view.refresh(), policy.refresh()])) };
}

/**
 * The page of a durable subscription.
 * @param {string[]} path
 * @param {Record<string, string>} query
 * @returns {View}
 */
export function subscription(path, query) {
  const name = path[1], client = query.client ?? "";
  const view = page(el("a", { href: to(["subscriptions"]) }, "Durable subscribers"), client ? `${name} (client ${client})` : name, () => get(["subscription"], { client, name }));
  const messages = messageSearch(path, query, { route: ["subscription", "messages"], fixed: { client, name }, link: (m) => to([...path, m.place], { client }) });
  const save = () => act(view.root, (/** @type {(text: string) => void} */ say) => download(name, ["subscription", "messages"], { client, name, ...messages.search() }, say));
  view.root.append(el("div", { class: "bar titled" }, el("h2", {}, "Messages"), el("a", { href: to([...path, "consumed"], { client }) }, "Consumed messages"), button("Download", save)), messages.root);
  return { root: view.root, refresh: async () => void (await Promise.all([view.refresh(), messages.refresh()])) };
}
