import { ask } from "./dialog.js";

/** Does something for a person: shows what comes of it, and has the view looked at again. */
export async function act(root, work, done) {
  const line = document.getElementById("notice");
  try {
    const said = await work((text) => {
      line.hidden = false;
      line.textContent = text;
    });
    root.dispatchEvent(new Event("now"));
    if (done || said) await ask(done ?? said);
  } catch (e) {
    await ask("The operation failed", { text: e.message });
  }
}
