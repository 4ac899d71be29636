// The form that sends a message.

import { to } from "./dom.js";
import { get, post } from "./api.js";
import { moment } from "./format.js";
import { ask } from "./dialog.js";
import { act } from "./act.js";
import { Doubtful, Invalid } from "./problem.js";
import { parseProperties } from "./values.js";

const fields = [
  { name: "text", label: "Message body", type: "long" },
  { name: "properties", label: "Properties (one per line: name=text, or with a type as in region:int=1)", type: "long" },
  { name: "correlationId", label: "Correlation ID" },
  { name: "priority", label: "Priority (0 to 9)", type: "number", value: "4" },
  { name: "delay", label: "Delay in seconds", type: "number" },
];

/** @param {Record<string, string>} values of the form */
function messageOf({ text, properties: lines, correlationId, priority, delay }) {
  if (Number(delay) < 0) throw new Invalid("delay", "The delay must not be negative");
  const properties = parseProperties(lines);
  if (Number(delay)) properties.AMQ_SCHEDULED_DELAY = { long: String(Math.round(Number(delay) * 1000)) };
  return { text, correlationId, priority: priority === "" ? undefined : Number(priority), properties };
}

/**
 * @param {HTMLElement} root of the view
 * @param {string[]} path of a queue or topic
 */
export function sendTo(root, path) {
  const destination = `${path[0].slice(0, -1)}://${path[1]}`;

  /** @type {import("./dialog.js").Submit} */
  async function submit(values, { confirmed }) {
    const message = messageOf(values);
    const deleted = !confirmed && await get(path).then(() => false, (e) => e.status === 404);
    if (deleted) throw new Doubtful("", `${destination} no longer exists`, "Create it again");
    const { id } = await post([...path, "messages"], message);
    const text = `Its message ID is ${id}`;
    const asksForSchedule = Object.keys(message.properties).some((name) => name.startsWith("AMQ_SCHEDULED_"));
    const job = asksForSchedule && await get(["scheduled", "messages", id]).then((m) => m.job, () => null);
    if (job) return { title: `Scheduled the message for ${destination} at ${moment(job.at)}`, text, link: { label: "Open the message", href: to(["scheduled", job.name]) } };
    return { title: `Sent the message to ${destination}`, text, link: { label: "Trace the message", href: to(["trace"], { id }) } };
  }
  return act(root, () => ask(`Send a message to ${path[1]}`, { fields, action: "Send", submit }));
}
