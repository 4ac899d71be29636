import { ask } from "./dialog.js";
import { act } from "./act.js";
import { post } from "./api.js";
import { parseProperty } from "./values.js";

/** Asks for a message, and sends it. */
export async function sendTo(root, path) {
  const said = await ask(`Send a message to ${path[1]}`, {
    fields: [
      { name: "text", label: "Message body", type: "long" },
      { name: "properties", label: "Properties (one per line: name=text, or with a type as in region:int=1)", type: "long" },
      { name: "correlationId", label: "Correlation ID" },
      { name: "priority", label: "Priority (0 to 9)", type: "number", value: "4" },
    ], action: "Send",
  });
  if (!said) return;
  await act(root, async () => {
    const lines = said.properties.split("\n").filter((l) => l.trim());
    const wrong = lines.find((l) => !l.includes("="));
    if (wrong) throw new Error(`Invalid property "${wrong}": use the form name=value`);
    const properties = Object.fromEntries(lines.map(parseProperty));
    await post([...path, "messages"], { text: said.text, correlationId: said.correlationId, priority: said.priority === "" ? undefined : Number(said.priority), properties });
  });
}
