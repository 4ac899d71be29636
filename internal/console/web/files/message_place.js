import { to } from "./dom.js";
import { get, Refused } from "./api.js";

/**
 * Finds a consumed message by its id and the time of its acknowledgement, which stay the same on every node.
 * @param {string[]} route of the list
 * @param {Record<string, string>} query
 * @param {string} time
 */
async function findConsumed(route, query, time) {
  const consumed = Date.parse(time);
  for (let after = ""; consumed && after !== undefined; ) {
    const page = await get(route, { ...query, from: time, until: new Date(consumed + 1).toISOString(), whole: true, after });
    const found = page.items.find((/** @type {{id?: string}} */ m) => (m.id ?? "") === query.id);
    if (found) return found;
    after = page.next;
  }
  throw new Refused("The history does not have this message.", 404);
}

/** @type {Record<string, string>} */
const listTitles = { subscriptions: "Durable subscribers", bin: "Bin" };

/**
 * Returns how to load a message, and the links to the lists that it belongs to.
 * @param {string[]} path of the view
 * @param {Record<string, string>} query has the client of a subscription, and the id of a consumed message
 * @returns {{load: () => Promise<any>, parents: [string, string][]}}
 */
export function locate([kind, name, place, time], { client = "", id = "" }) {
  if (kind === "scheduled") return { load: () => get([kind, "messages", name]), parents: [["Scheduled messages", to([kind])]] };
  /** @type {[string, string][]} */
  const parents = [[listTitles[kind] ?? "Queues", to([kind])], [kind === "bin" ? `entry ${name}` : name, to([kind, name], { client })]];
  const owner = kind === "subscriptions" ? ["subscription"] : [kind, name];
  /** @type {Record<string, string>} */
  const query = kind === "subscriptions" ? { client, name } : {};
  if (place !== "consumed") return { load: () => get([...owner, "messages", place], query), parents };
  return { load: () => findConsumed([...owner, place], { ...query, id }, time), parents: [...parents, ["consumed messages", to([kind, name, place], { client })]] };
}
