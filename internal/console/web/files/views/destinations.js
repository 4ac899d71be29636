import { button, el, to } from "../dom.js";
import { get, post } from "../api.js";
import { age, bytes, count } from "../format.js";
import { ask } from "../dialog.js";
import { act } from "../act.js";
import { list } from "../list.js";
import { destinationLink, typedDestination } from "../names.js";
import { Invalid } from "../problem.js";
import { discard } from "../removal.js";
import { Rates } from "../spark.js";
import { sendTo } from "../send.js";
import { otherOutcomes } from "../balance.js";
import { historySection, messageCharts } from "../history.js";

const rates = new Rates();

/** @param {"queue" | "topic"} kind */
function createForm(kind) {
  return ask(`Create a ${kind}`, { fields: [{ name: "name", label: "Name", required: true }], action: "Create", submit: async ({ name }) => {
    const d = typedDestination(kind, name);
    if (d.kind !== kind) throw new Invalid("name", `This is the name of a ${d.kind}`);
    const exists = d.name && await get([kind + "s", d.name]).then(() => true, () => false);
    if (exists) throw new Invalid("name", `The ${kind} ${d.name} already exists`);
    await post([kind + "s"], { name });
    return { title: `Created the ${kind} ${d.name}`, link: destinationLink(d) };
  } });
}

/** The queues or the topics. */
export default function destinations([kind], query) {
  const one = kind.slice(0, -1);
  const queues = kind === "queues";
  const name = (d) => el("a", { href: to([kind, d.name]) }, d.name);
  const columns = [
    { label: "Name", sort: "name", value: (d) => d.name + (d.paused ? " (paused)" : ""), cell: (d) => el("span", {}, name(d), d.paused && el("span", { class: "badge" }, "paused"), d.deadLetters && el("span", { class: "badge" }, "DLQ")) },
    queues && { label: "Pending", sort: "messages", number: true, value: (d) => count(d.messages) },
    queues && { label: "Size", sort: "bytes", number: true, value: (d) => bytes(d.bytes) },
    queues && { label: "Oldest message", nowrap: true, value: (d) => age(d.oldest) },
    { label: "Consumers", sort: "consumers", number: true, value: (d) => count(d.consumers) },
    { label: "Enqueued", sort: "enqueued", number: true, value: (d) => count(d.enqueued) },
    { label: "Dequeued", sort: "dequeued", number: true, value: (d) => count(d.dequeued) },
    otherOutcomes,
    { label: "Message rates", value: (d) => d.tick, cell: (d) => rates.line(kind + d.name, `Enqueue and dequeue rates of ${d.name}`) },
    !queues && { label: "", value: () => "", cell: (d) => el("span", { class: "actions" },
      button("Send …", () => sendTo(view.root, [kind, d.name]), { role: "operator" }), button("Delete …", () => drop(d.name), { role: "admin", danger: true })) },
  ].filter(Boolean);
  const create = button(`New ${one} …`, () => act(view.root, () => createForm(one)), { role: "admin" });
  const drop = (name) => discard(view.root, `the ${one} ${name}`, { method: "DELETE", path: [kind, name], action: "Delete" });
  const view = list([kind], query, {
    columns, key: (d) => d.name, title: queues ? "Queues" : "Topics", empty: `No ${one}s found.`, actions: [create], sort: queues ? "-messages" : "name", more: queues ? { oldest: true } : {},
    seen: (all) => all.forEach((d) => {
      d.tick = performance.now();
      rates.note(kind + d.name, [d.enqueued, d.dequeued]);
    }),
  });
  if (!queues) return view;
  const charts = historySection("History of all destinations", ["cluster", "history"], messageCharts);
  view.root.append(charts.root);
  return { root: view.root, refresh: () => Promise.all([view.refresh(), charts.refresh()]) };
}
