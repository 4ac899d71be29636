import { el, to } from "../dom.js";
import { bytes, moment } from "../format.js";
import { locate } from "../message_place.js";
import { orMissing } from "../parts.js";
import { typed } from "../values.js";

/** One message, with its body as text, JSON, XML or hex. */
export default function message(path, query) {
  const { load, parents } = locate(path, query);
  const content = el("div");
  const root = el("section", {}, el("h1", {}, parents.flatMap(([label, href]) => [el("a", { href }, label), " / "]), "message"), content);
  async function refresh() {
    if (content.childElementCount) return; // it does not change
    const m = await load();
    const row = ([name, value]) => el("tr", {}, el("th", { scope: "row" }, name), el("td", {}, String(value)));
    const property = ({ name, type, text }) => el("tr", {}, el("th", { scope: "row" }, name), el("td", {}, text), el("td", {}, el("small", {}, type)));
    const delivery = m.consumed ? { "Sent by": m.sender, Consumed: moment(m.consumed), "Consumed by": m.consumer }
      : { JMSRedelivered: m.redelivered, "Failed deliveries": m.failures, "In flight to": m.consumer };
    const headers = { JMSMessageID: m.id, JMSDestination: m.destination, "Original destination": m.original, JMSTimestamp: moment(m.sent), JMSExpiration: moment(m.expires), JMSPriority: m.priority,
      JMSDeliveryMode: m.persistent ? "PERSISTENT" : "NON_PERSISTENT", JMSReplyTo: m.replyTo, JMSCorrelationID: m.correlationId, JMSType: m.type, JMSXGroupID: m.group, JMSXUserID: m.user,
      ...delivery, "Job ID": m.job?.name, "Next delivery": moment(m.job?.at), Size: bytes(m.size) };
    content.replaceChildren(
      el("p", {}, el("a", { href: to(["trace"], { id: m.id }) }, "Trace this message")),
      el("div", { class: "two" },
        el("div", {}, el("h2", {}, "Headers"), el("table", { class: "facts" }, Object.entries(headers).filter(([, v]) => v !== "" && v != null).map(row))),
        el("div", {}, el("h2", {}, "Properties"), el("table", { class: "facts" }, Object.entries(m.properties).map(typed).map(property)), !Object.keys(m.properties).length && el("p", { class: "empty" }, "None."))),
      body(m.body));
  }
  return orMissing({ root, refresh }, "This message is no longer here.");
}

function body(b) {
  const base64 = b.base64 ?? b.deflated;
  const raw = base64 ? Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)) : new TextEncoder().encode(b.text ?? "");
  const text = b.text ?? (b.map || b.list ? JSON.stringify(b.map ?? b.list, null, 2) : new TextDecoder().decode(raw));
  const ways = { Text: () => text, JSON: () => indentJSON(text), XML: () => indent(text), Hex: () => hex(raw) };
  const shown = el("pre", { tabindex: 0 });
  const buttons = Object.entries(ways).map(([name, make]) => el("button", { type: "button", onclick: () => show(name, make) }, name));
  function show(name, make) {
    buttons.forEach((x) => x.setAttribute("aria-pressed", x.textContent === name));
    try {
      shown.textContent = make();
    } catch {
      shown.textContent = `The body is not valid ${name}.`;
    }
  }
  const first = base64 ? "Hex" : isJSON(text) ? "JSON" : "Text";
  show(first, ways[first]);
  return el("div", {}, el("h2", {}, `Body (${b.kind})`), el("div", { class: "bar" }, buttons), shown);
}

/** Reports whether a text is a JSON object or array. */
function isJSON(text) {
  try {
    return /^\s*[[{]/.test(text) && Boolean(JSON.parse(text));
  } catch {
    return false;
  }
}

/** JSON with a line for each value. The values keep their spelling, because JavaScript would round long numbers. */
function indentJSON(text) {
  JSON.parse(text);
  let depth = 0;
  const line = () => "\n" + "  ".repeat(depth);
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[[{]\s*[\]}]|[[\]{},:]|\s+/g, (token) => {
    if (token === "[" || token === "{") return depth++, token + line();
    if (token === "]" || token === "}") return depth--, line() + token;
    return token === "," ? token + line() : token === ":" ? ": " : token.trim();
  });
}

/** XML with a line for each element. */
function indent(text) {
  if (new DOMParser().parseFromString(text, "application/xml").querySelector("parsererror")) throw new Error("no XML");
  let depth = 0;
  return text.replace(/>\s*</g, ">\n<").split("\n").map((line) => {
    if (/^<\//.test(line)) depth--;
    const out = "  ".repeat(Math.max(0, depth)) + line;
    if (/^<[^!?/]/.test(line) && !/\/>$|<\//.test(line)) depth++;
    return out;
  }).join("\n");
}

function hex(raw) {
  const lines = [];
  for (let i = 0; i < raw.length; i += 16) {
    const part = [...raw.subarray(i, i + 16)];
    const digits = part.map((b) => b.toString(16).padStart(2, "0")).join(" ").padEnd(47);
    lines.push(`${i.toString(16).padStart(8, "0")}  ${digits}  ${part.map((b) => (b > 31 && b < 127 ? String.fromCharCode(b) : ".")).join("")}`);
  }
  return lines.join("\n");
}
