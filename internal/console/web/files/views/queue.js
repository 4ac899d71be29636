import { button, el } from "../dom.js";
import { get, post } from "../api.js";
import { age, bytes, count, localTimes, moment } from "../format.js";
import { act } from "../act.js";
import { orMissing } from "../parts.js";
import { discard } from "../removal.js";
import { table } from "../table.js";
import { deadLetterSection } from "../dead_letters.js";
import { policySection } from "../policy.js";
import { producerSection } from "../producers.js";
import { Rates } from "../spark.js";
import { sendTo } from "../send.js";
import { messages } from "../messages.js";
import { balanceSection } from "../balance.js";
import { historySection, messageCharts } from "../history.js";
import { closeConnection } from "./connections.js";

const rates = new Rates();

/** One queue: what it does, why it does not, and what is in it. */
export default function queue([, name], query) {
  const path = ["queues", name];
  const badges = el("span");
  const tiles = el("div", { class: "tiles" });
  const why = el("div", { class: "why" });
  const pause = button("", () => setPaused(!paused), { role: "operator" });
  let paused = false;
  const consumers = table([
    { label: "Consumer", value: (c) => c.id },
    { label: "Client", value: (c) => c.client },
    { label: "Selector", value: (c) => c.selector },
    { label: "Prefetch", number: true, value: (c) => count(c.prefetch) },
    { label: "In flight", number: true, value: (c) => count(c.inFlight) },
    { label: "Held for", value: (c) => age(c.oldest) },
    { label: "Acknowledged", number: true, value: (c) => count(c.dequeued) },
    { label: "Last acknowledgement", value: (c) => (c.lastAck ? `${age(c.lastAck)} ago, at ${moment(c.lastAck)}` : "never") },
  ], { key: (c) => c.id, empty: "This queue has no consumers." });
  const content = messages(path, query);
  const producers = producerSection(name);
  const balance = balanceSection();
  const charts = historySection("History", [...path, "history"], messageCharts);
  const root = el("section", {},
    el("div", { class: "bar" }, el("h1", {}, el("a", { href: "#/queues" }, "Queues"), " / ", name, " ", badges),
      button("Send …", () => sendTo(root, path), { role: "operator" }), pause,
      button("Purge …", purge, { role: "operator", danger: true }), button("Delete …", drop, { role: "admin", danger: true })),
    tiles, el("h2", {}, "Diagnosis"), why, content.root, el("h2", {}, "Consumers"), consumers.root, producers.root, charts.root, balance.root);

  const deadLetters = deadLetterSection(path, () => root.dispatchEvent(new Event("now")));
  const policy = policySection("queue://" + name);
  tiles.after(deadLetters.root);
  root.append(policy.root);

  function purge() {
    return discard(root, `the queue ${name}`, { method: "POST", path: [...path, "purge"], action: "Purge", text: "A purge ignores the filters of the list." });
  }
  function drop() {
    return discard(root, `the queue ${name}`, { method: "DELETE", path, action: "Delete", next: "#/queues" });
  }
  function setPaused(wanted) {
    const result = wanted ? { title: `Paused the queue ${name}`, text: "Its consumers get no messages until you resume it." } : `Resumed the queue ${name}`;
    return act(root, () => post([...path, wanted ? "pause" : "resume"]).then(() => result));
  }

  /** What helps against a reason, where the console can do it. */
  function remedies(r, clients) {
    const end = (id) => {
      const client = clients.find((c) => c.connection === id)?.client ?? id;
      return button(`Close the connection of ${short(client)} …`, () => closeConnection(root, id, client), { role: "admin", danger: true });
    };
    return [
      r.code === "paused" && button("Resume the queue", () => setPaused(false), { role: "operator" }),
      ...(r.connections ?? []).map(end),
      r.code === "transaction" && el("a", { href: "#/transactions" }, "View transactions"),
    ].filter(Boolean);
  }

  async function refresh() {
    const [q, reasons, clients] = await Promise.all([get(path), get([...path, "why"]), get([...path, "consumers"]), policy.refresh()]);
    deadLetters.refresh(q);
    paused = q.paused;
    pause.textContent = paused ? "Resume" : "Pause";
    badges.replaceChildren(...[q.paused && "paused", q.deadLetters && "DLQ"].filter(Boolean).map((b) => el("span", { class: "badge" }, b)));
    rates.note(name, [q.enqueued, q.dequeued]);
    const tile = (label, value, ...more) => el("div", { class: "tile" }, el("span", {}, label), el("strong", {}, value), ...more);
    tiles.replaceChildren(
      tile("Pending messages", count(q.messages), el("small", {}, `${count(q.inFlight)} in flight`)),
      tile("Messages per second", rates.text(name), rates.line(name, "Recent enqueue and dequeue rates")),
      tile("Oldest message", q.oldest ? age(q.oldest) : "–"),
      tile("Size", bytes(q.bytes)));
    tell(reasons, clients);
    consumers.fill(clients);
    await Promise.all([producers.refresh(), charts.refresh(), balance.fill(q.balance), content.refresh(q)]);
  }

  /** Shows the reasons. Those that stay the same are left alone, and a button that has the focus keeps it. */
  function tell(reasons, clients) {
    const now = JSON.stringify(reasons);
    if (why.dataset.shown === now) return;
    why.dataset.shown = now;
    const focus = why.contains(document.activeElement) ? document.activeElement.textContent : null;
    why.replaceChildren(...reasons.map((r, i) => el("div", { class: "reason " + r.code },
      el("strong", {}, i === 0 ? sentence(r.text) : "Also: " + r.text), r.evidence && el("ul", {}, r.evidence.map((e) => el("li", {}, localTimes(e)))), r.remedy && r.code !== "paused" && el("p", {}, "→ " + r.remedy), el("p", { class: "actions" }, remedies(r, clients)))));
    [...why.querySelectorAll("button")].find((b) => b.textContent === focus)?.focus();
  }
  return orMissing({ root, refresh }, "This queue does not exist. If it was deleted, its messages may be in the bin.");
}

const short = (id) => (id.length > 40 ? "…" + id.slice(-39) : id);
const sentence = (text) => text[0].toUpperCase() + text.slice(1);
