// The audit log of one node.

import { allowed, button, el, to } from "../dom.js";
import { get } from "../api.js";
import { count, moment } from "../format.js";
import { nodeChoice } from "../nodes.js";
import { table } from "../table.js";
import { adminsOnly, choice, hint, searchField, status, twoLines } from "../parts.js";

/** @typedef {{time: string, user: string, source: string, what: string, protocol?: string, on?: string, error?: string, lost?: number}} Entry */

const pageSize = 50;
const maxRequests = 25; // for one page; each request reads a few megabytes

/** @param {Entry} r */
function result(r) {
  const failed = r.error || r.what === "login refused";
  return twoLines(failed ? status("failed", "bad") : status("ok", "good"), [r.error, r.lost && `${count(r.lost)} earlier records were lost`].filter(Boolean).join("; "));
}

/**
 * @param {string[]} path
 * @param {Record<string, string>} query
 * @returns {import("../parts.js").View}
 */
export default function audit(path, query) {
  if (!allowed("admin")) return adminsOnly("Audit log");
  let filter = { search: query.search ?? "", user: query.user ?? "", kind: query.kind ?? "" };
  let starts = [""]; // the position of each page so far; every change creates a new array
  let next = "";
  let settled = false; // the page needs no refresh
  const records = table([
    { label: "Time", value: (r) => moment(r.time) },
    { label: "User", value: (r) => r.user + r.source, cell: (r) => twoLines(r.user || "anonymous", r.source) },
    { label: "Action", value: (r) => r.what },
    { label: "Object", value: (r) => r.on ?? r.protocol, cell: (r) => el("span", {}, r.on ?? r.protocol) },
    { label: "Result", value: (r) => JSON.stringify([r.what, r.error, r.lost]), cell: result },
  ], { key: (r) => r.key, empty: "No records found." });
  const newer = button("Newer", () => turn(starts.slice(0, -1)));
  const older = button("Older", () => turn([...starts, next]));
  const node = nodeChoice();
  const note = el("small");
  const root = el("section", { class: "audit" },
    el("div", { class: "bar" }, el("h1", {}, "Audit log"), node.root,
      searchField("Search all fields", filter.search, (search) => change({ search })), searchField("Exact user name", filter.user, (user) => change({ user })),
      choice("Kind of record", { "": "All records", changes: "Changes", logins: "Logins", failures: "Failures" }, filter.kind, (kind) => change({ kind }))),
    records.root, el("p", { class: "pages" }, newer, " ", older, " ", note),
    hint("Each node has its own audit log. A change is recorded by the master of that time, and a login by the node that verified it."));

  /** @param {string[]} positions */
  function turn(positions) {
    starts = positions;
    settled = false;
    for (const b of [newer, older]) b.toggleAttribute("disabled", true);
    root.dispatchEvent(new Event("now"));
  }

  /** @param {Partial<typeof filter>} what */
  function change(what) {
    filter = { ...filter, ...what };
    history.replaceState(null, "", to(path, filter));
    turn([""]);
  }

  async function refresh() {
    if (settled) return;
    const asked = starts;
    /** @type {Entry[]} */
    const found = [];
    let before = asked.at(-1) ?? "", skipped = 0, requests = 0;
    do {
      const part = await get(["audit"], { ...filter, on: await node.on(), before, limit: pageSize - found.length });
      if (asked !== starts) return;
      found.push(...part.items);
      before = part.next ?? "";
      skipped += part.skipped ?? 0;
    } while (++requests < maxRequests && before && found.length < pageSize);
    next = before;
    settled = asked.length > 1 || requests > 1; // older pages do not change, and a long search is too costly to repeat
    const repeats = new Map();
    records.fill(found.map((r) => {
      const text = JSON.stringify(r);
      repeats.set(text, (repeats.get(text) ?? 0) + 1);
      return { ...r, key: text + repeats.get(text) };
    }));
    newer.toggleAttribute("disabled", asked.length < 2);
    older.toggleAttribute("disabled", !next);
    note.textContent = [
      settled && asked.length < 2 && "This search does not refresh automatically.",
      next && found.length < pageSize && "The search is incomplete. Click Older to continue.",
      skipped && `${count(skipped)} unreadable lines were skipped.`,
    ].filter(Boolean).join(" ");
  }
  return { root, refresh };
}
