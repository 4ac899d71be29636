// The destination policy that applies to a queue or a topic.

import { el } from "./dom.js";
import { get } from "./api.js";
import { table } from "./table.js";
import { choice, update } from "./parts.js";

/** @typedef {{pattern?: string, from?: string}} Entry */
/** @typedef {{name: string, value: string, default: string, from?: string}} Setting */
/**
 * @typedef {object} Explanation
 * @property {Entry} policy
 * @property {Entry[]} [otherPolicies]
 * @property {Entry} redeliveryPolicy
 * @property {Setting[] | null} settings
 * @property {Setting[] | null} limits
 * @property {{verb: string, other: string, when?: string, from?: string}[]} [routing]
 */

/** @param {Entry} e */
const entryText = (e) => `${e.pattern || "the default entry"} (${e.from})`;

/** @param {Setting} s */
const limitRow = (s) => ({ ...s, name: `${s.name === "a sender to what is full" ? "send when a limit is hit" : s.name} (all destinations)` });

/**
 * Creates the collapsed section that shows a policy.
 * @param {string} destination queue://NAME or topic://NAME
 * @returns {import("./parts.js").View}
 */
export function policySection(destination) {
  let show = "";
  /** @type {Explanation | undefined} */
  let loaded;
  const [entry, notes] = [el("small"), el("ul", { class: "notes" })];
  const settings = table([
    { label: "Attribute", value: (s) => s.name, cell: (s) => el("code", {}, s.name) },
    { label: "Value", value: (s) => s.value + s.from, cell: (s) => el(s.from ? "strong" : "span", {}, s.value) },
    { label: "Set by", value: (s) => s.from ?? "default" },
    { label: "Default", value: (s) => s.default },
  ], { key: (s) => s.name, empty: "All attributes have their default values." });
  const rows = choice("Attributes to show", { "": "Configured attributes", all: "All attributes" }, show, (value) => {
    show = value;
    if (loaded) draw(loaded);
  });
  const root = el("details", { class: "policy" }, el("summary", {}, el("h2", {}, "Policy ", entry)), notes, el("div", { class: "bar" }, rows), settings.root);

  /** @param {Explanation} x */
  function draw(x) {
    update(entry, el("span", {}, x.policy.from ? entryText(x.policy) : "no entry matches, so the defaults apply"));
    update(notes, ...[
      ...(x.otherPolicies ?? []).map((o) => `Also matches, but does not apply: ${entryText(o)}. Only one entry applies.`),
      ...(x.redeliveryPolicy.from ? [`Redelivery policy: ${entryText(x.redeliveryPolicy)}`] : []),
      ...(x.routing ?? []).map((r) => ["Routing:", r.verb, r.other, r.when, r.from && `(${r.from})`].filter(Boolean).join(" ")),
    ].map((text) => el("li", {}, text)));
    settings.fill([...(x.settings ?? []), ...(x.limits ?? []).map(limitRow)].filter((s) => show === "all" || s.from));
  }
  return { root, refresh: async () => draw((loaded = await get(["explain"], { destination }))) };
}
