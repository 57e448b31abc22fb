// What stops working if some machines fail, derived from the node's status.

import { counted, listed } from "./format.js";
import { isReachable } from "./mesh.js";
import { clusterProblems } from "./problems.js";

/** @typedef {import("./mesh.js").Mesh} Mesh */
/** @typedef {{tone: Tone, text: string}} Consequence */

/**
 * @param {Mesh} mesh @param {Set<string>} failed node IDs, in addition to the machines that are down
 */
export function quorum(mesh, failed = new Set()) {
  const { members = [], servers: total = members.length, serversResponding = 0 } = mesh.status.cluster;
  const up = Math.max(0, serversResponding - members.filter((id) => failed.has(id) && isServing(mesh, id)).length);
  const needed = Math.floor(total / 2) + 1;
  return { total, up, needed, spare: up - needed };
}

/**
 * Whether the node reports no problem with a server or an agent.
 * @param {Mesh} mesh @param {string} id
 */
export function isServing(mesh, id) {
  return clusterProblems(mesh, id).length === 0;
}

/** @param {Mesh} mesh @param {string | undefined} id @param {Set<string>} failed */
function isRunning(mesh, id, failed) {
  const machine = mesh.byID.get(id ?? "");
  return machine !== undefined && isReachable(machine) && !failed.has(machine.id);
}

/** @param {Mesh} mesh @param {Set<string>} failed @returns {Consequence[]} */
export function consequences(mesh, failed) {
  const { cluster, routes = [], guests = [], exit } = mesh.status;
  const names = [...failed].map((id) => mesh.nameOf(id));
  /** @type {Consequence[]} */
  const result = [];
  /** @param {Tone} tone @param {string} text */
  const add = (tone, text) => result.push({ tone, text });

  if (cluster.members?.some((id) => failed.has(id) && isServing(mesh, id))) {
    const { total, up, needed, spare } = quorum(mesh, failed);
    const count = `${up} of ${counted(total, "server")} up, ${needed} needed`;
    if (spare < 0) add("bad", `The cluster loses its quorum and accepts no writes: ${count}.`);
    else if (spare > 0) add("good", `The cluster keeps its quorum: ${count}.`);
    else add("warning", `The cluster keeps its quorum, but cannot lose another server: ${count}.`);
  }
  const voters = cluster.leaseVoters ?? [];
  if (voters.some((id) => failed.has(id)) &&
      voters.filter((id) => isRunning(mesh, id, failed)).length * 2 <= voters.length) {
    add("bad", "`elect` and `lock` grant no leases, because too few voters remain.");
  }
  for (const route of routes) {
    const routers = route.offeredBy.concat(route.state === "offered" ? [mesh.self.name] : []);
    if (!routers.some((name) => names.includes(name))) continue;
    const others = routers.filter((name) => isRunning(mesh, mesh.named(name)?.id, failed));
    if (others.length) add("good", `The subnet ${route.network} stays reachable through ${listed(others)}.`);
    else add("bad", `The subnet ${route.network} becomes unreachable, because it has no other router.`);
  }
  if (exit && names.includes(exit.node)) {
    add("bad", `Internet traffic of ${mesh.self.name} ` +
      (exit.fallback === "block" ? "is blocked by the kill switch." : "bypasses the exit node."));
  }
  const relayed = mesh.peers.filter((m) =>
    m.path === "relay" && !failed.has(m.id) && names.includes(m.peer.relay ?? ""));
  if (relayed.length) {
    add("warning", `The path to ${listed(relayed.map((m) => m.name))} needs another relay.`);
  }
  const served = guests.filter((guest) => names.includes(guest.member ?? ""));
  if (served.length) {
    add("bad", `Guests lose their connection: ${listed(served.map((guest) => guest.name))}.`);
  }
  return result;
}
