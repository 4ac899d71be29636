// Ending HTTP basic authentication. internal/console/web/login_logout.go describes the steps.
// This file imports nothing, because refused.js uses it without a login.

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
export async function endLogin() {
  logouts.postMessage("logout"); // first, so that no request of another tab opens the login prompt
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

/** Carries a logout to the other tabs, which share the browser's login. */
export const logouts = new BroadcastChannel("quorate-logout");
