// The cluster's latest backup, its log archives and its standby sites.

import { el } from "../dom.js";
import { get } from "../api.js";
import { age, bytes, count, duration, moment } from "../format.js";
import { standbyTiles } from "../standby.js";
import { table } from "../table.js";
import { hint, status, tile, update } from "../parts.js";

/** @typedef {{name: string, position: number, behind: number, lastContact: string}} Reader */
/** @typedef {{time: string, position: number, bytes: number, location?: string, node?: string, serial?: number}} Receipt */
/** @typedef {{node: string, now: string, latest?: Receipt, problem?: string, running: number, readers: Reader[]}} Activity */
/** @typedef {import("../standby.js").Site} Site */

const sitePrefix = "site "; // begins the reader name of a standby site
const silence = 10000; // milliseconds without a request after which a standby site counts as disconnected

/**
 * @param {Receipt | undefined} latest
 * @param {number} running
 */
function backupTiles(latest, running) {
  const copying = tile("In progress", count(running), "backups and copies to a standby site");
  if (!latest) return [tile("Latest backup", status("none recorded", "warn"), "Run quorate backup to make one."), copying];
  return [
    tile("Latest backup", `${age(latest.time)} ago`, moment(latest.time) + (latest.node ? `, from ${latest.node}` : "")),
    tile("Size", bytes(latest.bytes), `up to log entry ${count(latest.position)}`),
    tile("Location", el("span", { class: "path" }, latest.location || "streamed as an archive")),
    copying,
  ];
}

/**
 * During an upgrade, a load balancer can pass the request to a node of release 0.5, which answers only for itself.
 * @returns {Promise<{answers: Activity[], silent: string[], partial?: string}>}
 */
const memberBackups = () => get(["backups", "members"]).catch(async (e) => {
  if (e.status !== 404) throw e;
  const own = await get(["backups"]);
  return { answers: [own], silent: [], partial: `${own.node} is not upgraded yet, so only the log archives and standby sites that read from it are shown.` };
});

/** @param {Activity[]} answers */
function latestOf(answers) {
  const receipts = answers.flatMap((a) => a.latest ?? []);
  return receipts.sort((a, b) => (b.serial ?? 0) - (a.serial ?? 0) || Date.parse(b.time) - Date.parse(a.time))[0];
}

/**
 * Returns each reader once, with the node that has heard from it last.
 * @param {Activity[]} answers
 */
function readersOf(answers) {
  const all = answers.flatMap((a) => a.readers.map((r) => ({ ...r, node: a.node, silent: Date.parse(a.now) - Date.parse(r.lastContact) })));
  const last = new Map(all.sort((a, b) => b.silent - a.silent).map((r) => [r.name, r]));
  return [...last.values()].sort((a, b) => a.name.localeCompare(b.name));
}

/** @returns {import("../parts.js").View} */
export default function backups() {
  const [own, latest] = [el("div", { class: "tiles" }), el("div", { class: "tiles" })];
  const warnings = el("ul", { class: "warnings" });
  const promotion = hint();
  /** @type {Parameters<typeof table>[0]} */
  const progress = [
    { label: "Reads from", value: (r) => r.node },
    { label: "Log position", number: true, value: (r) => count(r.position) },
    { label: "Lag (entries)", number: true, value: (r) => count(r.behind) },
    { label: "Last contact", value: (r) => `${duration(r.silent / 1000)} ago` },
  ];
  const sites = table([
    { label: "Standby node", value: (r) => r.name.slice(sitePrefix.length) },
    { label: "State", value: (r) => r.silent < silence, cell: (r) => (r.silent < silence ? status("replicating", "good") : status("no contact", "bad")) },
    ...progress,
  ], { key: (r) => r.name, empty: "No standby site has replicated from this cluster in the last 24 hours." });
  const archives = table([{ label: "Backup directory", value: (r) => r.name }, ...progress],
    { key: (r) => r.name, empty: "No backup has archived the log in the last 24 hours." });
  const primary = el("div", {}, latest, el("h2", {}, "Log archives"), archives.root, el("h2", {}, "Standby site"), sites.root);
  primary.hidden = true;
  const root = el("section", { class: "backups" }, el("div", { class: "bar" }, el("h1", {}, "Backups and standby site")), warnings, own, primary, promotion);

  async function refresh() {
    /** @type {[{follows?: Site, succeeded?: {position: number, time: string}}, Awaited<ReturnType<typeof memberBackups>>]} */
    const [{ follows, succeeded }, { answers, silent, partial }] = await Promise.all([get(["site"]), memberBackups()]);
    const problems = [follows?.problem, partial, ...answers.map((a) => a.problem && `${a.node}: ${a.problem}`),
      ...silent.map((member) => `${member} does not answer, so log archives and standby sites that read from it are not shown.`)];
    update(warnings, ...problems.filter(Boolean).map((text) => el("li", {}, text)));
    update(own, ...(follows ? standbyTiles(follows) : []));
    own.hidden = !follows;
    primary.hidden = !!follows;
    update(latest, ...backupTiles(latestOf(answers), answers.reduce((sum, a) => sum + a.running, 0)));
    const readers = readersOf(answers);
    sites.fill(readers.filter((r) => r.name.startsWith(sitePrefix)));
    archives.fill(readers.filter((r) => !r.name.startsWith(sitePrefix)));
    promotion.textContent = follows ? "A standby site serves no clients and has no backups of its own. If the primary site is lost, run quorate site promote."
      : succeeded ? `This site was promoted on ${moment(succeeded.time)}, at log entry ${count(succeeded.position)} of the former primary site.` : "";
  }
  return { root, refresh };
}
