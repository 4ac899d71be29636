// The state of a standby site.

import { count, duration } from "./format.js";
import { status, tile } from "./parts.js";

/** @typedef {{leader?: string, last: number, behind: number, behindMillis: number, fetching?: boolean, problem?: string, unknown?: boolean}} Site */

/** @param {Site} site */
export function standbyTiles(site) {
  const state = site.fetching ? status("copying a checkpoint", "warn") : site.unknown ? status("not replicating", "bad") : status("replicating", "good");
  return [
    tile("This node is a standby", state, site.leader && `of ${site.leader}`),
    tile("Lag", site.unknown ? "unknown" : duration(site.behindMillis / 1000), `${site.unknown ? "at least " : ""}${count(site.behind)} log entries`),
    tile("Primary's log position", count(site.last)),
  ];
}
