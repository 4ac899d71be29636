// The cluster's changes of master.

import { count, duration, moment } from "./format.js";
import { status, twoLines } from "./parts.js";
import { table } from "./table.js";

/** @typedef {{at: string, term: number, master?: string, previous?: string, cause?: string, gapMillis: number, discarded?: number}} Failover */

/** @type {Record<string, [string, import("./parts.js").Tone, string]>} the label, the tone and the explanation of each cause */
const causes = {
  transfer: ["Transfer", "good", "by an operator"],
  stop: ["Stop", "good", "the master was stopped"],
  automatic: ["Automatic transfer", "good", "for a drain, a preferred node, a repair or a slow disk"],
  fault: ["Fault", "bad", "the master could not continue; see its log"],
  crash: ["Crash", "bad", "the master crashed, froze or lost its network"],
  quorum: ["Lost quorum", "bad", "too few nodes were connected"],
  restart: ["Restart", "warn", "there was no master when the new one started"],
};

/** @param {Failover} f */
const causeOf = (f) => causes[f.cause ?? ""] ?? ["Failover", "", ""];

/** @param {Failover} f */
function downtime(f) {
  const time = f.gapMillis < 10000 ? `${count(f.gapMillis)} ms` : duration(f.gapMillis / 1000);
  return f.cause === "restart" ? `at least ${time}` : time;
}

/** @param {Failover} f */
function cause(f) {
  const [label, tone, explanation] = causeOf(f);
  return f.discarded ? twoLines(status(label, "warn"), `${explanation}; ${count(f.discarded)} message(s) discarded`) : twoLines(status(label, tone), explanation);
}

/**
 * The text of a failover's mark in a chart.
 * @param {Failover} f
 */
export const describeFailover = (f) =>
  `Failover to ${f.master ?? "another node"} at ${moment(f.at).slice(11)} (${causeOf(f)[0].toLowerCase()}), ${downtime(f)} of downtime.`;

export const failoverTable = () => table([
  { label: "Time", value: (f) => moment(f.at) },
  { label: "Cause", value: (f) => f.cause, cell: cause },
  { label: "Previous master", value: (f) => f.previous ?? "unknown" },
  { label: "New master", value: (f) => f.master },
  { label: "Downtime", number: true, value: downtime },
], { key: (f) => f.at + f.term, empty: "No change of master is recorded." });
