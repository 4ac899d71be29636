import { button, el } from "../dom.js";
import { ask as call, get } from "../api.js";
import { bytes, moment } from "../format.js";
import { ask } from "../dialog.js";
import { act, discard } from "../act.js";
import { table } from "../table.js";

const page = 100;

/** Messages that wait for their time. */
export default function scheduled() {
  let places = [{}];
  let last = null;
  const drop = (j) => discard(root, `Remove ${j.name}?`, { method: "DELETE", path: ["scheduled", j.name], action: "Remove" });
  const move = async (j) => {
    const said = await ask(`Reschedule ${j.name}`, { fields: [{ name: "at", label: "Delivery time (your time zone)", type: "datetime-local", value: moment(j.at).slice(0, 16).replace(" ", "T"), required: true }], action: "Reschedule" });
    if (said) await act(root, async () => void (await call("PUT", ["scheduled", j.name], { body: { at: new Date(said.at).toISOString() } })));
  };
  const t = table([
    { label: "Next scheduled time", value: (j) => moment(j.at) }, { label: "Job ID", value: (j) => j.name }, { label: "Destination", value: (j) => j.destination }, { label: "Size", number: true, value: (j) => bytes(j.bytes) },
    { label: "Repeat", value: (j) => (j.cron ? `cron ${j.cron}` : j.left ? `every ${j.period}, ${j.left < 0 ? "indefinitely" : `${j.left} more time(s)`}` : "") },
    { label: "", value: (j) => j.at, cell: (j) => el("span", { class: "actions" }, button("Reschedule …", () => move(j), { role: "operator" }), button("Remove …", () => drop(j), { role: "operator", danger: true })) },
  ], { key: (j) => j.name, empty: "No scheduled messages." });
  const turn = (what) => () => { what(); root.dispatchEvent(new Event("now")); };
  const before = button("Previous", turn(() => places.length > 1 && places.pop())), after = button("Next", turn(() => places.push({ due: last.due, id: last.id })));
  const root = el("section", {}, el("h1", {}, "Scheduled messages"), t.root, el("p", { class: "pages" }, before, " ", after));
  async function refresh() {
    const jobs = await get(["scheduled"], { ...places.at(-1), limit: page });
    last = jobs.at(-1);
    before.disabled = places.length < 2;
    after.disabled = !last || !(await get(["scheduled"], { due: last.due, id: last.id, limit: 1 })).length; // large jobs shorten a page
    t.fill(jobs);
  }
  return { root, refresh };
}
