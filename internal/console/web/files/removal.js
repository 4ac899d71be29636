// The confirmation and the result of a request that removes messages.

import { ask as call } from "./api.js";
import { allowed, to } from "./dom.js";
import { counted } from "./format.js";
import { ask } from "./dialog.js";
import { act } from "./act.js";
import { sentence } from "./problem.js";

/**
 * @typedef {object} Removal
 * @property {string} method
 * @property {string[]} path
 * @property {Record<string, any>} [query]
 * @property {any} [body]
 * @property {string} action the label of the button
 * @property {string} [text]
 * @property {string} [restorer] the role that can undo the request; the default is operator
 */

/** @typedef {{permanent?: boolean, bin?: string[]}} Fate of the messages */
/** @typedef {(fate?: Fate) => {text: string, link?: {label: string, href: string}}} Undo describes the undo for the report */

/** @type {(permanent: boolean, restorer?: string) => string} */
function undoText(permanent, restorer = "operator") {
  if (permanent) return "This cannot be undone.";
  return `${allowed(restorer) ? "You" : `Only a user with the role ${restorer}`} can undo this from the bin for a limited time.`;
}

/**
 * Previews a removal, and asks for confirmation. If the bin cannot keep the messages, the dialog offers to destroy them.
 * If more arrive meanwhile, it asks again, but only once, because a queue may never stop growing.
 * @param {string} title
 * @param {Removal} request
 * @returns {Promise<{query: Record<string, any>, undo: Undo} | null>}
 */
export async function confirmRemoval(title, { method, path, query = {}, body, action, text = "", restorer }) {
  let refusal = "The bin is disabled.";
  const preview = () => call(method, ["preview", ...path], { query, body });
  const first = await preview().catch((e) => {
    if (e.status !== 507) throw e;
    refusal = "The bin cannot keep them.";
    query = { ...query, force: true, keepHistory: path[0] !== "scheduled" || undefined }; // a full bin is no reason to erase consumed messages
    return preview();
  });
  if (first.loss) refusal = sentence(first.loss);
  const fate = first.expected.done ? `${undoText(first.permanent, restorer)} ${first.permanent ? refusal : ""}` : "";
  text = `This removes ${counted(first.expected.done, "message")}. ${fate} ${query.keepHistory ? "The consumed messages stay in the history." : ""} ${text}`;
  if (!await ask(title, { text, action: first.permanent ? `${action} permanently` : action, danger: true })) return null;

  const binKeepsOrRefuses = !query.force && !first.permanent && first.expected.done;
  const now = binKeepsOrRefuses ? first : await preview();
  const destroysMore = now.permanent && (!first.permanent || now.expected.done > first.expected.done);
  const again = `This now destroys ${counted(now.expected.done, "message")}, and any that arrive before you confirm. ${undoText(true)}`;
  if (destroysMore && !await ask(title, { text: again, action: `${action} permanently`, danger: true })) return null;

  /** @type {Undo} */
  const undo = ({ permanent = now.permanent, bin = [] } = {}) => ({
    text: undoText(permanent, restorer) + (bin.length ? ` Its entry is ${bin.join(" and ")}.` : ""),
    link: permanent ? undefined : { label: "Open the bin", href: to(["bin"]) },
  });
  return { query, undo };
}

/**
 * Confirms, sends and reports a removal.
 * @param {HTMLElement} root of the view
 * @param {string} subject such as "the queue orders"
 * @param {Removal & {action: "Purge" | "Delete" | "Remove", next?: string}} request next is the address to open if the view's subject is gone
 */
export const discard = (root, subject, request) => act(root, async () => {
  const confirmed = await confirmRemoval(`${request.action} ${subject}?`, request);
  if (!confirmed) return null;
  const answer = await call(request.method, request.path, { query: confirmed.query });
  if (request.next) location.hash = request.next;
  const title = `${request.action}d ${subject}`;
  if (!answer.done) return { title, text: "It had no messages." };
  const { text, link } = confirmed.undo(answer);
  return { title, text: `This removed ${counted(answer.done, "message")}. ${text}`, link };
});
