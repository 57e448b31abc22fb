import { trafficChart } from "../chart.js";
import {
  badge, card, empty, eventList, finding, heading, machineLink, searchField, stateBadge, statistic,
} from "../components.js";
import { html } from "../dom.js";
import { counted, milliseconds, rate } from "../format.js";
import { busyRate, meshMap } from "../map.js";
import { isReachable, traffic } from "../mesh.js";
import { FleetProblems } from "../problems.js";
import { clusterStatistic, findingTones, isSinglePointOfFailure } from "./cluster.js";
import { refusalNotices } from "./machines.js";

/** @typedef {import("../mesh.js").Mesh} Mesh */

const listLimit = 5;
let query = "";

/** @param {Mesh} mesh */
export function overviewView(mesh) {
  return [
    heading("Overview", `The mesh as seen from ${mesh.self.name}.`),
    problems(mesh),
    refusalNotices(mesh.peers),
    statistics(mesh),
    html("div", { class: "columns wide-first" },
      card("Mesh", meshMap(mesh, query), searchField("Find a machine", query, (text) => { query = text; })),
      html("div", { class: "stack" }, card("Traffic", trafficChart(mesh.self.history)), attention(mesh))),
    html("div", { class: "columns" },
      card("Recent changes", eventList(mesh.events.slice(0, listLimit))),
      card("Busiest paths", busiest(mesh))),
  ];
}

/** @param {Mesh} mesh */
function problems({ status }) {
  const findings = (status.cluster.findings ?? []).filter((f) => f.level !== "note" || isSinglePointOfFailure(f));
  const rows = [
    ...findings.map(({ level, text }) => finding(findingTones[level], text)),
    ...(status.node.warnings ?? []).map((text) => finding("warning", text)),
  ];
  const tone = findings.some(({ level }) => level === "outage") ? "bad" : "warning";
  return rows.length > 0 && html("div", { class: `notice ${tone}`, "data-key": "problems" },
    html("div", {}, rows.slice(0, 3)),
    html("a", { href: "#/diagnostics", class: "button small" }, rows.length > 3 ? `Show all ${rows.length}`
      : "Show fixes"));
}

/** @param {Mesh} mesh */
function statistics(mesh) {
  const present = mesh.machines.filter(({ state }) => state !== "left");
  const up = present.filter(isReachable).length;
  const down = present.filter(({ state }) => state === "down").length;
  const left = mesh.machines.length - present.length;
  /** @param {string} kind */
  const paths = (kind) => mesh.peers.filter(({ path }) => path === kind).length;
  const latencies = mesh.peers.flatMap(({ now }) => now.rtt ?? []).sort((a, b) => a - b);
  const absent = [down && `${down} down`, present.length - up - down && `${present.length - up - down} not seen`,
    left && `${left} left`].filter(Boolean).join(", ");
  return html("div", { class: "statistics" },
    statistic("Machines up", `${up} of ${present.length}`, absent || "All reachable",
      down ? "bad" : absent ? "neutral" : "good", "#/machines"),
    statistic("Direct paths", `${paths("direct")} of ${paths("direct") + paths("relay")}`,
      paths("relay") ? `${paths("relay")} relayed` : "None relayed", paths("relay") ? "warning" : "good", "#/machines"),
    statistic("Median latency", milliseconds(latencies[latencies.length >> 1]),
      latencies.length ? `Slowest ${milliseconds(latencies.at(-1))}` : "No peer is reachable", undefined, "#/machines"),
    clusterStatistic(mesh, "#/cluster"));
}

/**
 * Lists failed machines, then those with problems, then relayed ones.
 * @param {Mesh} mesh
 */
function attention(mesh) {
  const failed = mesh.peers.filter(({ state }) => state === "down" || state === "suspect");
  const up = mesh.peers.filter(({ state }) => state === "up");
  const found = new FleetProblems(mesh, [mesh.self, ...up]);
  const faulty = found.all.map(({ subject }) => subject);
  const machines = [...new Set([...failed, ...faulty, ...up.filter(({ path }) => path === "relay")])];
  const unchecked = up.filter((machine) => !found.reporters.has(machine)).length;
  /** @param {import("../mesh.js").Machine} machine */
  const reason = (machine) => failed.includes(machine) ? stateBadge(machine)
    : faulty.includes(machine) ? badge(counted(found.about(machine).length, "problem"), "bad")
      : badge(`Relayed by ${machine.peer.relay ?? "a peer"}`, "warning");
  return card("Needs attention", [
    machines.length === 0 ? empty("No machine is down or relayed, or has a problem.")
      : html("ul", { class: "rows" }, machines.slice(0, listLimit).map((machine) =>
        html("li", { "data-key": machine.id }, machineLink(machine), reason(machine)))),
    unchecked > 0 && html("small", { class: "note" }, `No report from ${counted(unchecked, "machine")}.`),
  ], machines.length > listLimit && html("a", { href: "#/machines" }, `All ${machines.length}`));
}

/** @param {Mesh} mesh */
function busiest(mesh) {
  const machines = mesh.peers.filter((machine) => traffic(machine) > busyRate)
    .sort((a, b) => traffic(b) - traffic(a)).slice(0, listLimit);
  if (!machines.length) return empty("All paths are idle.");
  return html("ul", { class: "rows" }, machines.map((machine) =>
    html("li", { "data-key": machine.id }, machineLink(machine), html("small", {}, rate(traffic(machine))))));
}
