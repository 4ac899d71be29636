// The latest backup of one node, and the state of the standby site.

import { el } from "../dom.js";
import { get } from "../api.js";
import { age, bytes, count, duration, moment } from "../format.js";
import { nodeChoice } from "../nodes.js";
import { table } from "../table.js";
import { hint, status, tile, update } from "../parts.js";

/** @typedef {{name: string, position: number, behind: number, lastContact: string}} Reader */
/** @typedef {{time: string, position: number, bytes: number, location?: string}} Receipt */
/** @typedef {{leader?: string, last: number, behind: number, behindMillis: number, fetching?: boolean, problem?: string, unknown?: boolean}} Site */

const sitePrefix = "site "; // begins the reader name of a standby site
const silence = 10000; // milliseconds without a request after which a standby site counts as disconnected

/** @param {Site} site */
function standbyTiles(site) {
  const state = site.fetching ? status("copying a checkpoint", "warn") : site.unknown ? status("not replicating", "bad") : status("replicating", "good");
  return [
    tile("This node is a standby", state, site.leader && `of ${site.leader}`),
    tile("Lag", site.unknown ? "unknown" : duration(site.behindMillis / 1000), `${site.unknown ? "at least " : ""}${count(site.behind)} log entries`),
    tile("Primary's log position", count(site.last)),
  ];
}

/**
 * @param {Receipt | undefined} latest
 * @param {number} running
 */
function backupTiles(latest, running) {
  const copying = tile("In progress", count(running), "backups and copies to a standby site");
  if (!latest) return [tile("Latest backup", status("none recorded", "warn"), "Run quorate backup to make one."), copying];
  return [
    tile("Latest backup", `${age(latest.time)} ago`, moment(latest.time)),
    tile("Size", bytes(latest.bytes), `up to log entry ${count(latest.position)}`),
    tile("Location", el("span", { class: "path" }, latest.location || "streamed as an archive")),
    copying,
  ];
}

/** @returns {import("../parts.js").View} */
export default function backups() {
  const nodes = nodeChoice();
  const [own, latest] = [el("div", { class: "tiles" }), el("div", { class: "tiles" })];
  const warnings = el("ul", { class: "warnings" });
  const promotion = hint();
  const node = el("span");
  /** @type {Parameters<typeof table>[0]} */
  const progress = [
    { label: "Log position", number: true, value: (r) => count(r.position) },
    { label: "Lag (entries)", number: true, value: (r) => count(r.behind) },
    { label: "Last contact", value: (r) => `${duration(r.silent / 1000)} ago` },
  ];
  const sites = table([
    { label: "Standby node", value: (r) => r.name.slice(sitePrefix.length) },
    { label: "State", value: (r) => r.silent < silence, cell: (r) => (r.silent < silence ? status("replicating", "good") : status("no contact", "bad")) },
    ...progress,
  ], { key: (r) => r.name, empty: "No standby site has replicated from this node in the last 24 hours." });
  const archives = table([{ label: "Backup directory", value: (r) => r.name }, ...progress],
    { key: (r) => r.name, empty: "No backup has archived this node's log in the last 24 hours." });
  const primary = el("div", {}, latest, el("h2", {}, "Log archives"), archives.root, el("h2", {}, "Standby site"), sites.root,
    hint("This page shows the backups and standby sites that read from the node ", node, ". If one is missing here, select another node."));
  primary.hidden = true;
  const root = el("section", { class: "backups" }, el("div", { class: "bar" }, el("h1", {}, "Backups and standby site"), nodes.root), warnings, own, primary, promotion);

  async function refresh() {
    const on = await nodes.on();
    /** @type {[{follows?: Site, succeeded?: {position: number, time: string}}, {node: string, now: string, latest?: Receipt, problem?: string, running: number, readers: Reader[]}]} */
    const [{ follows, succeeded }, activity] = await Promise.all([get(["site"], { on }), get(["backups"], { on })]);
    node.textContent = activity.node;
    update(warnings, ...[follows?.problem, activity.problem].filter(Boolean).map((text) => el("li", {}, text)));
    update(own, ...(follows ? standbyTiles(follows) : []));
    own.hidden = !follows;
    primary.hidden = !!follows;
    update(latest, ...backupTiles(activity.latest, activity.running));
    const readers = activity.readers.map((r) => ({ ...r, silent: Date.parse(activity.now) - Date.parse(r.lastContact) }));
    sites.fill(readers.filter((r) => r.name.startsWith(sitePrefix)));
    archives.fill(readers.filter((r) => !r.name.startsWith(sitePrefix)));
    promotion.textContent = follows ? "A standby site serves no clients and has no backups of its own. If the primary site is lost, run quorate site promote."
      : succeeded ? `This site was promoted on ${moment(succeeded.time)}, at log entry ${count(succeeded.position)} of the former primary site.` : "";
  }
  return { root, refresh };
}
