// The page for a user without a role; see internal/console/web/login_refusal.go.

import { endLogin } from "./credentials.js";

const button = document.querySelector("button");

button?.addEventListener("click", async () => {
  const problem = await endLogin();
  document.querySelector("h1")?.replaceChildren(problem ? "You may still be logged in" : "You are logged out");
  document.getElementById("reason")?.replaceChildren(problem);
  button.hidden = !problem;
  document.querySelector("a")?.toggleAttribute("hidden", !!problem);
});
