import { allowed, button, el, svg } from "../dom.js";
import { clusterStatus, get, Refused } from "../api.js";
import { age, bytes, count, duration } from "../format.js";
import { act } from "../act.js";
import { table } from "../table.js";
import { twoLines } from "../parts.js";
import { Rates } from "../spark.js";
import { clusterCharts, historySection, messageCharts } from "../history.js";
import { failoverTable } from "../failovers.js";
import { standbyTiles } from "../standby.js";
import { askTransfer, candidates } from "../transfer.js";

const rates = new Rates();

/** The nodes, and the master at a glance. */
export default function cluster() {
  const tiles = el("div", { class: "tiles" });
  const words = el("ul", { class: "warnings" });
  const picture = el("div", { class: "picture" });
  const facts = el("p", { class: "facts" });
  const checks = el("p", { class: "facts" });
  let here = ""; // the seat of the node that answers
  const members = table([
    { label: "Node", value: (m) => m.seat + version(m), cell: (m) => twoLines(m.seat, version(m)) },
    { label: "Role", value: state, cell: (m) => el("span", { class: "badge " + (working(m) ? m.role : "missing") }, state(m)) },
    { label: "Log position", value: (m) => count(m.position), number: true },
    { label: "Lag (entries)", value: (m) => (m.lag ? count(m.lag) : ""), number: true },
    { label: "Clients", value: clients, number: true },
    { label: "Connection", value: (m) => (m.seat === here ? "" : m.up ? "TLS" : "down") },
    { label: "Note", value: (m) => [m.damaged && "has damaged data", !m.diverged && m.unfit, m.silentForMillis > 2000 && m.silentForMillis < neverSeen && `no contact for ${duration(m.silentForMillis / 1000)}`].filter(Boolean).join("; ") },
  ], { key: (m) => m.seat, empty: "This node knows no members yet." });
  const failovers = failoverTable();
  const charts = historySection("History", ["cluster", "history"], [...messageCharts.slice(0, 2), ...clusterCharts]);
  const transfer = button("Transfer leadership …", () => act(root, askTransfer), { role: "admin" });
  const replication = el("div", {}, el("div", { class: "two" }, picture, el("div", {}, facts, checks, el("p", {}, transfer))), el("h2", {}, "Nodes"), members.root);
  const past = el("div", {}, el("h2", {}, "Recent failovers"), failovers.root, charts.root);
  const site = el("p", { class: "facts", hidden: true });
  const root = el("section", { class: "cluster" }, el("h1", {}, "Cluster"), words, tiles, site, replication, past);

  async function refresh() {
    const own = await get(["cluster"]);
    replication.hidden = past.hidden = !!own.site;
    site.hidden = !own.site;
    await (own.site ? showStandby(own) : showCluster(own));
  }

  function showStandby(s) {
    site.textContent = `${describeNode(s)} ${integrity(s.integrity ?? {}, s.damage?.problem)}`;
    tiles.replaceChildren(...standbyTiles(s.site));
    words.replaceChildren(...(s.notes ?? []).map((w) => el("li", {}, w)));
  }

  async function showCluster(own) {
    const s = own.role === "slave" ? await clusterStatus() : own;
    if (own.node !== s.node) s.notes = [...(s.notes ?? []), ...worries(own).filter((w) => !s.notes?.includes(w)).map((w) => `${own.node}: ${w}`)];
    const o = s.role !== "master" ? null : await get(["overview"]).catch((e) => {
      if (e instanceof Refused && e.status === 503) return null; // the master has just gone
      throw e;
    });
    facts.textContent = describeNode(s);
    checks.textContent = integrity(s.integrity ?? {}, s.damage?.problem);
    here = s.node;
    members.fill(s.members ?? []);
    transfer.disabled = !allowed("admin") || !candidates(s).length;
    failovers.fill(s.failovers ?? []);
    picture.replaceChildren(draw(s));
    tiles.replaceChildren(...(o ? overview(o) : []));
    words.replaceChildren(...worries(s, o).map((w) => el("li", {}, w)));
    await charts.refresh();
  }
  return { root, refresh };
}

function describeNode(s) {
  const role = s.site ? " is a standby" : ` has the role ${s.role} in term ${s.term}`;
  return `Node ${s.node} of broker ${s.broker}${role}. Uptime ${age(s.started)}, version ${s.version}.` + (s.site ? "" : ` Durability: ${s.guarantee}.`);
}

const version = (m) => (m.up ? `version ${m.version ?? "unknown"}` : "");
const neverSeen = 3.6e10; // a longer silence, in milliseconds, means that the last contact is unknown
const working = (m) => m.up && !m.diverged;
const progress = (m) => (m.obstacle ? "cannot catch up" : m.learning ? "catching up" : m.role);
const state = (m) => (m.vacant ? "vacant" : !m.up ? "missing" : m.diverged ? "diverged" : progress(m));

/**
 * Describes the client connections of a member.
 * @param {{edge?: string, role?: string, connections?: number}} m
 */
function clients(m) {
  if (m.edge === "closed" || m.edge === "drained") return m.edge;
  if (m.edge === "draining") return `${count(m.connections ?? 0)}, draining`;
  return m.edge || m.connections ? count(m.connections ?? 0) : "";
}

/** Describes the last scrub of this node and the last verification of the cluster. */
function integrity({ scrubbed, scrubDamaged, verification, attempt }, problem) {
  const repair = problem ? "not repaired yet" : "repaired";
  const scrub = scrubbed ? `${age(scrubbed)} ago, ${scrubDamaged ? `found damage in ${scrubDamaged.join(", ")} (${repair})` : "intact"}` : "none yet";
  const result = (v) => (v ? `${age(v.time)} ago, ${v.result}` : "none yet");
  return `Last scrub of this node: ${scrub}. Last verification of the replicas: ${result(verification)}.` + (attempt ? ` Last attempt: ${result(attempt)}.` : "");
}

/** Returns the warnings that no alert shows. */
function worries(s, o) {
  const noQuorum = s.notes?.[s.noteCodes?.indexOf("noQuorum")];
  const inAlert = (w) => s.alerts?.some((a) => a.severe) && (w === s.reason || w === noQuorum);
  return [
    ...(s.ready ? [] : [s.reason]), ...(s.notes ?? []),
    ...(s.members ?? []).filter((m) => m.obstacle && m.seat !== s.node).map((m) => `${m.seat} cannot catch up: ${m.obstacle}`),
    ...(o?.warnings ?? []).map((w) => w.message),
    ...(o?.blocked ?? []).map((b) => `${b.client || b.connection} has been blocked for ${age(b.since)} while sending to ${b.destination}: ${b.reason}`),
  ].filter((w, i, all) => w && all.indexOf(w) === i && !inAlert(w));
}

function overview(o) {
  rates.note("all", [o.enqueued, o.dequeued]);
  const tile = (label, value, ...more) => el("div", { class: "tile" }, el("span", {}, label), el("strong", {}, value), ...more);
  const share = (l) => el("progress", { max: l.limit || 1, value: l.used, title: `${bytes(l.used)} of ${bytes(l.limit)}` });
  return [
    tile("Pending messages", count(o.messages), el("small", {}, `${count(o.inFlight)} in flight`)),
    tile("Messages per second", rates.text("all"), rates.line("all", "Recent enqueue and dequeue rates")),
    tile("Queues, topics", `${count(o.queues)}, ${count(o.topics)}`),
    tile("Consumers, connections", `${count(o.consumers)}, ${count(o.connections)}`),
    tile("Store", bytes(o.store.used), share(o.store), o.bin.used > 0 && el("small", {}, `and ${bytes(o.bin.used)} in the bin`)),
    tile("Memory", bytes(o.memory.used), share(o.memory)),
  ];
}

/** Draws the nodes on a circle, with a line from each to the master. */
function draw(s) {
  const all = s.members?.length ? s.members : [{ seat: s.node, role: s.role, up: true, position: s.position }];
  const order = [...all].sort((a, b) => (b.seat === s.master) - (a.seat === s.master));
  const at = order.map((_, i) => [160 + (all.length > 1 ? 105 : 0) * Math.sin((2 * Math.PI * i) / all.length), 110 - (all.length > 1 ? 72 : 0) * Math.cos((2 * Math.PI * i) / all.length)]);
  const height = Math.max(216, ...at.map(([, y]) => y + 62)); // a name stands below its node
  const lines = order.slice(1).map((m, i) => svg("line", { class: "link " + (working(m) && s.master ? "up" : "down"), x1: at[0][0], y1: at[0][1], x2: at[i + 1][0], y2: at[i + 1][1] }));
  const nodes = order.map((m, i) => svg("g", { transform: `translate(${at[i]})` },
    svg("title", {}, `${m.seat}: ${state(m)}, position ${m.position}`),
    svg("circle", { r: 26, class: "node " + (working(m) ? m.role : "missing") }),
    svg("text", { y: 4 }, working(m) ? (m.role ?? "").slice(0, 8) : m.up ? "diverged" : "missing"),
    svg("text", { y: i || all.length === 1 ? 42 : -33, class: "name" }, m.seat.length > 24 ? "…" + m.seat.slice(-23) : m.seat)));
  return svg("svg", { viewBox: `0 -12 320 ${height}`, role: "img", "aria-label": order.map((m) => `${m.seat} is ${state(m)}`).join(", ") }, lines, nodes);
}
