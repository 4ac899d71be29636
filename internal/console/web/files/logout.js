// Logging out of HTTP basic authentication. internal/console/web/login_logout.go describes the steps.

import { el } from "./dom.js";

const placeholder = "quorate-logged-out";
const address = location.origin + "/admin/logout";

/**
 * Overwrites the credentials that the browser has stored. Only XMLHttpRequest can pass a login to the browser's store.
 * @returns {Promise<unknown>}
 */
function replaceCredentials() {
  return new Promise((done) => {
    const request = new XMLHttpRequest();
    request.open("POST", address + "/replace", true, placeholder, placeholder);
    request.timeout = 15000;
    request.addEventListener("loadend", done);
    request.send();
  });
}

/** @returns {Promise<string>} why the user may still be logged in; empty if the logout has worked */
async function endLogin() {
  const limit = () => AbortSignal.timeout(15000);
  await fetch(address, { method: "POST", signal: limit() }).catch(() => null); // the check below reports an unreachable node
  await replaceCredentials();
  const check = await fetch(address + "/check", { signal: limit() }).then((r) => r.json()).catch(() => null);
  switch (check?.credentials) {
    case "none": return "";
    case "token": return "A proxy or a browser extension adds a token to your requests. Log out there.";
    case "password": return "Your browser or a proxy still sends your password. Close all windows of the browser.";
    default: return "The node did not confirm the logout. Close all windows of the browser.";
  }
}

/**
 * Logs out, and replaces the page with the result. The caller must have stopped all other requests.
 * @param {HTMLElement} main
 */
export async function logOut(main) {
  document.body.classList.add("logged-out");
  document.title = "Quorate";
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  main.replaceChildren(el("p", { class: "empty" }, "Logging out …"));
  const problem = await endLogin();
  main.replaceChildren(el("section", { class: "card logged-out" },
    el("h1", {}, problem ? "You may still be logged in" : "You are logged out"),
    el("p", {}, problem || "The browser no longer sends your credentials to this node."),
    el("a", { href: location.origin + "/" }, problem ? "Return to the console" : "Log in again")));
}
