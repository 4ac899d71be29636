// The pages of one topic and of one durable subscription.

import { button, el, to } from "../dom.js";
import { get } from "../api.js";
import { age, count } from "../format.js";
import { act } from "../act.js";
import { download } from "../download.js";
import { balanceSection } from "../balance.js";
import { consumedLink } from "../message_list.js";
import { orMissing, tile, update } from "../parts.js";
import { policySection } from "../policy.js";
import { messageSearch } from "./search.js";
import { deleteButton, offlineFor, stateOf } from "./subscribers.js";

/** @typedef {{root: HTMLElement, refresh: () => Promise<void>}} View */

/**
 * The page of a topic.
 * @param {string[]} path
 * @returns {View}
 */
export function topic([, name]) {
  const [balance, policy] = [balanceSection(), policySection("topic://" + name)];
  const root = el("section", {}, el("h1", {}, el("a", { href: to(["topics"]) }, "Topics"), " / ", name), balance.root,
    el("p", {}, el("small", {}, "A topic counts one message for each subscription that received a copy. Subscriptions with a wildcard are not included.")), policy.root);
  const refresh = async () => void (await Promise.all([get(["topics", name]).then((t) => balance.fill(t.balance)), policy.refresh()]));
  return orMissing({ root, refresh }, "This topic does not exist.");
}

/**
 * The page of a durable subscription.
 * @param {string[]} path
 * @param {Record<string, string>} query
 * @returns {View}
 */
export function subscription(path, query) {
  const name = path[1], client = query.client ?? "";
  const [tiles, balance] = [el("div", { class: "tiles" }), balanceSection()];
  const messages = messageSearch(path, query, { route: ["subscription", "messages"], fixed: { client, name }, link: (m) => to([...path, m.place], { client }) });
  const save = () => act(root, (say) => messages.withFilters((filters) => download(name, ["subscription", "messages"], { client, name, ...filters }, say)));
  /** @type {HTMLElement} */
  const root = el("section", {},
    el("div", { class: "bar" }, el("h1", {}, el("a", { href: to(["subscriptions"]) }, "Durable subscribers"), " / ", client ? `${name} (client ${client})` : name),
      deleteButton(() => root, { client, name }, to(["subscriptions"]))),
    tiles,
    el("div", { class: "bar titled" }, el("h2", {}, "Messages"), consumedLink(path, client), button("Download", save)),
    messages.root, balance.root);

  async function refresh() {
    const s = await get(["subscription"], { client, name });
    update(tiles, tile("State", stateOf(s), offlineFor(s)), tile("Topic", s.topic, s.selector),
      tile("Pending messages", count(s.messages), `${count(s.inFlight)} in flight`), tile("Oldest message", age(s.oldest) || "–"));
    await Promise.all([balance.fill(s.balance), messages.refresh()]);
  }
  return orMissing({ root, refresh }, "This subscription does not exist. If it was deleted, its messages may be in the bin.");
}
