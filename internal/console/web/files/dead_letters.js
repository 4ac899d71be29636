// The messages of a dead letter queue, grouped by original destination and cause.

import { button, el, to } from "./dom.js";
import { get } from "./api.js";
import { count, moment } from "./format.js";
import { act } from "./act.js";
import { bulk } from "./bulk.js";
import { table } from "./table.js";
import { choice, twoLines } from "./parts.js";

/**
 * @typedef {object} Group
 * @property {string} id
 * @property {string} [original]
 * @property {string} [subscription]
 * @property {string} [cause]
 * @property {string} [example]
 * @property {boolean} retryable
 * @property {number} messages
 * @property {string} first
 * @property {string} [oldest]
 * @property {string} [newest]
 */

/** @typedef {{groups: Group[], scanned: number, exact: boolean, upTo: string}} Tally */

const maxShown = 50;
const maxKept = 1000; // groups in memory while a queue is counted
const maxAutomatic = 20000; // a longer queue is counted again only on request
const portion = 50000; // messages per request; each request scans the queue from its start

/**
 * Adds up the sections of a queue.
 * @param {string[]} path
 * @param {{by?: string, group?: string, upTo?: string}} query
 * @param {(tally: Tally, complete: boolean) => boolean} progress returns false to stop
 * @returns {Promise<Tally>}
 */
async function tally(path, query, progress) {
  /** @type {Tally} */
  const sum = { groups: [], scanned: 0, exact: true, upTo: query.upTo ?? "" };
  for (let after = ""; ; ) {
    /** @type {{items: Group[], scanned: number, next?: string, upTo: string}} */
    const part = await get([...path, "dead-letters"], { ...query, after, upTo: sum.upTo });
    const byID = new Map(sum.groups.map((g) => [g.id, g]));
    for (const g of part.items) byID.set(g.id, merged(byID.get(g.id), g));
    sum.groups = [...byID.values()].sort((a, b) => b.messages - a.messages).slice(0, maxKept);
    sum.scanned += part.scanned;
    sum.exact = messagesOf(sum.groups) === sum.scanned;
    sum.upTo = part.upTo;
    after = part.next ?? "";
    if (!progress(sum, !after) || !after) return sum;
  }
}

/** @param {Group[]} groups */
const messagesOf = (groups) => groups.reduce((n, g) => n + g.messages, 0);

/**
 * @param {Group | undefined} known
 * @param {Group} more
 * @returns {Group}
 */
function merged(known, more) {
  if (!known) return more;
  const times = [known.oldest, known.newest, more.oldest, more.newest].flatMap((t) => t ?? []).sort((a, b) => Date.parse(a) - Date.parse(b));
  return { ...known, messages: known.messages + more.messages, oldest: times[0], newest: times.at(-1) };
}

/** @param {Group} g */
const originOf = (g) => g.original?.replace(/^queue:\/\//, "") ?? "unknown";

/** @param {Group} g */
const causeOf = (g) => g.cause ?? (!g.original && !g.example ? "not dead-lettered" : g.id.startsWith("destination-") ? "any cause" : "no cause recorded");

/**
 * Creates the section that shows the groups. It is hidden unless the queue is a dead letter queue.
 * @param {string[]} path of the queue
 * @param {() => void} changed is called after messages were retried or removed
 * @returns {{root: HTMLElement, refresh: (queue: {deadLetters?: boolean, messages: number, enqueued: number}) => void}}
 */
export function deadLetterSection(path, changed) {
  let by = "similar";
  let upTo = ""; // the end of the queue when the shown groups were counted
  let counted = ""; // the queue's counters at that time; empty if a count is due
  let running = 0; // number of the current count; 0 if there is none
  let started = 0;
  const groups = table([
    { label: "Original destination", value: (g) => g.id, cell: (g) => twoLines(
      g.original?.startsWith("queue://") ? el("a", { href: to(["queues", originOf(g)]) }, originOf(g)) : originOf(g), g.subscription && `subscription ${g.subscription}`) },
    { label: "Cause", value: (g) => g.first, cell: (g) => twoLines(el("span", {}, causeOf(g)), el("a", { href: to([...path, g.first]), title: g.example }, "View the first message")) },
    { label: "Messages", number: true, value: (g) => (g.exact ? "" : "≥ ") + count(g.messages) },
    { label: "Sent", value: (g) => g.oldest + g.newest, cell: (g) => twoLines(moment(g.oldest), moment(g.newest) === moment(g.oldest) ? "" : `to ${moment(g.newest)}`) },
    { label: "", value: (g) => g.id, cell: (g) => el("span", { class: "actions" },
      g.retryable ? button("Retry …", () => apply("retry", g), { role: "operator", title: "Retry the messages of this group" }) : null, button("Remove …", () => apply("remove", g), { role: "operator", danger: true, title: "Remove the messages of this group" })) },
  ], { key: (g) => g.id, empty: "No dead letters found." });
  const note = el("small", { class: "tally" });
  const grouping = choice("Grouping", { similar: "Similar causes", exact: "Exact causes", destination: "Destination only" }, by, (value) => {
    by = value;
    recount();
  });
  const root = el("div", { class: "dead-letters", hidden: true },
    el("div", { class: "bar" }, el("h2", {}, "Dead letters by origin and cause"), grouping, button("Count again", recount)), groups.root, el("p", {}, note));

  function recount() {
    counted = "";
    running = 0;
    changed();
  }

  /**
   * @param {Tally} sum
   * @param {boolean} complete
   */
  function draw(sum, complete) {
    const shown = sum.groups.slice(0, maxShown), rest = sum.scanned - messagesOf(shown);
    upTo = sum.upTo;
    groups.fill(shown.map((g) => ({ ...g, exact: complete && sum.exact })));
    note.textContent = !complete ? `Counting: ${count(sum.scanned)} messages so far …`
      : `Counted ${count(sum.scanned)} message(s) at ${moment(new Date()).slice(11)}.` + (rest ? ` ${count(rest)} are in smaller groups, which “Destination only” includes.` : "");
  }

  /**
   * Counts the group exactly, asks, and processes the counted messages. Later messages stay.
   * @param {"retry" | "remove"} operation
   * @param {Group} group
   */
  function apply(operation, group) {
    const text = `Original destination: ${originOf(group)}${group.subscription ? `, subscription ${group.subscription}` : ""}. Cause: ${causeOf(group)}`;
    return act(root, (say) => bulk(path[1], operation, async () => {
      const found = await tally(path, { group: group.id, upTo }, (sum) => (say(`Counting: ${count(sum.scanned)} messages read …`), true));
      return { selection: { deadLetterGroup: group.id, upTo: found.upTo }, n: messagesOf(found.groups), text, portion };
    }, say).finally(recount));
  }

  /**
   * Starts a count if one is due. The count runs in the background, so that it does not delay the rest of the page.
   * @param {{deadLetters?: boolean, messages: number, enqueued: number}} queue
   */
  function refresh(queue) {
    const counters = `${queue.messages}/${queue.enqueued}`;
    root.hidden = !queue.deadLetters;
    if (root.hidden || running || counted === counters) return;
    if (counted && queue.messages > maxAutomatic) {
      if (!note.firstElementChild) note.append(el("strong", {}, " The queue has changed since then."));
      return;
    }
    const mine = (running = ++started), first = !counted;
    counted = counters;
    tally(path, { by }, (sum, complete) => {
      if (mine === running && (first || complete)) draw(sum, complete);
      return mine === running && root.isConnected;
    }).catch((e) => {
      counted = "";
      note.textContent = `Cannot count the dead letters: ${e.message}`;
    }).finally(() => {
      if (mine === running) running = 0;
    });
  }
  return { root, refresh };
}
