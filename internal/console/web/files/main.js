import { el, parseAddress, setRole } from "./dom.js";
import { get } from "./api.js";
import cluster from "./views/cluster.js";
import destinations from "./views/destinations.js";
import queue from "./views/queue.js";
import message from "./views/message.js";
import consumed from "./views/consumed.js";
import subscribers from "./views/subscribers.js";
import connections from "./views/connections.js";
import scheduled from "./views/scheduled.js";
import transactions from "./views/transactions.js";
import bin from "./views/bin.js";
import search from "./views/search.js";
import trace from "./views/trace.js";
import { subscription, topic } from "./views/balance.js";
import bridges from "./views/bridges.js";
import backups from "./views/backups.js";
import configuration from "./views/configuration.js";
import audit from "./views/audit.js";
import { watchLogin } from "./logout.js";
import { clusterAlerts } from "./alerts.js";
import { showFailure } from "./notice.js";

/** Chooses among the views of a list, of one of its items, and of that item's messages. */
const nested = (list, item) => (path, query) => (path[2] === "consumed" ? consumed : [list, item, message][Math.min(path.length - 1, 2)])(path, query);

const views = {
  cluster: ["Cluster", cluster],
  queues: ["Queues", nested(destinations, queue)],
  topics: ["Topics", (path, query) => (path.length > 1 ? topic : destinations)(path, query)],
  subscriptions: ["Subscribers", nested(subscribers, subscription)],
  connections: ["Connections", connections],
  scheduled: ["Scheduled", scheduled],
  transactions: ["Transactions", transactions],
  bin: ["Bin", bin],
  search: ["Search", search],
  trace: ["Trace", trace],
  bridges: ["Bridges", bridges],
  backups: ["Backups", backups],
  configuration: ["Configuration", configuration],
  audit: ["Audit log", audit],
};

const every = 2000; // milliseconds between two looks
const main = document.getElementById("main");
const notice = document.getElementById("notice");
const pause = () => new Promise((go) => setTimeout(go, every));
let turn = 0; // of the view that is shown

/** Shows the view that the address names, and keeps it up to date. */
async function show() {
  const mine = ++turn;
  const { parts, query } = parseAddress(location.hash);
  const [title, make] = views[parts[0]] ?? views.cluster;
  for (const a of document.querySelectorAll("#nav a")) a.toggleAttribute("aria-current", a.textContent === title);
  document.title = `${parts[1] ?? title} – Quorate`;
  const view = make(parts, query);
  main.replaceChildren(view.root);
  notice.hidden = true;
  let refreshed = 0;
  const succeeded = () => mine === turn && ((refreshed = Date.now()), (notice.hidden = true));
  const failed = (e) => mine === turn && showFailure(notice, view.root, e, refreshed);
  let again = false, wake = () => {}; // "now" may come while the view looks
  view.root.addEventListener("now", () => ((again = true), wake()));
  while (mine === turn) {
    again = false;
    if (!document.hidden) await view.refresh().then(succeeded, failed);
    if (again) continue;
    await new Promise((go) => {
      const timer = setTimeout(go, every);
      wake = () => (clearTimeout(timer), go());
    });
  }
}

/** Keeps the alerts up to date, whatever the view is waiting for. */
async function watchCluster() {
  const refresh = clusterAlerts(document.getElementById("alerts"), { broker: document.getElementById("broker"), node: document.getElementById("node") });
  for (;; await pause()) if (!document.hidden) await refresh();
}

function theme() {
  const root = document.documentElement;
  const dark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  localStorage.setItem("theme", (root.dataset.theme = dark ? "light" : "dark"));
}

/** A user whom jetty.xml denies this request may still see other views. Any other failure is temporary. */
const unknownUser = (e) => (e.status < 500 ? { user: "", role: "monitor" } : null);

async function start() {
  document.getElementById("nav").append(...Object.entries(views).map(([path, [title]]) => el("a", { href: "#/" + path }, title)));
  document.getElementById("theme").addEventListener("click", theme);
  if (localStorage.getItem("theme")) document.documentElement.dataset.theme = localStorage.getItem("theme");
  document.addEventListener("keydown", (e) => {
    const field = main.querySelector("input[type=search]");
    if (e.key === "/" && field && !e.target.matches("input, textarea, select")) {
      e.preventDefault();
      field.focus();
    }
  });
  document.querySelector(".skip").addEventListener("click", (e) => (e.preventDefault(), main.focus())); // its address names no view
  addEventListener("hashchange", show);
  watchLogin(main, document.getElementById("logout"), () => removeEventListener("hashchange", show));
  watchCluster();
  let me;
  while (!(me = await get(["me"]).catch(unknownUser))) await pause();
  setRole(me.role);
  document.getElementById("user").textContent = `${me.user} (${me.role})`;
  await show();
}

start();
