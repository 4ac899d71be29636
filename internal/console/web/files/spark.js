import { svg } from "./dom.js";
import { count } from "./format.js";

const kept = 60; // points of a line

/** Rates of counters, from the answers so far. */
export class Rates {
  #all = new Map();

  /** Notes counters, and returns their rates in a second. */
  note(name, counters) {
    const now = performance.now() / 1000;
    const before = this.#all.get(name) ?? { points: [] };
    let rates = counters.map(() => 0);
    if (before.counters && now > before.at) {
      // A new master counts from 0.
      rates = counters.map((c, i) => Math.max(0, (c - before.counters[i]) / (now - before.at)));
      before.points = [...before.points, rates].slice(-kept);
    }
    this.#all.set(name, { counters, at: now, points: before.points });
    return rates;
  }

  /** Returns the latest enqueue and dequeue rates as text. A rate needs two calls of note. */
  text(name) {
    const latest = this.#all.get(name)?.points.at(-1)?.map((rate) => count(Math.round(rate)));
    return latest ? `${latest[0]} in, ${latest[1]} out` : "Measuring …";
  }

  /** Draws what note has seen, a line for each counter. */
  line(name, label) {
    const points = this.#all.get(name)?.points ?? [];
    const most = Math.max(1, ...points.flat());
    const place = (v, i) => `${(i * 100) / (kept - 1)},${(19 - (v / most) * 18).toFixed(1)}`;
    return svg("svg", { class: "spark", viewBox: "0 0 100 20", preserveAspectRatio: "none", role: "img", "aria-label": label },
      [0, 1].map((c) => svg("polyline", { class: "line" + c, points: points.map((p, i) => place(p[c] ?? 0, i + kept - points.length)).join(" ") })));
  }
}
