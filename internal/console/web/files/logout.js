// The end of a login: in this tab, in another tab, or at the node.

import { el } from "./dom.js";
import { halt, unauthenticated } from "./api.js";
import { endLogin, logouts } from "./credentials.js";

/**
 * Ends the page at a logout, or when the node no longer accepts the login.
 * @param {HTMLElement} main
 * @param {HTMLElement} button
 * @param {() => void} ended is called before the page is cleared
 */
export function watchLogin(main, button, ended) {
  /**
   * Stops all requests, and replaces all data on the page.
   * @param {string} title
   * @param {string} [text]
   * @param {string} [link] the label of the way back
   */
  function end(title, text, link = "Log in again") {
    halt();
    ended();
    document.body.classList.add("logged-out");
    document.title = "Quorate";
    for (const dialog of document.querySelectorAll("dialog")) dialog.remove();
    main.replaceChildren(el("section", { class: "card logged-out" }, el("h1", {}, title),
      ...(text ? [el("p", {}, text), el("a", { href: location.origin + "/" }, link)] : [])));
  }

  logouts.addEventListener("message", () => end("You are logged out", "You have logged out in another tab."));
  unauthenticated.then(() => end("Your login has ended", "The node no longer accepts your password or token."));
  button.addEventListener("click", async () => {
    end("Logging out …");
    const problem = await endLogin();
    if (problem) end("You may still be logged in", problem, "Return to the console");
    else end("You are logged out", "The browser no longer sends your credentials to this node.");
  });
}
