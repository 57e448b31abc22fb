// The application:
//
// 1. `navigate` redeems a login code in the URL, or selects a view.
// 2. `poll` requests the node's status and adds it to the history.
// 3. `render` builds the frame and the view, and updates the document.

import * as api from "./api.js";
import { badge, button, empty, errorNotice, finding, icon, prose } from "./components.js";
import { html, redraw, update } from "./dom.js";
import { capitalized, since } from "./format.js";
import { Mesh } from "./mesh.js";
import { clusterProblems } from "./problems.js";
import { expireReports } from "./remote.js";
import { accessView } from "./views/access.js";
import { auditView } from "./views/audit.js";
import { clusterView } from "./views/cluster.js";
import { diagnosticsView } from "./views/diagnostics.js";
import { dnsView } from "./views/dns.js";
import { guestsView } from "./views/guests.js";
import { machineView } from "./views/machine.js";
import { machinesView } from "./views/machines.js";
import { overviewView } from "./views/overview.js";
import { routesView } from "./views/routes.js";
import { servicesView } from "./views/services.js";
import { settingsView } from "./views/settings.js";

/**
 * @type {{path: string, title: string, group?: string, icon: import("./components.js").Icon,
 *   view: (mesh: Mesh) => import("./dom.js").Content}[]}
 */
const pages = [
  { path: "", title: "Overview", icon: "overview", view: overviewView },
  { path: "machines", title: "Machines", icon: "machine", view: machinesView },
  { path: "cluster", title: "Cluster", icon: "server", view: clusterView },
  { path: "diagnostics", title: "Diagnostics", icon: "pulse", view: diagnosticsView },
  { path: "dns", title: "DNS", group: "Network", icon: "globe", view: dnsView },
  { path: "services", title: "Services", icon: "box", view: servicesView },
  { path: "routes", title: "Routes", icon: "route", view: routesView },
  { path: "guests", title: "Guests", icon: "phone", view: guestsView },
  { path: "access", title: "Access policy", group: "Administration", icon: "shield", view: accessView },
  { path: "audit", title: "Audit log", icon: "log", view: auditView },
  { path: "settings", title: "Settings", icon: "sliders", view: settingsView },
];
const themes = ["auto", "light", "dark"];

/** @type {Mesh | undefined} */
let mesh;
/** @type {api.RequestError | undefined} why the last poll failed */
let failure;
let isMenuOpen = false;
let isRenderDue = false;
let isPolling = false;
let timer = 0;

async function navigate() {
  const code = location.hash.match(/^#login=(.+)/)?.[1];
  if (code) {
    history.replaceState(null, "", "#/");
    await api.logIn(code).catch(() => {});
  }
  isMenuOpen = false;
  if (code || !mesh) await poll();
  render();
  window.scrollTo(0, 0);
  document.querySelector("h1")?.focus({ preventScroll: true });
}

async function poll() {
  if (isPolling || !api.session()) return;
  clearTimeout(timer);
  isPolling = true;
  await refreshMesh();
  scheduleNextPoll();
  redraw();
}

async function refreshMesh() {
  try {
    const status = await api.request("GET", "/v1/status");
    const previous = mesh;
    mesh = new Mesh(status, Date.now(), previous);
    // The affected machine's own report has the cause of a new fault.
    if (previous && faults(previous) !== faults(mesh)) expireReports();
    failure = undefined;
  } catch (error) {
    failure = /** @type {api.RequestError} */ (error);
  }
}

/** @param {Mesh} state */
function faults(state) {
  return clusterProblems(state).map(({ code, machine }) => `${code} ${machine}`).join();
}

function scheduleNextPoll() {
  isPolling = false;
  // A large mesh costs the node more, and a hidden tab only has to keep its session.
  const seconds = document.hidden ? 30 : (mesh?.peers.length ?? 0) > 100 ? 5 : 2;
  timer = setTimeout(poll, seconds * 1000);
}

function render() {
  const root = document.getElementById("app");
  document.documentElement.dataset.theme = theme();
  if (root) update(root, html("div", { id: "app" }, api.session() ? frame() : signInPage()));
}

function frame() {
  const [, path = "", id, tab] = location.hash.split("/");
  const page = pages.find((candidate) => candidate.path === path) ?? pages[0];
  document.title = `${page.title} · ${mesh?.self.name ?? "edgevpn-swift"}`;
  return [
    html("button", { class: "button skip", onclick: () => document.querySelector("h1")?.focus() }, "Skip to content"),
    sidebar(page.path),
    html("main", { class: "stack" },
      failure && errorNotice(failure),
      failure && mesh && html("p", { class: "muted" }, `Last updated ${since(mesh.time)}.`),
      html("div", { class: `stack ${failure ? "stale" : ""}`, "data-key": location.hash },
        !mesh ? !failure && empty("Loading…")
          : id && path === "machines" ? machineView(mesh, id, tab) : page.view(mesh))),
  ];
}

/** @param {string} current the path of the page that is shown */
function sidebar(current) {
  const nextTheme = () => {
    localStorage.setItem("theme", themes[(themes.indexOf(theme()) + 1) % themes.length]);
    redraw();
  };
  return html("aside", { class: `sidebar ${isMenuOpen ? "open" : ""}` },
    html("div", { class: "brand" }, html("img", { src: "icon.svg", alt: "" }),
      html("div", {}, html("strong", {}, mesh?.status.mesh?.name ?? "Mesh"), html("small", {}, "edgevpn-swift")),
      html("button", {
        class: "button menu",
        "aria-label": "Menu",
        "aria-expanded": String(isMenuOpen),
        onclick: () => { isMenuOpen = !isMenuOpen; redraw(); },
      }, icon("menu"))),
    html("nav", { "aria-label": "Pages" }, pages.map((page) => [
      page.group && html("small", {}, page.group),
      html("a", {
        href: `#/${page.path}`,
        "aria-current": page.path === current && "page",
        onclick: () => { isMenuOpen = false; redraw(); },
      }, icon(page.icon), page.title),
    ])),
    html("footer", {},
      html("p", {}, html("strong", { class: `dot ${failure ? "bad" : "good"}` }, mesh?.self.name ?? "Connecting"),
        badge(api.canEdit() ? "Full access" : "Read-only")),
      html("p", {}, button(`Theme: ${theme()}`, nextTheme, "small"), button("Sign out", api.logOut, "small"))));
}

function signInPage() {
  document.title = "Sign in · edgevpn-swift";
  return html("main", { class: "sign-in card stack", "data-key": "sign-in" },
    html("img", { src: "icon.svg", alt: "" }),
    html("h1", { tabindex: -1 }, "Sign in"),
    api.signOutReason && html("div", { class: "notice warning" }, finding("warning", capitalized(api.signOutReason))),
    html("p", {}, prose("Run `sudo edgevpn-swift ui` on the machine, and open the URL that it prints.")));
}

function theme() {
  return localStorage.getItem("theme") ?? themes[0];
}

window.addEventListener("redraw", () => {
  if (isRenderDue) return;
  isRenderDue = true;
  requestAnimationFrame(() => {
    isRenderDue = false;
    render();
  });
});
window.addEventListener("storage", poll);
window.addEventListener("resize", redraw);
window.addEventListener("hashchange", navigate);
document.addEventListener("visibilitychange", poll);
navigate();
