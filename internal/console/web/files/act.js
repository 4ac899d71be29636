import { ask as call, operate } from "./api.js";
import { el } from "./dom.js";
import { count } from "./format.js";
import { ask, report } from "./dialog.js";
import { sentence } from "./problem.js";

/** @typedef {import("./dialog.js").Report | string | null | void} Result a string is a title; nothing means that the user has canceled */

/**
 * Runs an action of the user, refreshes the view, and reports the result or the error in a dialog. An action with a form
 * is `act(root, () => ask(title, { fields, action, submit }))`, where submit returns the result.
 * @param {HTMLElement} root of the view
 * @param {(say: import("./dialog.js").Say) => Promise<Result>} work
 */
export async function act(root, work) {
  const progress = el("output", { class: "progress" });
  const say = (/** @type {string} */ text) => document.body.appendChild(progress).replaceChildren(text);
  const result = await work(say).catch((e) => ({ title: "The operation failed", text: sentence(e.message) }));
  progress.remove();
  root.dispatchEvent(new Event("now", { bubbles: true }));
  if (result) await report(typeof result === "string" ? { title: result } : result);
}

/**
 * Previews a request that removes messages, and asks for confirmation. If the bin cannot keep the
 * messages, the dialog offers to destroy them. If more arrive meanwhile, it asks again, but only once,
 * because a queue may never stop growing.
 * @param {string} title
 * @param {{method: string, path: string[], query?: Object<string, any>, body?: any, action: string, text?: string}} request
 * @returns {Promise<Object<string, any> | null>} the query of the confirmed request
 */
export async function confirmRemoval(title, { method, path, query = {}, body, action, text = "" }) {
  let refusal = "The bin is disabled";
  const preview = () => call(method, ["preview", ...path], { query, body });
  const { expected, permanent } = await preview().catch((e) => {
    if (e.status !== 507) throw e;
    refusal = e.message.replace(/^.*?the bin/, "The bin").replace(/; an operator.*/, "");
    query = { ...query, force: true };
    return preview();
  });
  const fate = permanent ? `They cannot be restored. ${refusal}.` : "You can restore them from the bin for a limited time.";
  text = `This removes ${count(expected.done)} message(s). ${expected.done ? fate : ""} ${text}`;
  if (!await ask(title, { text, action: permanent ? `${action} permanently` : action, danger: true })) return null;
  if (!query.force && !permanent && expected.done) return query; // the bin keeps the messages, or the request is refused
  const now = await preview();
  if (!now.permanent || permanent && now.expected.done <= expected.done) return query;
  const again = `This now destroys ${count(now.expected.done)} message(s), and any that arrive before you confirm. They cannot be restored.`;
  return (await ask(title, { text: again, action: `${action} permanently`, danger: true })) && query;
}

/**
 * Runs an operation on at most the n messages that the operator has confirmed, and returns the text of the result.
 * @param {string[]} path
 * @param {Object<string, any>} selection
 * @param {{n: number, portion: number, force: boolean}} extent portion limits one request, so that progress can be shown
 * @param {(text: string) => void} say
 * @returns {Promise<string>}
 */
export async function inPortions(path, selection, { n, portion, force }, say) {
  for (let done = 0; ; ) {
    say(`${count(done)} of ${count(n)} …`);
    const most = Math.min(portion, n - done), last = most === n - done;
    const part = await operate(path, { ...selection, most }, { force }).catch((e) => {
      throw done ? new Error(`Failed after ${count(done)} of ${count(n)} messages: ${e.message}`) : e;
    });
    done += part.done;
    if (last || part.done + part.left < most) {
      if (part.skipped) throw new Error(`${count(done)} processed${part.skipped}`);
      return `${count(done)} processed`;
    }
    if (part.left) portion = n; // skipped messages would fill the next portion again
  }
}

/** Sends a request that removes messages after confirmRemoval, and calls then if it has succeeded. */
export const discard = (root, title, request, then = () => {}) => act(root, async () => {
  const query = await confirmRemoval(title, request);
  if (!query) return;
  await call(request.method, request.path, { query });
  then();
});
