// The charts of a queue or of the cluster, from the history that the node keeps.

import { el } from "./dom.js";
import { get } from "./api.js";
import { count, moment } from "./format.js";
import { chart, units } from "./chart.js";
import { describeFailover } from "./failovers.js";

/** @typedef {{name: string, label?: string, points: (number | null)[]}} Series */
/**
 * @typedef {object} History
 * @property {string} start
 * @property {number} intervalSeconds
 * @property {Series[]} series
 * @property {import("./failovers.js").Failover[]} failovers
 * @property {boolean} recorded
 * @property {number} recordedQueues
 * @property {number} totalQueues
 */
/**
 * @typedef {object} Definition
 * @property {string} title
 * @property {import("./chart.js").Unit} unit
 * @property {Record<string, string>} lines the label of each metric; empty if its series have their own labels
 * @property {string} [none] the note for a chart without lines
 * @property {(points: (number | null)[], times: number[]) => string} [describe] returns a note about the first line
 */

/** @type {Definition[]} */
export const messageCharts = [
  { title: "Pending messages", unit: units.count, lines: { pending: "Pending" }, describe: describeBacklog },
  { title: "Enqueue and dequeue rates", unit: units.rate, lines: { enqueueRate: "Enqueued", dequeueRate: "Dequeued" } },
  { title: "Exits by reason", unit: units.rate, lines: { exitRate: "" }, none: "No message has left in this range." },
  { title: "Age of the oldest message", unit: units.age, lines: { oldestAge: "Age" } },
  { title: "Consumers", unit: units.count, lines: { consumers: "Consumers" } },
];

/** @type {Definition[]} */
export const clusterCharts = [
  { title: "Commit latency", unit: units.latency, lines: { commitLatencyMean: "Mean", commitLatencyP99: "99th percentile" }, none: "Nothing was committed in this range." },
  { title: "Replication lag", unit: units.latency, lines: { replicationLag: "" }, none: "No slave was connected in this range." },
  { title: "Free disk space", unit: units.bytes, lines: { diskFree: "" } },
  { title: "Disk usage", unit: units.bytes, lines: { storeUsed: "Store", tempUsed: "Temporary store" } },
  { title: "Memory of the master", unit: units.bytes, lines: { processMemory: "Process", messageMemory: "Messages" } },
];

const ranges = { "10m": "10 minutes", "1h": "1 hour", "24h": "24 hours" };
const refreshMillis = 3000; // less than the sampling interval

/**
 * Says when the current backlog began: at the last point that was near the lowest depth.
 * @param {(number | null)[]} points
 * @param {number[]} times
 */
function describeBacklog(points, times) {
  const known = points.flatMap((depth, i) => (depth == null ? [] : [{ depth, time: times[i] }]));
  const latest = known.at(-1)?.depth ?? 0;
  const lowest = Math.min(...known.map((p) => p.depth));
  if (latest < 2 * lowest + 10) return "";
  let i = known.findLastIndex((p) => p.depth <= lowest + (latest - lowest) / 20);
  while (i > 0 && known[i - 1].depth < known[i].depth) i--;
  if (i === 0 && lowest > 0) return `The backlog began before ${moment(known[0].time * 1000)}.`;
  return `The backlog began at about ${moment(known[i + 1].time * 1000)}.`;
}

/**
 * Explains which queues have a history.
 * @param {History} h
 */
function describeCoverage(h) {
  if (h.recordedQueues >= h.totalQueues) return h.recorded ? "" : "The history of this queue begins with the next sample.";
  const limit = `To limit its memory, the master keeps the history of the ${count(h.recordedQueues)} queues with the most backlog and traffic, out of ${count(h.totalQueues)}.`;
  return `${limit} ${h.recorded ? "The totals count all queues." : "This queue has no history. It gets one when it is more than twice as busy as one of those queues."}`;
}

/**
 * Creates a section with a range selector and charts. All pages share the selected range.
 * @param {string} title
 * @param {string[]} path of the history in the API
 * @param {Definition[]} definitions
 * @returns {{root: HTMLElement, refresh: () => Promise<void>}}
 */
export function historySection(title, path, definitions) {
  let range = Object.keys(ranges).find((r) => r === localStorage.getItem("range")) ?? "10m";
  let fetched = -Infinity;
  const charts = definitions.map((d) => chart(d.title, d.unit));
  const grid = el("div", { class: "charts" }, ...charts.map((c) => c.root));
  const coverage = el("p", { class: "coverage" });
  const key = el("small", { class: "failover-key", hidden: true }, "Failover");
  const buttons = Object.entries(ranges).map(([name, label]) => el("button", { type: "button", "data-range": name, onclick: () => select(name) }, label));
  const root = el("div", { class: "history" },
    el("div", { class: "bar" }, el("h2", {}, title), key, el("span", { class: "ranges", role: "group", "aria-label": "Range of the charts" }, ...buttons)), coverage, grid);
  const markRange = () => buttons.forEach((b) => b.setAttribute("aria-pressed", String(b.dataset.range === range)));
  markRange();

  /** @param {string} name */
  function select(name) {
    localStorage.setItem("range", (range = name));
    markRange();
    fetched = -Infinity;
    root.dispatchEvent(new Event("now", { bubbles: true }));
  }

  /** @param {History} h */
  function show(h) {
    const start = Date.parse(h.start) / 1000;
    const times = h.series[0]?.points.map((_, i) => start + i * h.intervalSeconds) ?? [];
    const marks = h.failovers.map((f) => ({ time: Date.parse(f.at) / 1000, text: describeFailover(f) }));
    coverage.textContent = describeCoverage(h) || (times.length ? "" : "There are no samples in this range yet.");
    key.hidden = !marks.length || !times.length;
    grid.hidden = !times.length;
    Object.assign(root.dataset, { range, start: h.start });
    if (!times.length) return;
    // A node has the same color in all charts. The reason "acknowledged" sorts first.
    const nodes = [...new Set(h.series.filter((s) => s.label && s.name !== "exitRate").map((s) => s.label))].sort();
    definitions.forEach((d, i) => {
      const lines = Object.entries(d.lines).flatMap(([name, label]) => h.series.filter((s) => s.name === name).map((s) => ({ label: s.label ?? label, points: s.points })))
        .map((line, n) => ({ ...line, color: nodes.includes(line.label) ? nodes.indexOf(line.label) : n }));
      charts[i].show({ times, lines, marks, note: lines.length ? d.describe?.(lines[0].points, times) : d.none });
    });
  }

  async function refresh() {
    if (performance.now() - fetched < refreshMillis) return;
    const asked = range;
    const h = await get(path, { range });
    if (asked !== range) return;
    fetched = performance.now();
    show(h);
  }
  return { root, refresh };
}
