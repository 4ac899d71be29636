// The audit logs of all nodes.

import { allowed, button, el, to } from "../dom.js";
import { get } from "../api.js";
import { count, moment } from "../format.js";
import { table } from "../table.js";
import { requiresRole, choice, hint, searchField, status, twoLines, update } from "../parts.js";

/** @typedef {{time: string, node: string, result?: string, user: string, source: string, what: string, protocol?: string, on?: string, error?: string, lost?: number}} Entry */

const pageSize = 50;
const maxRequests = 25; // for one page; each request reads a few megabytes

/** @param {Entry} r */
function result(r) {
  const failed = r.error || r.what === "login refused";
  return twoLines(failed ? status("failed", "bad") : status("ok", "good"), [r.error, r.result, r.lost && `${count(r.lost)} earlier records were lost`].filter(Boolean).join("; "));
}

/**
 * @param {string[]} path
 * @param {Record<string, string>} query
 * @returns {import("../parts.js").View}
 */
export default function audit(path, query) {
  if (!allowed("admin")) return requiresRole("Audit log", "admin");
  let filter = { search: query.search ?? "", user: query.user ?? "", kind: query.kind ?? "", on: query.on ?? "" };
  let starts = [""]; // the position of each page so far; every change creates a new array
  let next = "";
  let settled = false; // the page needs no refresh
  const records = table([
    { label: "Time", value: (r) => moment(r.time) },
    { label: "Node", value: (r) => r.node },
    { label: "User", value: (r) => r.user + r.source, cell: (r) => twoLines(r.user || "anonymous", r.source) },
    { label: "Action", value: (r) => r.what },
    { label: "Object", value: (r) => r.on ?? r.protocol, cell: (r) => el("span", {}, r.on ?? r.protocol) },
    { label: "Result", value: (r) => JSON.stringify([r.what, r.error, r.result, r.lost]), cell: result },
  ], { key: (r) => r.node + (r.position ?? JSON.stringify(r)), empty: "No records found." });
  const newer = button("Newer", () => turn(starts.slice(0, -1)));
  const older = button("Older", () => turn([...starts, next]));
  const nodes = el("span");
  const gaps = el("ul", { class: "warnings" });
  const note = el("small");
  const root = el("section", { class: "audit" },
    el("div", { class: "bar" }, el("h1", {}, "Audit log"), nodes,
      searchField("Search all fields", filter.search, (search) => change({ search })), searchField("Exact user name", filter.user, (user) => change({ user })),
      choice("Kind of record", { "": "All records", changes: "Changes", logins: "Logins", failures: "Failures" }, filter.kind, (kind) => change({ kind }))),
    gaps, records.root, el("p", { class: "pages" }, newer, " ", older, " ", note),
    hint("A change is recorded by the master of that time, and a login by the node that verified it. The order follows the clocks of the nodes."));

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

  async function offerNodes() {
    /** @type {{members?: {seat: string}[]}} */
    const { members } = await get(["cluster"]);
    const options = Object.fromEntries([["", "All nodes"], ...(members ?? []).map((m) => [m.seat, `Node ${m.seat}`])]);
    if ((members?.length ?? 0) > 1) update(nodes, choice("Node", options, filter.on, (on) => change({ on })));
  }

  async function refresh() {
    if (settled) return;
    await offerNodes();
    const asked = starts;
    /** @type {Entry[]} */
    const found = [];
    let before = asked.at(-1) ?? "", skipped = 0, requests = 0, silent = {};
    do {
      const part = await get(["audit"], { ...filter, before, limit: pageSize - found.length });
      if (asked !== starts) return;
      found.push(...part.items);
      before = part.next ?? "";
      skipped += part.skipped ?? 0;
      silent = { ...silent, ...part.silent };
    } while (++requests < maxRequests && before && found.length < pageSize);
    next = before;
    settled = asked.length > 1 || requests > 1; // older pages do not change, and a long search is too costly to repeat
    records.fill(found);
    update(gaps, ...Object.entries(silent).map(([node, reason]) => el("li", {}, `The records of ${node} are missing: ${reason}.`)));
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
