// One time series chart with its legend. The library uPlot draws it.

import uPlot from "./lib/uplot/uPlot.esm.js";
import { el } from "./dom.js";
import { bytes, duration, moment } from "./format.js";

/** @typedef {{label: string, color: number, points: (number | null)[]}} Line */
/** @typedef {{time: number, text: string}} Mark A failover. The time is in seconds since 1970. */
/** @typedef {{times: number[], lines: Line[], marks: Mark[], note?: string}} Content */
/** @typedef {{format: (value: number) => string, least: number, steps?: number[]}} Unit least is the smallest top of the axis. */

/** @type {any} */
const Plot = uPlot;
const height = 150;
const colors = 8; // chart.css defines --series0 to --series7
const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** @type {(base: number, powers: number, factors: number[]) => number[]} */
const multiples = (base, powers, factors) => Array.from({ length: powers }, (_, i) => factors.map((f) => f * base ** i)).flat();

/** @param {number} seconds */
function time(seconds) {
  if (seconds >= 60) return duration(seconds);
  return seconds >= 1 || seconds === 0 ? `${short.format(seconds)} s` : `${short.format(seconds * 1000)} ms`;
}

/** @type {Record<string, Unit>} */
export const units = {
  count: { format: (n) => whole.format(n), least: 4, steps: multiples(10, 12, [1, 2, 5]) },
  rate: { format: (n) => `${n >= 100 ? whole.format(n) : short.format(n)}/s`, least: 1 },
  age: { format: time, least: 10, steps: [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200, ...multiples(10, 5, [86400, 172800, 432000])] },
  latency: { format: time, least: 0.001 },
  bytes: { format: bytes, least: 1024, steps: multiples(2, 60, [1]) },
};

/**
 * Creates a chart. The legend shows the values under the pointer, or else the latest values.
 * @param {string} title
 * @param {Unit} unit
 * @returns {{root: HTMLElement, show: (content: Content) => void}}
 */
export function chart(title, unit) {
  const when = el("small");
  const area = el("div", { class: "plot", role: "img" });
  const legend = el("div", { class: "legend" });
  const note = el("p", { class: "note" });
  const probe = el("span", { hidden: true });
  const root = el("figure", { class: "chart", "data-title": title }, el("figcaption", {}, el("strong", {}, title), when), area, legend, note, probe);
  /** @type {Content} */
  let content = { times: [], lines: [], marks: [] };
  /** @type {any} */
  let plot;
  /** @type {HTMLElement[]} */
  let values = [];
  let drawn = ""; // identifies the lines that plot was created for
  /** @type {Set<string>} */
  const switchedOff = new Set();

  /**
   * Resolves a color of the current theme, because a canvas cannot use CSS variables.
   * @param {string} name
   */
  function color(name) {
    probe.style.color = `var(--${name})`;
    return getComputedStyle(probe).color;
  }

  /** @param {any} u */
  function drawMarks(u) {
    const { ctx, bbox } = u;
    ctx.save();
    ctx.strokeStyle = ctx.fillStyle = color("bad");
    ctx.lineWidth = devicePixelRatio;
    ctx.setLineDash([4 * devicePixelRatio, 3 * devicePixelRatio]);
    for (const mark of content.marks) {
      const x = Math.min(u.valToPos(mark.time, "x", true), bbox.left + bbox.width);
      ctx.beginPath();
      ctx.moveTo(x, bbox.top);
      ctx.lineTo(x, bbox.top + bbox.height);
      ctx.stroke();
    }
    ctx.restore();
  }

  function fillLegend() {
    const { times, lines, marks } = content;
    /** @type {number | null} */
    const pointed = plot?.cursor.idx ?? null;
    // The last point is empty until its first sample arrives.
    const at = pointed ?? times.length - (lines.some((l) => l.points.at(-1) != null) ? 1 : 2);
    when.textContent = pointed == null ? "" : moment(times[at] * 1000);
    lines.forEach(({ points }, i) => (values[i].textContent = points[at] == null ? "–" : unit.format(points[at])));
    const reach = (times[times.length - 1] - times[0]) / 60;
    const near = pointed == null ? [] : marks.filter((m) => Math.abs(m.time - times[at]) <= reach);
    note.textContent = near.length ? near.map((m) => m.text).join(" ") : (content.note ?? "");
  }

  /** @type {(line: Line, i: number) => HTMLElement} */
  function legendEntry(line, i) {
    const entry = el("button", { type: "button", title: "Show or hide this line", "aria-pressed": String(!switchedOff.has(line.label)), onclick: () => {
      const show = switchedOff.delete(line.label);
      if (!show) switchedOff.add(line.label);
      entry.setAttribute("aria-pressed", String(show));
      plot.setSeries(i + 1, { show });
    } }, el("i"), line.label, " ", values[i]);
    entry.style.setProperty("--series", `var(--series${line.color % colors})`);
    return entry;
  }

  /** @param {(number | null)[][]} data */
  function create(data) {
    plot?.destroy();
    values = content.lines.map(() => el("b"));
    legend.replaceChildren(...content.lines.map(legendEntry));
    const axis = { stroke: () => color("soft"), font: "11px system-ui, sans-serif", grid: { stroke: () => color("line"), width: 1 }, ticks: { show: false } };
    /** @type {(n: number) => string} */
    const tick = (n) => (n >= 10000 && (unit === units.count || unit === units.rate) ? compact.format(n) + (unit === units.rate ? "/s" : "") : unit.format(n));
    plot = new Plot({
      width: area.clientWidth, height, padding: [8, 14, 0, 0], legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false }, sync: { key: "history", setSeries: false } },
      scales: { y: { range: (/** @type {any} */ _, /** @type {number} */ _min, /** @type {number} */ max) => [0, Math.max(unit.least, (max ?? 0) * 1.1)] } },
      axes: [
        { ...axis, size: 24, space: 56, values: (/** @type {any} */ _, /** @type {number[]} */ all) => all.map((t) => moment(t * 1000).slice(11, 16)), incrs: [60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 14400, 21600, 43200] },
        { ...axis, size: 62, space: 26, gap: 2, values: (/** @type {any} */ _, /** @type {number[]} */ all) => all.map(tick), ...(unit.steps && { incrs: unit.steps }) },
      ],
      series: [{}, ...content.lines.map((line, i) => {
        const stroke = () => color(`series${line.color % colors}`);
        const fill = content.lines.length === 1 ? () => stroke().replace(")", ", 0.12)") : undefined;
        const width = i === 0 && content.lines.length > 1 ? 3.5 : 1.75; // keeps the first line visible below an equal one
        return { show: !switchedOff.has(line.label), stroke, fill, width, points: { show: false, size: 5, fill: stroke, filter: isolated } };
      })],
      hooks: { draw: [drawMarks], setCursor: [fillLegend] },
    }, data, area);
  }

  /** @param {Content} next */
  function show(next) {
    if (!root.isConnected) return;
    content = next;
    const data = [next.times, ...next.lines.map((l) => l.points)];
    const lines = JSON.stringify(next.lines.map((l) => [l.label, l.color]));
    if (lines === drawn) plot.setData(data);
    else create(data);
    drawn = lines;
    root.dataset.marks = String(next.marks.length);
    const peaks = next.lines.map((l) => `${l.label}: at most ${unit.format(Math.max(0, ...l.points.map((p) => p ?? 0)))}`);
    area.setAttribute("aria-label", [title, ...peaks].join(". "));
    fillLegend();
  }

  // The theme changes with the console's button or with the system's setting. A view has no end
  // event, so the chart releases its listeners when its size shows that it has left the page.
  const repaint = () => plot?.redraw(false);
  const system = matchMedia("(prefers-color-scheme: dark)");
  const theme = new MutationObserver(repaint);
  const size = new ResizeObserver(() => {
    if (root.isConnected) {
      system.addEventListener("change", repaint);
      theme.observe(document.documentElement, { attributeFilter: ["data-theme"] });
      if (area.clientWidth > 0) plot?.setSize({ width: area.clientWidth, height });
      return;
    }
    system.removeEventListener("change", repaint);
    theme.disconnect();
    size.disconnect();
    plot?.destroy();
  });
  size.observe(area);
  return { root, show };
}

/**
 * Returns the indexes of the points between two gaps, which a line cannot show.
 * @param {any} plot
 * @param {number} series
 */
function isolated(plot, series) {
  /** @type {(number | null)[]} */
  const points = plot.data[series];
  return points.flatMap((p, i) => (p != null && points[i - 1] == null && points[i + 1] == null ? [i] : []));
}
