import { changeMembership, invite } from "../admin.js";
import { canEdit, Resource } from "../api.js";
import {
  badge, button, card, finding, heading, literal, machineLink, problemRow, searchField, stateBadge,
} from "../components.js";
import { html } from "../dom.js";
import { ago, capitalized, counted, listed, rate, short } from "../format.js";
import { isReachable, latencyText, matches, traffic } from "../mesh.js";
import { FleetProblems } from "../problems.js";
import { guarded, isRefused, readInTurn, remote, reportedProblems } from "../remote.js";
import { table } from "../table.js";

/** @typedef {import("../mesh.js").Machine} Machine */

/** @type {Resource<Trust>} */
const trust = new Resource("/v1/trust", 5);
const stateOrder = { down: 0, suspect: 1, up: 2, unknown: 3, left: 4 };
const problemLimit = 20;
let query = "";

/**
 * Puts failed and relayed machines on the first page.
 * @param {Machine} machine
 */
function rank({ state, path }) {
  return stateOrder[state] - (path === "relay" ? 0.5 : 0);
}

/** @param {Machine} machine */
export function pathText({ isSelf, path, peer }) {
  if (isSelf) return "This machine";
  if (peer.tunnelFailed) return "No traffic passes";
  if (peer.pathState === "probing") return "Looking for a path";
  if (!path && peer.pathState === "idle") return "Idle";
  return path === "relay" ? `Relayed through ${peer.relay ?? "a peer"}` : path && "Direct";
}

/** @param {import("../mesh.js").Mesh} mesh */
export function machinesView(mesh) {
  const machines = mesh.machines.filter((machine) => matches(machine, query))
    .sort((a, b) => rank(a) - rank(b));
  const found = new FleetProblems(mesh, machines);
  return [
    heading("Machines", `Paths, latency and traffic are measured from ${mesh.self.name}.`,
      canEdit() && button("Invite a machine", invite, "primary")),
    refusalNotices(machines),
    found.all.length > 0 && card("Problems", found.all.slice(0, problemLimit).map(problemRow),
      found.all.length > problemLimit && html("small", {}, `${problemLimit} of ${found.all.length}`)),
    pendingMachines(trust.read()?.pending ?? []),
    html("div", { class: "compact" }, card("All machines", machineTable("Machines", machines, reportColumns(found)),
      html("small", {}, counted(machines.length, "machine")),
      searchField("Name, address or state", query, (text) => { query = text; }))),
  ];
}

/**
 * One notice, with the node's fix, for each reason for which machines reject this one's requests.
 * @param {Machine[]} machines
 */
export function refusalNotices(machines) {
  const refusals = machines.filter((machine) => isReachable(machine) && isRefused(remote(machine.id).doctor))
    .map(({ id, name }) => ({ name, error: remote(id).doctor.error }));
  return [...new Set(refusals.map(({ error }) => error?.message))].map((message) => {
    const group = refusals.filter(({ error }) => error?.message === message);
    return html("div", { class: "notice neutral refusal", "data-key": message },
      finding("neutral", `No report from ${listed(group.map(({ name }) => name))}: ${message}`, group[0].error?.fix));
  });
}

/** @param {Trust["pending"]} pending */
function pendingMachines(pending) {
  return pending.length > 0 && card("Waiting for admission", table("Waiting", pending, ({ id }) => id, [
    { title: "Node ID", cell: ({ id }) => literal(id) },
    { title: "Last seen", cell: ({ lastSeenSeconds }) => ago(lastSeenSeconds) },
    {
      title: "",
      cell: ({ id }) => canEdit() &&
        button("Admit", () => changeMembership("admit", "Admit a machine", id), "small", short(id)),
    },
  ]));
}

/** @param {Machine} machine @param {"version" | "site"} field */
function reported(machine, field) {
  const node = isReachable(machine) ? readInTurn(remote(machine.id).status)?.node : undefined;
  return guarded(() => node && literal(node[field]));
}

/** @param {Machine} machine @param {FleetProblems} found */
function problems(machine, found) {
  const own = isReachable(machine) ? reportedProblems(machine.id) : undefined;
  // The rows of later pages are not in `found`.
  const count = found.about(machine).length || (found.reporters.has(machine) ? 0 : own?.length);
  if (count) return badge(counted(count, "problem"), "bad");
  if (own) return badge("None", "good");
  const { doctor } = remote(machine.id);
  return isReachable(machine) && (!doctor.error ? "Loading…"
    : html("small", { title: doctor.error.message }, isRefused(doctor) ? "No access" : "No report"));
}

/** @param {FleetProblems} found @returns {import("../table.js").Column<Machine>[]} */
function reportColumns(found) {
  return [
    { title: "Site", cell: (m) => reported(m, "site") },
    { title: "Version", cell: (m) => reported(m, "version") },
    { title: "Problems", cell: (m) => problems(m, found), isName: true },
  ];
}

/** @param {string} name @param {Machine[]} machines @param {import("../table.js").Column<Machine>[]} extraColumns */
export function machineTable(name, machines, extraColumns = []) {
  return table(name, machines, (m) => m.id, [
    { title: "Name", cell: machineLink, order: (m) => m.name, isName: true },
    { title: "State", cell: stateBadge, order: rank },
    { title: "Address", cell: (m) => literal(m.peer.ipv4 ?? m.peer.ipv6), order: (m) => m.peer.ipv4 ?? "" },
    { title: "Role", cell: (m) => capitalized(m.role ?? ""), order: (m) => m.role ?? "~" },
    {
      title: "Path",
      cell: (m) =>
        pathText(m) ?? (m.peer.lastSeenSeconds !== undefined && `Last seen ${ago(m.peer.lastSeenSeconds)}`),
      order: (m) => m.path ?? "~",
    },
    { title: "Latency", cell: latencyText, order: (m) => m.peer.rttMs ?? -1, isNumber: true },
    { title: "Traffic", cell: (m) => m.now.sent !== undefined && rate(traffic(m)), order: traffic, isNumber: true },
    ...extraColumns,
  ], "No machine matches.");
}
