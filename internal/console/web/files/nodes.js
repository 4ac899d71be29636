// Behind a load balancer each request reaches another node, so a page about one node has to name it.

import { el } from "./dom.js";
import { clusterStatus } from "./api.js";
import { choice } from "./parts.js";

let chosen = ""; // for all such pages

/**
 * Returns the menu of the nodes, and a function that gives the API's parameter "on". The default is the master.
 */
export function nodeChoice() {
  const root = el("span");
  let name = "";
  async function on() {
    const s = await clusterStatus();
    /** @type {string[]} */
    const members = (s.members ?? []).map((/** @type {{seat: string}} */ m) => m.seat);
    if (name && !chosen && s.role === "master" && s.node !== name && root.isConnected) dispatchEvent(new Event("hashchange"));
    if (name || members.length < 2) return name;
    name = members.includes(chosen) ? chosen : s.node;
    root.replaceChildren(choice("Node", Object.fromEntries(members.map((member) => [member, `Node ${member}`])), name, (member) => {
      chosen = member;
      dispatchEvent(new Event("hashchange"));
    }));
    return name;
  }
  return { root, on };
}
