// The consumed messages of a queue or a durable subscription.

import { allowed, button, el, to } from "../dom.js";
import { moment } from "../format.js";
import { act } from "../act.js";
import { download } from "../download.js";
import { filterInputs, filters } from "../filters.js";
import { contentColumns } from "../message_list.js";
import { hint, requiresRole } from "../parts.js";
import { replaySection } from "../replay.js";
import message from "./message.js";
import { pagedSearch } from "./search.js";

const defaultPeriod = 3600 * 1000; // milliseconds

/**
 * @param {string[]} path
 * @param {Record<string, string>} query
 * @returns {import("../parts.js").View}
 */
export default function consumed(path, query) {
  if (!allowed("operator")) return requiresRole("Consumed messages", "operator");
  if (path.length > 3) return message(path, query);
  const [kind, name] = path, client = query.client ?? "", inQueue = kind === "queues";
  const route = inQueue ? [kind, name, "consumed"] : ["subscription", "consumed"], fixed = inQueue ? {} : { client, name };
  const time = (/** @type {string} */ key, /** @type {string} */ label, /** @type {string | undefined} */ value) =>
    el("div", { class: "field" }, el("label", {}, label, el("input", { type: "datetime-local", step: 1, name: key, value: moment(value).replace(" ", "T") })));
  const list = pagedSearch(path, {
    route, fixed,
    fields: [time("from", "From", query.from ?? new Date(Date.now() - defaultPeriod).toISOString()), time("until", "until", query.until),
      ...filterInputs(filters, query)],
    columns: [
      { label: "Consumed", nowrap: true, value: (m) => moment(m.consumed) },
      ...contentColumns((m) => to([kind, m.queue ?? name, "consumed", m.consumed], { client, id: m.id })),
      { label: "Consumer", value: (m) => m.consumer },
    ],
  });
  const replays = replaySection(inQueue ? { queue: name } : { client, subscription: name });
  /** @type {HTMLElement} */
  const root = el("section", { class: "consumed" },
    el("div", { class: "bar" },
      el("h1", {}, el("a", { href: to([kind]) }, inQueue ? "Queues" : "Durable subscribers"), " / ", el("a", { href: to([kind, name], { client }) }, name), " / consumed messages"),
      button("Download", () => act(root, (say) => list.withFilters((values) => download(`${name}-consumed`, route, { ...fixed, ...values }, say)))),
      button("Replay …", () => act(root, () => list.withFilters(replays.begin)), { role: "operator" })),
    hint("The history has the persistent messages that consumers have acknowledged. A download or a replay takes all that match the search."),
    replays.root, list.root);
  return { root, refresh: async () => void (await Promise.all([list.refresh(), replays.refresh()])) };
}
