import { el } from "./dom.js";
import { report } from "./dialog.js";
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
