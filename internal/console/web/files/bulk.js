// Moves, copies, retries and removals of the messages of a queue.

import { clusterStatus, get, operate, post } from "./api.js";
import { count, counted } from "./format.js";
import { ask } from "./dialog.js";
import { describeFilters } from "./filters.js";
import { destinationLink, typedDestination } from "./names.js";
import { Doubtful, Invalid, sentence } from "./problem.js";
import { confirmRemoval } from "./removal.js";

/** @typedef {import("./dialog.js").Say} Say */
/** @typedef {"move" | "copy" | "retry" | "remove"} Operation */
/** @typedef {{selection: Record<string, any>, n: number, text?: string, portion?: number}} Choice n messages that selection selects; text describes them */
/** @typedef {import("./dialog.js").Report & {complete: boolean, fate?: Fate}} Outcome */
/** @typedef {import("./removal.js").Fate} Fate */

export const labels = { move: "Move", copy: "Copy", retry: "Retry", remove: "Remove" };
const pastTense = { move: "Moved", copy: "Copied", retry: "Returned", remove: "Removed" };

const defaultPortion = 1000; // messages per request, so that the progress can be shown

/**
 * Counts the messages that match filters. The result excludes later messages.
 * @param {string} queue
 * @param {Record<string, string>} filters none is empty
 * @param {Say} say
 * @returns {Promise<Choice>}
 */
export async function matching(queue, filters, say) {
  let after = "", n = 0, upTo;
  do {
    const part = await get(["queues", queue, "count"], { ...filters, after });
    n += part.messages;
    upTo ??= part.upTo;
    after = part.next;
    say(`Counting: ${counted(n, "message")} so far …`);
  } while (after);
  return { selection: { ...filters, all: !Object.keys(filters).length, upTo }, n, text: describeFilters(filters) };
}

/**
 * Processes at most the chosen number of messages. After any progress it returns a failure as the cause, because
 * nobody should repeat the request blindly.
 * @param {string[]} route
 * @param {Choice} choice
 * @param {Record<string, any>} query
 * @param {Say} say
 * @returns {Promise<{done: number, cause?: string, fate?: Fate}>}
 */
async function inPortions(route, { selection, n, portion = n }, query, say) {
  for (let done = 0; ; ) {
    say(`${count(done)} of ${count(n)} …`);
    const most = Math.min(portion, n - done);
    let part;
    try {
      part = await operate(route, { ...selection, most }, query);
    } catch (/** @type {any} */ e) {
      done += e.done?.done ?? 0;
      if (!done) throw e;
      return { done, cause: e.message, fate: e.done };
    }
    const last = most === n - done || part.done + part.left < most;
    done += part.done;
    if (last) return { done, cause: part.skipped, fate: part };
    if (part.left) portion = n; // skipped messages would fill the next portion again
  }
}

/**
 * Asks for confirmation, and for the target of a move or copy. It then processes exactly the chosen messages.
 * @param {string} queue
 * @param {Operation} operation
 * @param {() => Promise<Choice>} choose
 * @param {Say} say
 * @returns {Promise<Outcome | null>}
 */
export async function bulk(queue, operation, choose, say) {
  const { term } = await clusterStatus();
  const { selection, n, text, portion = defaultPortion } = await choose();
  if (!n) throw new Error("No messages match.");
  const route = ["queues", queue, operation], action = labels[operation], title = `${action} ${counted(n, "message")} of ${queue}`;
  const inOneRequest = operation === "copy" || operation === "remove" || selection.places; // another one would copy again, or make a second bin entry

  /** @type {(where: string, say: Say, options?: {to?: string, query?: Record<string, any>}) => Promise<Outcome>} */
  async function run(where, say, { to, query = {} } = {}) {
    if (selection.selector && term !== (await clusterStatus()).term) { // a new master flags all messages as redelivered
      throw new Error("The master has changed, so the selector may now match other messages. Nothing was done: check the list and try again.");
    }
    const { done, cause, fate } = await inPortions(route, { selection: { ...selection, to }, n, portion: inOneRequest ? n : portion }, query, say);
    if (!done) throw new Error(`No message was ${pastTense[operation].toLowerCase()}: ${cause ?? "they have left the queue"}`);
    const complete = done === n, amount = complete ? counted(n, "message") : `${count(done)} of ${counted(n, "message")}`;
    return { title: `${pastTense[operation]} ${amount} ${where}`, text: complete ? "" : sentence(cause ?? "the others have left the queue"), complete, fate };
  }

  /** @type {import("./dialog.js").Submit} */
  async function toTarget({ kind, name }, { say, confirmed }) {
    const to = `${kind}://${name}`;
    const { creates } = await post(["preview", ...route], { ...selection, to, most: 1 })
      .catch((e) => Promise.reject(e.field === "to" ? new Invalid("name", e.message) : e));
    if (creates && !confirmed) throw new Doubtful("name", `${creates} does not exist`, "Create this queue");
    const target = typedDestination(kind, name);
    return { ...await run(`to ${target.kind}://${target.name}`, say, { to }), link: destinationLink(target) };
  }

  if (operation === "retry") {
    const where = n === 1 ? "to its original destination" : "to their original destinations";
    return ask(title, { text: `This moves ${n === 1 ? "it" : "them"} back ${where}. ${text ?? ""}`, action, submit: (_, { say }) => run(where, say) });
  }
  if (operation === "remove") {
    const confirmed = await confirmRemoval(title, { method: "POST", path: route, body: selection, action, text });
    if (!confirmed) return null;
    const outcome = await run(`from ${queue}`, say, { query: confirmed.query });
    const undo = confirmed.undo(outcome.fate);
    return { ...outcome, text: `${outcome.text} ${undo.text}`, link: undo.link };
  }
  const fields = [{ name: "name", label: "Destination name", required: true }, { name: "kind", label: "Destination type", options: ["queue", "topic"] }];
  return ask(title, { text, fields, action, submit: toTarget });
}
