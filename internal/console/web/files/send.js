import { ask } from "./dialog.js";
import { act } from "./act.js";
import { post } from "./api.js";

/** Asks for a message, and sends it. */
export async function sendTo(root, path) {
  const said = await ask(`Send a message to ${path[1]}`, {
    fields: [
      { name: "text", label: "Message body", type: "long" },
      { name: "properties", label: "Properties (name=value, one per line)", type: "long" },
      { name: "correlationId", label: "Correlation ID" },
      { name: "priority", label: "Priority (0 to 9)", type: "number", value: "4" },
    ], action: "Send",
  });
  if (!said) return;
  await act(root, async () => {
    const lines = said.properties.split("\n").filter((l) => l.trim());
    const wrong = lines.find((l) => !l.includes("="));
    if (wrong) throw new Error(`Invalid property "${wrong}": use the form name=value`);
    const properties = Object.fromEntries(lines.map((l) => [l.slice(0, l.indexOf("=")).trim(), l.slice(l.indexOf("=") + 1)]));
    await post([...path, "messages"], { text: said.text, correlationId: said.correlationId, priority: said.priority === "" ? undefined : Number(said.priority), properties });
  });
}
