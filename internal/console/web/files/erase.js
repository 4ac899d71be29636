// Destroys the messages that match a search, in all their states.

import { operate } from "./api.js";
import { count, counted } from "./format.js";
import { ask } from "./dialog.js";
import { describeFilters } from "./filters.js";
import { sentence } from "./problem.js";

/** @typedef {{state: string, messages: number}} Found */

/** @param {Found[]} found */
const byState = (found) => [...Map.groupBy(found, (f) => f.state)].map(([state, all]) => `${state}: ${count(all.reduce((n, f) => n + f.messages, 0))}`).join(", ");

/**
 * Counts the messages, asks for confirmation, and erases them.
 * @param {Record<string, string>} search the filled fields
 * @param {import("./dialog.js").Say} say
 * @returns {Promise<import("./act.js").Result>}
 */
export async function erase({ queues: destination = ">", ...filters }, say) {
  if (!Object.keys(filters).length) throw new Error("An erasure needs a message ID, a correlation ID, a selector or a text.");
  const request = { destination, ...filters };
  say("Counting …");
  const { done, found, remaining = [] } = await operate(["preview", "erasures"], request);
  if (!done) throw new Error(["No messages match.", ...remaining.map(sentence)].join(" "));
  const text = `This destroys the matching messages of all queues and topics that match “${destination}” (${byState(found)}). ${describeFilters(filters)} ` +
    "It also destroys those that arrive before you confirm. This cannot be undone.";
  return ask(`Erase ${counted(done, "message")}?`, { text, action: "Erase permanently", danger: true, submit: async (_, { say }) => {
    say("Erasing …");
    const result = await operate(["erasures"], request);
    return { title: `Erased ${counted(result.done, "message")}${result.remaining ? ", but others remain" : ""}`, text: result.remaining?.map(sentence).join(" ") };
  } });
}
