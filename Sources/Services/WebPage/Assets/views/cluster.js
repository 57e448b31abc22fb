import { Resource } from "../api.js";
import {
  badge, card, empty, facts, finding, heading, icon, literal, loaded, machineLink, stateBadge, statistic,
} from "../components.js";
import { html, redraw } from "../dom.js";
import { ago, capitalized, compareNames, counted, listed } from "../format.js";
import { consequences, isServing, quorum } from "../impact.js";
import { isReachable } from "../mesh.js";
import { clusterProblems } from "../problems.js";
import { table } from "../table.js";
import { servicesTable } from "./services.js";

/** @typedef {import("../mesh.js").Mesh} Mesh */

/** @type {Resource<ClusterDetails>} */
const details = new Resource("/v1/cluster", 10);
/** @type {Resource<Upkeep>} */
const upkeep = new Resource("/v1/cluster/upkeep", 30);
/** @type {Record<string, Tone>} */
export const findingTones = { note: "neutral", problem: "warning", outage: "bad" };
/** @type {Record<Status["cluster"]["health"], Tone>} */
const healthTones = { none: "neutral", pending: "neutral", healthy: "good", degraded: "warning", unavailable: "bad" };
/** @type {Set<string>} the servers whose failure is simulated */
const selected = new Set();

/**
 * Whether a finding names a site or a relay that the cluster cannot lose.
 * @param {Finding} item
 */
export const isSinglePointOfFailure = (item) => item.code === "critical-site" || item.code === "critical-relay";

/** @param {Mesh} mesh @param {string} [href] */
export function clusterStatistic(mesh, href) {
  const { up, total } = quorum(mesh);
  let { health } = mesh.status.cluster;
  if (health === "none" && total) {
    // A machine outside the cluster has no health of its own, but it has the findings.
    const levels = clusterProblems(mesh).map(({ level }) => level);
    health = levels.includes("outage") ? "unavailable" : levels.length ? "degraded" : "healthy";
  }
  const servers = total ? `${up} of ${counted(total, "server")} up` : health === "none" ? "Mesh only" : "No server yet";
  return statistic("Cluster", capitalized(health), servers, healthTones[health], href);
}

/** @param {Mesh} mesh */
export function clusterView(mesh) {
  const { cluster } = mesh.status;
  const title = heading("Cluster", "Its machines and Services, and how many failures it can tolerate.");
  const { total, needed, spare } = quorum(mesh);
  if (cluster.phase === "none" && !total) {
    return [title, html("div", { class: "card" },
      empty("This node has no cluster. To bootstrap one, start every node with `--cluster etcd` or `--cluster k3s`."))];
  }
  return [
    title,
    html("div", { class: "statistics" },
      clusterStatistic(mesh),
      statistic("Can lose", counted(Math.max(0, spare), "server"), total ? `Quorum is ${needed} of ${total}`
        : "No quorum yet"),
      statistic("Agents", String(cluster.agents?.length ?? 0),
        `${mesh.machines.filter((m) => m.role === "agent" && isReachable(m) && isServing(mesh, m.id)).length} up`),
      statistic("Newest snapshot", cluster.snapshotAgeSeconds === undefined ? "None" : ago(cluster.snapshotAgeSeconds),
        cluster.offSiteBackupAgeSeconds === undefined ? "No off-site backup"
          : `Off-site backup: ${ago(cluster.offSiteBackupAgeSeconds)}`)),
    cluster.findings && card("Findings", cluster.findings.map(({ level, text, fix, code }) =>
      finding(findingTones[level], text, fix, code))),
    cluster.changes && card("Planned changes", table("Planned changes", cluster.changes, ({ id }) => id, [
      { title: "Machine", cell: ({ hostname }) => hostname, isName: true },
      { title: "Change", cell: ({ change }) => capitalized(change) },
      { title: "Step", cell: ({ phase }) => capitalized(phase) },
      { title: "Waiting for", cell: ({ waitingFor }) => waitingFor },
    ])),
    total > 0 && card("Members", members(mesh)),
    mesh.status.services && card("Services", servicesTable(mesh.status.services)),
    total > 0 && simulation(mesh),
    loaded(details, ({ policy, endpoints = [], explanation }) => card("Bootstrap", [
      facts([
        ["Founder", cluster.founder && mesh.nameOf(cluster.founder)],
        ["Policy", policy],
        ["Client URLs", literal(listed(endpoints))],
        ["Status", explanation?.facts.join(" ") || cluster.reason],
      ]),
      (explanation?.next ?? []).map((step) => finding("neutral", step)),
    ])),
  ];
}

/** @param {Mesh} mesh */
function simulation(mesh) {
  const servers = mesh.machines.filter(({ role }) => role === "server");
  const failed = new Set(servers.filter((m) => isServing(mesh, m.id) && selected.has(m.id)).map((m) => m.id));
  const switches = servers.map((server) => {
    const { id, name } = server;
    const remaining = quorum(mesh, new Set([...failed, id])).spare;
    /** @type {[Tone, string]} */
    const [tone, text] = !isServing(mesh, id) ? ["bad", isReachable(server) ? "Already failing" : "Already down"]
      : failed.has(id) ? ["bad", "Simulated failure"]
        : remaining < 0 ? ["warning", "No quorum without it"] : ["good", "Quorum holds without it"];
    return html("button", {
      class: "server",
      "data-key": id,
      "aria-pressed": String(failed.has(id)),
      disabled: !isServing(mesh, id),
      onclick: () => { if (!selected.delete(id)) selected.add(id); redraw(); },
    }, icon("server"), html("strong", {}, name), html("small", { class: `dot ${tone}` }, text));
  });
  return card("What if a server fails?", [
    html("div", { class: "servers" }, switches),
    html("div", { "aria-live": "polite", id: "consequences" }, failed.size
      ? consequences(mesh, failed).map(({ tone, text }) => finding(tone, text))
      : finding("neutral", "Select servers to see what would stop working. This changes nothing.")),
  ]);
}

/** @param {Mesh} mesh */
function members(mesh) {
  const { members = [], agents = [], sites = [], founder } = mesh.status.cluster;
  const reports = upkeep.read()?.machines ?? [];
  const byName = (/** @type {string[]} */ ids) => [...ids].sort((a, b) => compareNames(mesh.nameOf(a), mesh.nameOf(b)));
  const rows = [...byName(members), ...byName(agents)].map((id) => ({
    id, machine: mesh.byID.get(id), report: reports.find(({ hostname }) => hostname === mesh.nameOf(id)),
  }));
  /** @typedef {import("../table.js").Column<typeof rows[0]>} Column */
  /** @type {Column[]} */
  const optional = [
    { title: "Site", cell: ({ id }) => sites.find(({ machines }) => machines.includes(id))?.name },
    { title: "Version", cell: ({ report }) => report?.version },
    {
      title: "Snapshot",
      cell: ({ report }) => report?.snapshotAgeSeconds !== undefined && ago(report.snapshotAgeSeconds),
    },
    {
      title: "Certificates",
      cell: ({ report }) => report?.certificateDays !== undefined &&
        `Expire in ${counted(report.certificateDays, "day")}`,
    },
  ];
  return table("Members", rows, ({ id }) => id, [
    { title: "Name", cell: ({ id, machine }) => machine ? machineLink(machine) : mesh.nameOf(id), isName: true },
    {
      title: "State",
      cell: ({ id, machine }) => !machine ? badge("Not in the mesh", "bad")
        : isReachable(machine) && !isServing(mesh, id) ? badge("Failing", "bad") : stateBadge(machine),
    },
    {
      title: "Role",
      cell: ({ id }) => (members.includes(id) ? "Server" : "Agent") + (id === founder ? ", founder" : ""),
    },
    { title: "Address", cell: ({ machine }) => literal(machine?.peer.ipv4) },
    ...optional.filter(({ cell }) => rows.some(cell)),
  ]);
}
