import { changeMembership } from "../admin.js";
import { canEdit } from "../api.js";
import { chart, trafficChart } from "../chart.js";
import {
  button, card, empty, eventList, facts, finding, heading, literal, loaded, machineURL, problemRow, stateBadge,
} from "../components.js";
import { html } from "../dom.js";
import { ago, bytes, capitalized, listed, milliseconds } from "../format.js";
import { consequences } from "../impact.js";
import { isReachable, Mesh } from "../mesh.js";
import { FleetProblems } from "../problems.js";
import { guarded, remote } from "../remote.js";
import { findingCards } from "./diagnostics.js";
import { machineTable, pathText } from "./machines.js";
import { optionCards } from "./settings.js";

/** @typedef {import("../mesh.js").Machine} Machine */

/** @type {{name: string, view: (machine: Machine, mesh: Mesh) => import("../dom.js").Content}[]} */
const tabs = [
  { name: "summary", view: summary },
  {
    name: "paths",
    view: ({ id, name }) => loaded(remote(id).status, (status) =>
      card(`Paths from ${name}`, machineTable("Paths", new Mesh(status, 0).peers))),
  },
  { name: "diagnostics", view: ({ id, name }) => loaded(remote(id).doctor, (report) => findingCards(report, name)) },
  { name: "settings", view: ({ id }) => loaded(remote(id).config, (model) => optionCards(model, remote(id).config)) },
  {
    name: "logs",
    view: ({ id }) => loaded(remote(id).logs, ({ records }) => card("Newest messages first", html("pre", {},
      records.map(({ time, level, message }) => `${time} ${level} ${message}`).reverse().join("\n")))),
  },
];

/** @param {Mesh} mesh @param {string} id @param {string} [tabName] */
export function machineView(mesh, id, tabName) {
  const machine = mesh.byID.get(id);
  const back = html("a", { href: "#/machines", class: "back" }, "← Machines");
  if (!machine) return [back, heading("Unknown machine", "The machine may have been forgotten or revoked.")];
  const tab = tabs.find(({ name }) => name === tabName) ?? tabs[0];
  const seen = machine.peer.lastSeenSeconds;
  return [
    back,
    heading([machine.name, stateBadge(machine)],
      pathText(machine) ?? (seen === undefined ? "Not reachable" : `Last seen ${ago(seen)}`),
      canEdit() && !machine.isSelf &&
        button("Revoke", () => changeMembership("revoke", `Revoke ${machine.name}`, id), "", machine.name)),
    html("div", { class: "tabs" }, tabs.map(({ name }) => html("a", {
      href: `${machineURL(id)}/${name}`, class: "button small", "aria-current": name === tab.name && "page",
    }, capitalized(name)))),
    html("div", { class: "stack" }, guarded(() => tab.view(machine, mesh))),
  ];
}

/** @param {Machine} machine @param {Mesh} mesh */
function summary(machine, mesh) {
  const { id } = machine;
  const impact = consequences(mesh, new Set([id])).map(({ tone, text }) => finding(tone, text));
  const problems = new FleetProblems(mesh, [machine]).about(machine);
  return [
    problems.length > 0 && card("Problems", problems.map(problemRow)),
    html("div", { class: "columns" },
      !machine.isSelf && card("Latency", chart(machine.history, [{ field: "rtt", label: "Round trip" }], milliseconds)),
      card("Traffic", trafficChart(machine.history))),
    html("div", { class: "columns" },
      card("Identity", identity(mesh, machine)),
      card("Connection", machine.isSelf ? ownConnection(mesh.status.node) : connection(machine))),
    html("div", { class: "columns" },
      isReachable(machine) && card("If this machine failed",
        impact.length ? impact : empty("No quorum, subnet route, relayed path or guest depends on it.")),
      card("Recent changes", eventList(mesh.events.filter((event) => event.id === id).slice(0, 10)))),
  ];
}

/** @param {Mesh} mesh @param {Machine} machine */
function identity({ status }, { id, name, peer, role, isSelf }) {
  const subnets = (status.routes ?? [])
    .filter((route) => route.offeredBy.includes(name) || (isSelf && route.state === "offered"));
  return facts([
    ["IPv4", literal(peer.ipv4)],
    ["IPv6", literal(peer.ipv6)],
    ["Node ID", literal(id)],
    ["Cluster role", role && capitalized(role) + (status.cluster.founder === id ? ", founder" : "")],
    ["Subnet routes", literal(listed(subnets.map((route) => route.network)))],
    ["Exit node for", peer.exit?.join(" and ")],
    ["Version", isSelf && status.node.version],
  ]);
}

/** @param {Status["node"]} node */
function ownConnection(node) {
  return facts([
    ["UDP port", node.port?.toString()],
    ["NAT", capitalized(node.nat ?? "not determined yet")],
    ["Seen by peers as", literal(listed(node.observed ?? []))],
    ["Port mapping", node.mapped && `${node.mapped} (${node.mappedBy})`],
  ]);
}

/** @param {Machine} machine */
function connection(machine) {
  const { peer, path } = machine;
  return facts([
    ["Endpoint", path && literal(peer.endpoint)],
    ["Transport", path && (peer.via ?? "udp").toUpperCase()],
    ["Path choice", path && capitalized(peer.pathReason ?? "")],
    ["Round trip", path && peer.rttMs !== undefined &&
      `${milliseconds(peer.rttMs)}, measured ${ago(peer.rttAgeSeconds)}`],
    ["Probes lost", peer.lossRatio !== undefined && `${Math.round(100 * peer.lossRatio)}%`],
    ["Last handshake", ago(peer.lastHandshakeSeconds)],
    ["Cipher", peer.suite],
    ["Transferred", peer.rxBytes !== undefined && `${bytes(peer.rxBytes)} in, ${bytes(peer.txBytes)} out`],
    ["Unresponsive endpoints", literal(listed(peer.candidates ?? []))],
  ]);
}
