// Replays of consumed messages: the confirmation, the steps, and those that are unfinished.

import { button, el } from "./dom.js";
import { ask as call, get, remove } from "./api.js";
import { count, localTimes, moment } from "./format.js";
import { ask } from "./dialog.js";
import { act } from "./act.js";
import { describeFilters } from "./filters.js";
import { Invalid } from "./problem.js";

/** @typedef {{queue?: string, client?: string, subscription?: string}} Source */
/** @typedef {Record<string, any>} Replay as the API returns it */

const patience = 60000; // milliseconds without a master after which a replay stops
const running = new Set(); // the ids of the replays that this tab advances, whichever view it shows

/**
 * Sends a request that is safe to repeat, until a master answers it.
 * @param {string[]} path
 * @param {any} [body]
 * @returns {Promise<Replay>}
 */
async function throughFailover(path, body) {
  for (const until = Date.now() + patience; ; ) {
    try {
      return await call("POST", path, { body, repeatable: true });
    } catch (/** @type {any} */ e) {
      if (e.status && e.status !== 503 || Date.now() > until) throw e;
    }
    await new Promise((go) => setTimeout(go, 500));
  }
}

/** @param {Replay} r */
const periodOf = (r) => `consumed from ${moment(r.from)} until ${moment(r.until)}`;

/** @param {Replay} r */
const filtersOf = ({ messageId, correlationId, selector, text }) => ({ id: messageId, correlationId, selector, text });

/** @param {Replay} r a replay that is done no longer knows its filters */
const describe = (r) => `The messages of ${r.source} were ${periodOf(r)}. ${r.done ? "" : describeFilters(filtersOf(r))}${r.newIds ? " The copies get new IDs." : ""}`;

/** @type {(a: Replay, b: Replay) => boolean} */
const mayOverlap = (a, b) => a.source === b.source && a.target === b.target && (a.done || JSON.stringify(filtersOf(a)) === JSON.stringify(filtersOf(b)));

/** @param {Replay} r */
const omissionsOf = (r) => [...(r.gaps ?? []).map(localTimes), ...r.omissions ?? [],
  ...(r.unrouted ? [`No routing rule of ${r.target} selects ${count(r.unrouted)} of the messages.`] : [])];

/**
 * Asks for the target, counts the messages, and asks for confirmation.
 * @param {Record<string, any>} selection
 * @returns {Promise<Record<string, any> | null>} the confirmed request
 */
async function confirm(selection) {
  const own = selection.queue ? "this queue" : "only this subscription";
  const [keep, renew] = ["Keep the original IDs", "Assign new IDs, for consumers that drop duplicates"];
  const fields = [{ name: "to", label: `Another queue or topic://NAME (leave empty for ${own})` }, { name: "ids", label: "Message IDs of the copies", options: [keep, renew] }];
  const counted = await ask("Replay the matching messages", { fields, action: "Count", submit: async ({ to, ids }, { say }) => {
    say("Counting …");
    const request = { ...selection, to: to.trim() || undefined, newIds: ids === renew || undefined };
    return { request, r: await throughFailover(["preview", "replays"], { ...request, unfinished: "restart" }) };
  } });
  if (!counted) return null;
  const { request, r } = counted;
  if (!r.total) throw new Error(["No consumed messages match.", ...omissionsOf(r)].join(" "));
  const unfinished = (await get(["replays"])).some((/** @type {Replay} */ o) => mayOverlap(o, r));
  if (unfinished) throw new Error("A replay with the same filters and target is unfinished. Continue or abandon it first.");
  const text = [
    describe(r),
    r.repeats && `${count(r.repeats)} copies from earlier replays are left out, because the period has their originals.`,
    r.creates && `${r.creates} does not exist, so the replay creates it.`,
    ...omissionsOf(r),
  ].filter(Boolean).join(" ");
  const skipGaps = Boolean(r.gaps);
  const confirmed = await ask(`Replay ${count(r.total)} message(s) to ${r.target}?`, { text, action: skipGaps ? "Replay without the missing messages" : "Replay", danger: skipGaps });
  return confirmed && { ...request, until: r.until, skipGaps };
}

/**
 * Creates the section that shows the unfinished replays of a queue or subscription.
 * @param {Source} source
 * @returns {import("./parts.js").View & {begin: (filters: Record<string, string>) => Promise<import("./act.js").Result>}}
 */
export function replaySection(source) {
  const root = el("div", { class: "replays", "aria-live": "polite" });
  const cards = new Map(); // by the id of the replay

  /** @param {Replay} r */
  function show(r) {
    if (!cards.has(r.id)) cards.set(r.id, root.appendChild(card(r)));
    const shown = cards.get(r.id), mine = running.has(r.id);
    const state = !mine ? `unfinished, last run by ${r.user}` : r.waiting ? "waiting until the target has space" : "running";
    shown.querySelector("output").textContent = `${count(r.sent)} of ${count(r.total)} sent: ${state}`;
    shown.querySelector("progress").value = r.sent / r.total;
    shown.querySelectorAll("button").forEach((/** @type {HTMLElement} */ b) => (b.hidden = mine !== (b.textContent === "Stop")));
  }

  /** @param {Replay} r */
  function card(r) {
    const abandon = () => ask("Abandon the replay?", {
      text: `${describe(r)} The copies that it has sent stay in ${r.target}. A new replay would send them again.`, action: "Abandon", danger: true,
      submit: () => remove(["replays", r.id]).then(() => `Abandoned the replay to ${r.target}`),
    });
    return el("div", { class: "card" },
      el("p", {}, `Replay to ${r.target} `, el("small", {}, describe(r))),
      el("progress"),
      el("div", { class: "bar" }, el("output"),
        button("Stop", () => void running.delete(r.id)),
        button("Continue", () => act(root, () => resume(r.id)), { role: "operator" }),
        button("Abandon …", () => act(root, abandon), { role: "operator", danger: true })));
  }

  /** @param {string} id of a replay, which is only reported and ended if it is done */
  async function resume(id) {
    const r = (await get(["replays"])).find((/** @type {Replay} */ o) => o.id === id);
    if (!r) return "The replay has ended already";
    return run(r.done ? r : await throughFailover(["replays"], { ...source, ...filtersOf(r), to: r.to, newIds: r.newIds, unfinished: "resume" }));
  }

  /**
   * Advances a replay that has begun, and returns its result.
   * @param {Replay} r
   */
  async function run(r) {
    running.add(r.id);
    try {
      while (!r.done && running.has(r.id)) {
        show(r);
        r = await throughFailover(["replays", r.id, "continue"]);
      }
    } catch (/** @type {any} */ e) {
      throw new Error(`${e.message}. At least ${count(e.done?.sent ?? r.sent)} of ${count(r.total)} messages were sent. “Continue” sends the rest without duplicates.`, { cause: e });
    } finally {
      running.delete(r.id);
    }
    if (!r.done) return `Stopped after ${count(r.sent)} of ${count(r.total)} messages`;
    if (r.total) await remove(["replays", r.id]);
    const result = `${count(r.sent)} message(s) sent to ${r.target}`;
    if (omissionsOf(r).length) return { title: `${result}, but the replay is incomplete`, text: omissionsOf(r).join(" ") };
    return result;
  }

  /** @param {Record<string, string>} values of the search form */
  async function begin(values) {
    if (!values.from) throw new Invalid("from", "A replay needs the beginning of its period");
    const request = await confirm({ ...source, ...values });
    return request && run(await throughFailover(["replays"], request));
  }

  async function refresh() {
    const all = (await get(["replays"])).filter((/** @type {Replay} */ r) => Object.entries(source).every(([key, value]) => (r[key] ?? "") === value));
    for (const [id, shown] of cards) {
      if (running.has(id) || all.some((/** @type {Replay} */ r) => r.id === id)) continue;
      shown.remove();
      cards.delete(id);
    }
    all.filter((/** @type {Replay} */ r) => !running.has(r.id) || !cards.has(r.id)).forEach(show);
  }
  return { root, refresh, begin };
}
