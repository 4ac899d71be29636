import { allowed, button, el } from "../dom.js";
import { ask as call, get, post, remove } from "../api.js";
import { bytes, count, duration, moment } from "../format.js";
import { ask } from "../dialog.js";
import { act } from "../act.js";
import { list } from "../list.js";

/** What was purged, removed or deleted, and can be brought back. */
export default function bin(path, query) {
  const about = (d) => (d.subscription ? `subscription ${d.subscription} of client ${d.client}` : d.destination.replace(/^queue:\/\//, ""));
  const back = (d) => act(view.root, async (say) => {
    say(`Restoring ${count(d.messages)} messages …`);
    const c = await post(["bin", d.id, "restore"]);
    return `Restored ${count(c.done)} message(s) to ${about(d)}`;
  });
  const forget = async (d) => {
    const text = `This deletes ${count(d.messages)} message(s) and frees their disk space. It cannot be undone.`;
    if (!await ask(`Permanently delete the ${d.how} messages of ${about(d)}?`, { text, action: "Delete permanently", danger: true })) return;
    await act(view.root, async () => {
      const { expected } = await call("DELETE", ["preview", "bin", d.id]); // a running removal still adds to its entry
      if (expected.done > d.messages) throw new Error(`Nothing was deleted, because the entry now has ${count(expected.done)} messages.`);
      await remove(["bin", d.id]);
    });
  };
  const actions = (d) => {
    const buttons = (role) => [button("Restore", () => back(d), { role }), button("Delete …", () => forget(d), { role, danger: true })];
    const cell = el("span", { class: "actions" }, ...buttons(d.how === "deleted" ? "admin" : "operator"));
    if (d.how !== "deleted" && allowed("operator") && !allowed("admin")) { // the entry also needs an admin if its origin was deleted later
      const [, kind, name] = d.destination.match(/^(.*?):\/\/(.*)/s);
      const origin = d.subscription ? get(["subscription"], { client: d.client, name: d.subscription }) : get([kind + "s", name]);
      origin.catch((e) => e.status === 404 && cell.replaceChildren(...buttons("admin")));
    }
    return cell;
  };
  const view = list(["bin"], query, {
    title: "Bin", empty: "No entries found. Purged, removed and deleted messages appear here.", key: (d) => d.id,
    columns: [
      { label: "Destination", value: about }, { label: "Operation", value: (d) => d.how }, { label: "Time", value: (d) => moment(d.at) }, { label: "User", value: (d) => d.user },
      { label: "Messages", number: true, value: (d) => count(d.messages) }, { label: "Size", number: true, value: (d) => bytes(d.bytes) },
      { label: "Expires in", value: (d) => duration((Date.parse(d.until) - Date.now()) / 1000) },
      { label: "", value: (d) => d.messages, cell: actions },
    ],
  });
  return view;
}
