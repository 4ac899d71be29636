// The running configuration of one node, with the result of `config check`.

import { allowed, el, to } from "../dom.js";
import { get } from "../api.js";
import { bytes, count } from "../format.js";
import { nodeChoice } from "../nodes.js";
import { table } from "../table.js";
import { requiresRole, choice, hint, searchField, status, tile, twoLines, update } from "../parts.js";

/** @typedef {{at?: string, setting: string, verdict: string, warning?: boolean, reason?: string}} Finding */
/** @typedef {{name: string, value?: string, default: string, from?: string, note?: string, loweredToBytes?: number}} Setting */
/** @typedef {{file?: string, summary: string[], settings: Setting[], findings: Finding[], files: {name: string, read: boolean, reason?: string}[]}} Configuration */

const maxRows = 500; // a configuration with many policies has thousands of findings

/** @param {Finding} f */
const needsAttention = (f) => !!f.warning || f.verdict === "ignored";

/** @param {Setting} s */
function valueInEffect(s) {
  if (s.loweredToBytes) return twoLines(status(bytes(s.loweredToBytes), "warn"), `lowered from ${s.value ?? s.default}, because the disk has less space`);
  return twoLines(s.from ? el("strong", {}, s.value) : s.default, s.note);
}

/**
 * @param {string[]} path
 * @param {Record<string, string>} query
 * @returns {import("../parts.js").View}
 */
export default function configuration(path, query) {
  if (!allowed("admin")) return requiresRole("Configuration", "admin");
  const state = { search: query.search ?? "", show: query.show ?? "" };
  /** @type {Configuration | undefined} */
  let loaded;
  const [file, tiles, summary, cut] = [el("small"), el("div", { class: "tiles" }), el("ul", { class: "card summary" }), hint()];
  const findings = table([
    { label: "Verdict", value: (f) => f.verdict + f.warning, cell: (f) => status(f.warning ? "warning" : f.verdict, needsAttention(f) ? "warn" : f.verdict === "honoured" ? "good" : "") },
    { label: "Setting", value: (f) => f.setting + f.at, cell: (f) => twoLines(el("code", {}, f.setting), f.at) },
    { label: "Reason", value: (f) => f.reason, cell: (f) => el("span", {}, f.reason) },
  ], { key: (f) => String(f.index), empty: "No findings to show." });
  const settings = table([
    { label: "Key", value: (s) => s.name, cell: (s) => el("code", {}, s.name) },
    { label: "Value", value: (s) => JSON.stringify(s), cell: valueInEffect },
    { label: "Set by", value: (s) => s.from ?? "default" },
    { label: "Default", value: (s) => s.default },
  ], { key: (s) => s.name, empty: "No settings to show." });
  const files = table([
    { label: "File", value: (f) => f.name },
    { label: "State", value: (f) => f.read, cell: (f) => status(f.read ? "read" : "not read", f.read ? "good" : "") },
    { label: "Reason", value: (f) => f.reason },
  ], { key: (f) => f.name, empty: "No files to show." });
  const node = nodeChoice();
  const fileSection = el("div", { hidden: true }, el("h2", {}, "Files in the configuration directory"), files.root);
  const root = el("section", { class: "configuration" }, el("div", { class: "bar" }, el("h1", {}, "Configuration ", file), node.root), tiles, summary,
    el("div", { class: "bar" }, searchField("Filter settings and findings", state.search, (search) => change({ search })),
      choice("Rows to show", { "": "Hide defaults and honoured lines", all: "Show everything" }, state.show, (show) => change({ show }))),
    el("h2", {}, "Result of ", el("code", {}, "config check")), findings.root, cut,
    el("h2", {}, "Effective settings"), settings.root,
    hint("Secrets appear as “…”. The page of a queue or topic shows its destination policy."), fileSection);

  /** @param {Partial<typeof state>} what */
  function change(what) {
    Object.assign(state, what);
    history.replaceState(null, "", to(path, state));
    if (loaded) draw(loaded);
  }

  /** @param {Configuration} c */
  function draw(c) {
    const text = state.search.toLowerCase();
    const all = state.show === "all" || text !== ""; // a search also finds defaults
    /** @param {object} row */
    const matches = (row) => Object.values(row).some((v) => typeof v === "string" && v.toLowerCase().includes(text));
    /** @param {string} verdict */
    const total = (verdict) => count(c.findings.filter((f) => f.verdict === verdict).length);
    const attention = c.findings.filter(needsAttention).length;
    file.textContent = c.file ?? "no file";
    update(tiles,
      tile("Check", attention ? status(`${count(attention)} to review`, "warn") : status("no warnings", "good"), "warnings and ignored settings"),
      tile("Honoured", total("honoured"), "same meaning as in ActiveMQ"), tile("Mapped", total("mapped"), "similar or stronger meaning"), tile("Ignored", total("ignored"), "no effect"));
    update(summary, ...c.summary.map((line) => el("li", {}, line)));
    const shown = c.findings.map((f, index) => ({ ...f, index })).filter((f) => (all || f.verdict !== "honoured" || f.warning) && matches(f))
      .sort((a, b) => Number(needsAttention(b)) - Number(needsAttention(a)));
    findings.fill(shown.slice(0, maxRows));
    cut.textContent = shown.length > maxRows ? `The table shows ${count(maxRows)} of ${count(shown.length)} findings. Use the filter to see the others.` : "";
    settings.fill(c.settings.filter((s) => (all || s.from || s.loweredToBytes) && matches(s)));
    files.fill(c.files.filter(matches));
    fileSection.hidden = !c.files.length;
  }
  return { root, refresh: async () => draw((loaded = await get(["configuration"], { on: await node.on() }))) };
}
