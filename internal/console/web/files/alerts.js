// What every view shows about the cluster: the node that serves the page, and the conditions that affect clients.

import { el } from "./dom.js";
import { get, Refused } from "./api.js";
import { update } from "./parts.js";

/** @typedef {{code: string, severe?: boolean, effect: string, cause?: string, remedy: string}} Alert */

/** @type {Alert} */
const unreachable = {
  code: "unreachable", severe: true, effect: "This page cannot reach its node, and keeps trying.",
  remedy: "The other nodes may still serve the clients. Open the console of another node, or run quorate cluster status there.",
};

/** @param {Alert} a */
const banner = (a) => el("div", { class: `alert ${a.code} ${a.severe ? "severe" : ""}` },
  el("strong", {}, a.effect), a.cause ? el("span", {}, " ", a.cause) : null, el("p", {}, a.remedy));

/**
 * @param {HTMLElement} root receives the alerts
 * @param {{broker: HTMLElement, node: HTMLElement}} header
 * @returns {() => Promise<void>} refreshes both
 */
export function clusterAlerts(root, header) {
  /** @returns {Promise<Alert[]>} */
  async function read() {
    const own = await get(["cluster"]);
    update(header.broker, new Text(own.broker));
    update(header.node, new Text(`served by ${own.node} (${own.site ? "standby" : own.role})`));
    if (own.role !== "slave") return own.alerts ?? [];
    return (await get(["cluster"], { on: "master" }).catch(() => own)).alerts ?? []; // only the master knows the bridges
  }

  /** @param {unknown} e */
  const unanswered = (e) => (e instanceof Refused && e.status < 500 ? [] : [unreachable]); // jetty.xml may deny the request
  return async () => update(root, ...(await read().catch(unanswered)).map(banner));
}
