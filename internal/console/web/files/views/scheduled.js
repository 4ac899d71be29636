// The messages that wait for their delivery time.

import { button, el, to } from "../dom.js";
import { ask as call } from "../api.js";
import { moment } from "../format.js";
import { ask } from "../dialog.js";
import { act } from "../act.js";
import { filters } from "../filters.js";
import { contentColumns, messageList } from "../message_list.js";
import { twoLines } from "../parts.js";
import { Doubtful } from "../problem.js";
import { discard } from "../removal.js";
import message from "./message.js";

/** @typedef {{name: string, at: string, destination: string, cron?: string, period?: string, left: number}} Job */

/** @param {Job} j */
const repetition = (j) => (j.cron ? `cron ${j.cron}` : j.left ? `every ${j.period}, ${j.left < 0 ? "indefinitely" : `${j.left} more time(s)`}` : "");

/**
 * @param {Job} job
 * @returns {Promise<import("../act.js").Result>}
 */
function reschedule(job) {
  /** @type {import("../dialog.js").Submit} */
  async function submit({ at }, { confirmed }) {
    if (Date.parse(at) < Date.now() && !confirmed) throw new Doubtful("at", "This time has passed", "Deliver the message now");
    await call("PUT", ["scheduled", job.name], { query: { force: confirmed || undefined }, body: { at } });
    return confirmed ? `The message is due now in ${job.destination}` : `Rescheduled the message for ${job.destination} to ${moment(at)}`;
  }
  const fields = [{ name: "at", label: "Delivery time (your time zone)", type: "datetime-local", value: moment(job.at).replace(" ", "T"), required: true }];
  return ask(`Reschedule the message for ${job.destination}`, { text: `Job ${job.name}`, fields, action: "Reschedule", submit });
}

/**
 * @param {string[]} path
 * @param {Record<string, string>} query
 * @returns {import("../parts.js").View}
 */
export default function scheduled(path, query) {
  if (path.length > 1) return message(path, query);
  const drop = (/** @type {Job} */ job) => discard(root, `the message that is scheduled for ${job.destination} at ${moment(job.at)}`,
    { method: "DELETE", path: ["scheduled", job.name], action: "Remove", restorer: "admin" });
  const list = messageList(path, query, {
    route: ["scheduled", "messages"], fields: { destination: "Destination, e.g. orders.>", ...filters }, empty: "No scheduled messages found.",
    columns: [
      { label: "Next delivery", nowrap: true, value: (m) => m.job.at + m.job.left, cell: (m) => twoLines(moment(m.job.at), repetition(m.job)) },
      { label: "Destination", value: (m) => m.job.destination },
      ...contentColumns((m) => to([...path, m.place])),
      { label: "", value: (m) => m.job.at, cell: ({ job }) => el("span", { class: "actions" },
        button("Reschedule …", () => act(root, () => reschedule(job)), { role: "operator" }), button("Remove …", () => drop(job), { role: "operator", danger: true })) },
    ],
  });
  const root = el("section", {}, el("h1", {}, "Scheduled messages"), list.root);
  return { root, refresh: list.refresh };
}
