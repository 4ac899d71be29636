// The messages of a queue, and the actions on some or all of them.

import { button, el, to } from "./dom.js";
import { count } from "./format.js";
import { act } from "./act.js";
import { bulk, labels, matching } from "./bulk.js";
import { download } from "./download.js";
import { consumedLink, contentColumns, messageList, sentColumn, stateColumn } from "./message_list.js";

/**
 * @param {string[]} path of the queue
 * @param {Record<string, string>} query
 * @returns {{root: HTMLElement, refresh: (queue: {deadLetters: boolean}) => Promise<void>}}
 */
export function messages(path, query) {
  const name = path[1], route = [...path, "messages"];
  const meant = el("span", { class: "meant" });
  const offer = (/** @type {import("./bulk.js").Operation} */ operation) =>
    button(`${labels[operation]} …`, () => apply(operation), { role: "operator", danger: operation === "remove" });
  const retry = offer("retry");
  const list = messageList(path, query, {
    route, columns: [sentColumn, ...contentColumns((m) => to([...path, m.place])), stateColumn],
    actions: el("div", { class: "bar" }, meant, offer("move"), offer("copy"), retry, offer("remove")),
  });
  const { ticked } = list.rows;
  const root = el("div", {},
    el("div", { class: "bar titled" }, el("h2", {}, "Messages"),
      el("a", { href: to(["scheduled"], { destination: `queue://${name}` }) }, "Scheduled messages"), consumedLink(path),
      button("Download", () => act(root, (say) => list.withFilters((filters) => download(name, route, filters, say))), { title: "Save all matching messages as JSON lines" })),
    list.root);

  let gone = false; // the last ticked message has left the list, which must not come to mean all the others
  /** @param {boolean} lost */
  function describe(lost) {
    gone = lost && !ticked.size;
    meant.textContent = ticked.size ? `${count(ticked.size)} selected:` : gone ? "The selected messages are no longer available." : "All matching messages:";
  }
  list.rows.root.addEventListener("ticked", (e) => describe(/** @type {CustomEvent<{gone: boolean}>} */ (e).detail.gone));
  describe(false);

  /** @param {import("./bulk.js").Operation} operation */
  const apply = (operation) => act(root, (say) => list.withFilters(async (filters) => {
    if (gone) {
      describe(false);
      throw new Error("The selected messages are no longer available. Select other messages, or press the button again to apply it to all matching messages.");
    }
    const places = [...ticked], text = "Only the rows that you have selected are affected.";
    const outcome = await bulk(name, operation, async () => (places.length ? { selection: { places }, n: places.length, text } : matching(name, filters, say)), say);
    if (outcome?.complete && operation !== "copy") list.rows.untick();
    return outcome;
  }));

  /** @param {{deadLetters: boolean}} queue */
  function refresh(queue) {
    retry.hidden = !queue.deadLetters;
    return list.refresh();
  }
  return { root, refresh };
}
