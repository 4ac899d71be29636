import { button, el } from "../dom.js";
import { get, post } from "../api.js";
import { age, count } from "../format.js";
import { ask } from "../dialog.js";
import { act } from "../act.js";
import { table } from "../table.js";

/** Prepared branches of distributed transactions. */
export default function transactions() {
  const end = (t, how, label) => {
    const text = "This is a heuristic decision: it applies regardless of the outcome of the other branches. Check that outcome in the transaction manager first.";
    const submit = () => post(["transactions", t.name, how]).then(() => `${how === "commit" ? "Committed" : "Rolled back"} ${t.name}`);
    return act(root, () => ask(`${label} ${t.name}?`, { text, action: label, danger: true, submit }));
  };
  const t = table([
    { label: "XID", value: (x) => x.name }, { label: "Age", value: (x) => age(x.since) }, { label: "Messages sent", number: true, value: (x) => count(x.sends) }, { label: "Messages acknowledged", number: true, value: (x) => count(x.removes) },
    { label: "State", value: (x) => x.state || "prepared" },
    { label: "", value: (x) => x.state, cell: (x) => !x.state ? el("span", { class: "actions" }, button("Commit …", () => end(x, "commit", "Commit"), { role: "admin" }), button("Roll back …", () => end(x, "rollback", "Roll back"), { role: "admin", danger: true })) : el("span") },
  ], { key: (x) => x.name, empty: "No prepared transactions." });
  const root = el("section", {}, el("h1", {}, "Prepared transactions"), t.root);
  return { root, refresh: async () => t.fill((await get(["transactions"])) ?? []) };
}
