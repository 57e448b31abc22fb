import { chart, trafficChart } from "../chart.js";
import { card, empty, eventList, facts, finding, heading, literal, stateBadge } from "../components.js";
import { html } from "../dom.js";
import { ago, bytes, capitalized, listed, milliseconds } from "../format.js";
import { consequences } from "../impact.js";
import { isReachable } from "../mesh.js";
import { pathText } from "./machines.js";

/** @typedef {import("../mesh.js").Mesh} Mesh */
/** @typedef {import("../mesh.js").Machine} Machine */

/** @param {Mesh} mesh @param {string} id */
export function machineView(mesh, id) {
  const machine = mesh.byID.get(id);
  const back = html("a", { href: "#/machines", class: "back" }, "← Machines");
  if (!machine) return [back, heading("Unknown machine", "The machine may have been forgotten or revoked.")];
  const impact = consequences(mesh, new Set([id])).map(({ tone, text }) => finding(tone, text));
  const seen = machine.peer.lastSeenSeconds;
  return [
    back,
    heading([machine.name, stateBadge(machine)],
      pathText(machine) ?? (seen === undefined ? "Not reachable" : `Last seen ${ago(seen)}`)),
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
