// The entries of the bin, and the messages of one entry.

import { button, el, to } from "../dom.js";
import { ask as call, operate, post, remove } from "../api.js";
import { bytes, count, counted, duration, moment } from "../format.js";
import { ask } from "../dialog.js";
import { act } from "../act.js";
import { list } from "../list.js";
import { contentColumns, messageList, sentColumn } from "../message_list.js";
import { destinationLink, typedDestination } from "../names.js";
import { orMissing } from "../parts.js";
import { sentence } from "../problem.js";
import message from "./message.js";

/** @typedef {{id: string, destination: string, scheduled?: boolean, client?: string, subscription?: string, how: string, role?: string, messages: number}} Entry */

/** @param {Entry} e */
const originOf = (e) => (e.subscription ? `subscription ${e.subscription} of client ${e.client}` : e.destination.replace(/^queue:\/\//, ""));

/** @param {Entry} e */
function linkToOrigin(e) {
  if (e.scheduled) return { label: "Open the scheduled messages", href: to(["scheduled"]) };
  if (e.subscription) return { label: "Open the subscription", href: to(["subscriptions", e.subscription], { client: e.client }) };
  return destinationLink(typedDestination("queue", e.destination));
}

/**
 * Restores an entry. It asks first if some messages can only be restored by force.
 * @param {Entry} entry
 * @param {import("../dialog.js").Say} say
 * @returns {Promise<import("../act.js").Result>}
 */
async function restore(entry, say) {
  const route = ["bin", entry.id, "restore"];
  say(`Restoring ${counted(entry.messages, "message")} …`);
  const { expected, forcible, detail } = await post(["preview", ...route]);
  let force;
  if (forcible) {
    const [leave, all] = ["Leave them in the bin", "Restore them too"];
    const said = await ask(`Restore ${counted(entry.messages, "message")}?`, {
      text: sentence(`${count(expected.left)} would stay in the bin, because ${detail}`), fields: [{ name: "rest", label: "These messages", options: [leave, all] }], action: "Restore",
    });
    if (!said) return null;
    force = said.rest === all || undefined;
  }
  const { done, busy, left, skipped } = await operate(route, {}, { force });
  const amount = skipped ? `${count(done)} of ${counted(done + busy + left, "message")}` : counted(done, "message");
  const text = skipped && `${sentence(skipped)} The skipped messages stay in the bin.`;
  return { title: `Restored ${amount} to ${entry.scheduled ? "the schedule" : originOf(entry)}`, text, link: linkToOrigin(entry) };
}

/** @param {Entry} entry */
async function forget(entry) {
  const text = `This deletes ${counted(entry.messages, "message")} and frees the disk space. It cannot be undone.`;
  if (!await ask(`Permanently delete entry ${entry.id} (${originOf(entry)}, ${entry.how})?`, { text, action: "Delete permanently", danger: true })) return null;
  const { expected } = await call("DELETE", ["preview", "bin", entry.id]); // a running removal still adds to its entry
  if (expected.done > entry.messages) throw new Error(`Nothing was deleted, because the entry now has ${counted(expected.done, "message")}.`);
  await remove(["bin", entry.id]);
  return `Permanently deleted ${counted(expected.done, "message")}`;
}

/** @type {(path: string[], query: Record<string, string>) => import("../parts.js").View} */
function entries(path, query) {
  const actions = (/** @type {Entry} */ e, role = e.role ?? "operator") => el("span", { class: "actions" },
    button("Restore", () => act(view.root, (say) => restore(e, say)), { role }), button("Delete …", () => act(view.root, () => forget(e)), { role, danger: true }));
  const view = list(path, query, {
    title: "Bin", empty: "No entries found. Purged, removed and deleted messages appear here.", key: (e) => e.id,
    columns: [
      { label: "Entry", value: (e) => e.id }, { label: "Origin", value: originOf }, { label: "Operation", value: (e) => e.how },
      { label: "Time", nowrap: true, value: (e) => moment(e.at) }, { label: "User", value: (e) => e.user },
      { label: "Messages", number: true, value: (e) => e.messages, cell: (e) => el("a", { href: to(["bin", e.id]) }, `View ${count(e.messages)}`) },
      { label: "Size", number: true, value: (e) => bytes(e.bytes) },
      { label: "Expires in", nowrap: true, value: (e) => duration((Date.parse(e.until) - Date.now()) / 1000) },
      { label: "", value: (e) => e.messages + e.role, cell: (e) => actions(e) },
    ],
  });
  return view;
}

/** @type {(path: string[], query: Record<string, string>) => import("../parts.js").View} */
function content(path, query) {
  const { root, refresh } = messageList(path, query, {
    route: [...path, "messages"],
    columns: [sentColumn, ...contentColumns((m) => to([...path, m.place])), { label: "Destination", value: (m) => m.destination + (m.job ? `, due ${moment(m.job.at)}` : "") }],
  });
  const title = el("h1", {}, el("a", { href: to(["bin"]) }, "Bin"), ` / entry ${path[1]}`);
  return orMissing({ root: el("section", {}, title, root), refresh }, `The bin has no entry ${path[1]}. It was restored or deleted, or has expired.`);
}

/** @type {(path: string[], query: Record<string, string>) => import("../parts.js").View} */
export default (path, query) => [entries, content, message][Math.min(path.length - 1, 2)](path, query);
