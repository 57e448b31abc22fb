import { changeMembership, invite } from "../admin.js";
import { canEdit, Resource } from "../api.js";
import { badge, button, card, heading, literal, machineLink, prose, searchField, stateBadge } from "../components.js";
import { html } from "../dom.js";
import { ago, capitalized, counted, rate, short } from "../format.js";
import { isReachable, latencyText, matches, traffic } from "../mesh.js";
import { guarded, readInTurn, remote, reportedProblems } from "../remote.js";
import { table } from "../table.js";

/** @typedef {import("../mesh.js").Machine} Machine */

/** @type {Resource<Trust>} */
const trust = new Resource("/v1/trust", 5);
const stateOrder = { down: 0, suspect: 1, up: 2, unknown: 3, left: 4 };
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
  return [
    heading("Machines", `Paths, latency and traffic are measured from ${mesh.self.name}.`,
      canEdit() && button("Invite a machine", invite, "primary")),
    pendingMachines(trust.read()?.pending ?? []),
    html("div", { class: "compact" }, card("All machines", machineTable("Machines", machines, true),
      html("small", {}, counted(machines.length, "machine")),
      searchField("Name, address or state", query, (text) => { query = text; }))),
  ];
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

/** @param {Machine} machine */
function problems(machine) {
  if (!isReachable(machine)) return undefined;
  const found = reportedProblems(machine.id);
  const { error } = remote(machine.id).doctor;
  if (error) return html("small", { title: error.fix }, capitalized(error.message));
  if (!found) return "Loading…";
  return found.length ? found.map((text) => html("p", { class: "dot bad" }, prose(text))) : badge("None", "good");
}

/** @type {import("../table.js").Column<Machine>[]} */
const reportColumns = [
  { title: "Site", cell: (m) => reported(m, "site") },
  { title: "Version", cell: (m) => reported(m, "version") },
  { title: "Problems", cell: problems },
];

/** @param {string} name @param {Machine[]} machines @param {boolean} withReports whether to query each machine */
export function machineTable(name, machines, withReports = false) {
  return table(name, machines, (m) => m.id, [
    { title: "Name", cell: machineLink, order: (m) => m.name },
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
    ...withReports ? reportColumns : [],
  ], "No machine matches.");
}
