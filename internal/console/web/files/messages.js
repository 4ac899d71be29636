import { button, el, to } from "./dom.js";
import { clusterStatus, get } from "./api.js";
import { age, bytes, count, moment } from "./format.js";
import { ask } from "./dialog.js";
import { act, confirmRemoval, inPortions } from "./act.js";
import { download, omissions } from "./download.js";
import { table } from "./table.js";

const page = 50;
const portion = 1000; // messages of one request, so that progress can be told

/** The messages of a queue, and what can be done to some or all of them. */
export function messages(path, query) {
  let selector = query.selector ?? "", text = query.text ?? "";
  let places = [""]; // where the pages so far begin
  let next = "";
  const t = table([
    { label: "Timestamp", value: (m) => m.place, cell: (m) => el("a", { href: to([...path, m.place]) }, moment(m.sent) || "view") },
    { label: "Message ID", value: (m) => m.id },
    { label: "Body", value: (m) => preview(m.body), cell: (m) => el("span", { class: "preview" }, preview(m.body)) },
    { label: "Size", number: true, value: (m) => bytes(m.size) },
    { label: "State", value: (m) => state(m) },
  ], { key: (m) => m.place, empty: "No messages found.", ticks: true });
  const input = (label, value, change) => el("input", { type: "search", value, placeholder: label, "aria-label": label, onchange: (e) => {
    change(e.target.value);
    places = [""];
    history.replaceState(null, "", to(path, { selector, text }));
    look();
  } });
  const damage = el("small");
  const meant = el("span", { class: "meant" });
  const back = button("Retry …", () => bulk("retry", "Retry", "(move back to the original destination)"), { role: "operator" });
  const turn = { before: button("Previous", () => { if (places.length > 1) places.pop(); look(); }), after: button("Next", () => { places.push(next); look(); }) };
  const root = el("div", {},
    el("div", { class: "bar titled" }, el("h2", {}, "Messages"), el("a", { href: to([...path, "consumed"]) }, "Consumed messages"),
      button("Download", () => act(root, (say) => download(path[1], [...path, "messages"], { selector, text }, say)), { title: "Save all matching messages as JSON lines" })),
    el("div", { class: "bar" },
      input("Selector, e.g. color = 'red'", selector, (v) => (selector = v)), input("Body contains", text, (v) => (text = v)),
      meant, button("Move …", () => bulk("move", "Move"), { role: "operator" }), button("Copy …", () => bulk("copy", "Copy"), { role: "operator" }), back,
      button("Remove …", () => bulk("remove", "Remove"), { role: "operator", danger: true })),
    t.root, el("p", { class: "pages" }, turn.before, " ", turn.after, " ", damage));
  const look = () => root.dispatchEvent(new Event("now"));
  let gone = false; // the last message that was ticked is not shown any more: that must not come to mean all others …
  let taken = false; // … unless it was this page that took it
  const tell = () => (meant.textContent = t.ticked.size ? `${count(t.ticked.size)} selected:` : gone ? "The selected messages are no longer available." : "All matching messages:");
  t.root.addEventListener("ticked", (e) => {
    taken &&= e.detail.gone;
    gone = e.detail.gone && !t.ticked.size && !taken;
    tell();
  });
  tell();

  /** Counts what is meant, asks, and does exactly that: what comes later is left alone. */
  async function bulk(what, label, how = "") {
    await act(root, async (say) => {
      if (gone) {
        gone = false;
        tell();
        throw new Error("The selected messages are no longer available. Select other messages, or press the button again to apply it to all matching messages.");
      }
      const filter = selector, ticked = [...t.ticked], { term } = await clusterStatus();
      const chosen = ticked.length ? { places: ticked } : await matching(filter, say);
      const n = chosen.places?.length ?? chosen.count;
      if (!n) throw new Error("No messages match.");
      const { count: _, ...selection } = chosen;
      const there = what === "move" || what === "copy", title = `${label} ${count(n)} ${n === 1 ? "message" : "messages"} of ${path[1]} ${how}`;
      const said = what === "remove" ? await confirmRemoval(title, { method: "POST", path: [...path, what], body: selection, action: label }) : await ask(title, {
        fields: there ? [{ name: "kind", label: "Destination type", options: ["queue", "topic"] }, { name: "name", label: "Destination name", required: true }] : [],
        action: label,
      });
      if (!said) return null;
      if (selection.selector && term !== (await clusterStatus()).term) { // a new master flags all messages as redelivered
        throw new Error("The master has changed, so the selector may now match other messages. Nothing was done: check the list and try again.");
      }
      if (there) selection.to = `${said.kind}://${said.name}`;
      taken = !!selection.places && what !== "copy";
      const whole = what === "copy" || selection.places; // a second portion would copy the same messages again
      return inPortions([...path, what], selection, { n, portion: whole ? n : portion, force: said.force }, say).catch((e) => {
        taken = false;
        throw e;
      });
    });
  }

  /** Takes the selector as an argument, because its field can change during the count. */
  async function matching(selector, say) {
    if (text) throw new Error("Select the messages first. The body filter applies only to the list, not to operations.");
    let found = { next: "" }, n = 0, upTo;
    do {
      found = await get([...path, "count"], { selector, after: found.next });
      upTo ??= found.upTo;
      n += found.messages;
      say(`Counting: ${count(n)} messages so far …`);
    } while (found.next);
    return { ...(selector ? { selector } : { all: true }), upTo, count: n };
  }

  async function refresh(queue) {
    back.hidden = !queue.deadLetters;
    const asked = places, from = places.at(-1);
    const found = await get([...path, "messages"], { after: from, limit: page, selector, text });
    if (asked !== places || from !== places.at(-1)) return; // another page is wanted by now
    next = found.next ?? "";
    if (next && !found.items.length && (selector || text)) { // a long search comes in parts: the page begins behind what was looked through
      places[places.length - 1] = next;
      look();
    }
    turn.before.disabled = places.length < 2;
    turn.after.disabled = !next;
    t.fill(found.items);
    damage.textContent = omissions(found).join(" ");
  }
  return { root, refresh };
}

export const preview = (b) => (b.text ?? (b.map || b.list ? JSON.stringify(b.map ?? b.list) : b.kind)).slice(0, 120);

export function state(m) {
  if (m.consumer) return `in flight to ${m.consumer}`;
  if (m.retryAt) return `redelivery in ${age(new Date(2 * Date.now() - Date.parse(m.retryAt)))}`;
  return m.failures ? `failed deliveries: ${m.failures}` : m.redelivered ? "redelivered" : "";
}
