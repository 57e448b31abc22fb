// The findings of the nodes, sorted by the machine that each is about. The page diagnoses nothing.

import { isReachable } from "./mesh.js";
import { reportedProblems } from "./remote.js";

/** @typedef {import("./mesh.js").Machine} Machine */
/** @typedef {Finding & {subject: Machine, reporter: Machine}} Problem */

/** Each query opens a session and runs the probes of `doctor`. */
const queryLimit = 100;

/**
 * This node's findings about the cluster, without the notes.
 * @param {import("./mesh.js").Mesh} mesh @param {string} [id] limits them to one machine
 */
export function clusterProblems({ status }, id) {
  return (status.cluster.findings ?? []).filter(({ level, machine }) => level !== "note" && (!id || machine === id));
}

/** What this node and the `doctor` of each machine report. */
export class FleetProblems {
  /** @param {import("./mesh.js").Mesh} mesh @param {Machine[]} machines the machines to query */
  constructor(mesh, machines) {
    const known = clusterProblems(mesh);
    /** @type {Set<Machine>} the machines whose report has arrived */
    this.reporters = new Set();
    /** @type {Problem[]} */
    this.all = [];
    for (const machine of machines.filter(isReachable).slice(0, queryLimit)) {
      const findings = reportedProblems(machine.id);
      if (findings) this.reporters.add(machine);
      this.all.push(...(findings ?? []).filter((finding) => isAbout(machine, finding, known))
        .map((finding) => ({ ...finding, subject: machine, reporter: machine })));
    }
    for (const finding of known) {
      const subject = mesh.byID.get(finding.machine ?? "");
      // A machine's own finding is preferred, because it has the cause.
      if (!subject || this.about(subject).some(({ code }) => code === finding.code)) continue;
      this.all.push({ ...finding, subject, reporter: mesh.self });
    }
  }

  /** @param {Machine} machine */
  about(machine) {
    return this.all.filter(({ subject }) => subject === machine);
  }
}

/**
 * Every member reports a fault of the cluster, and only the status specifies whose fault it is.
 * @param {Machine} reporter @param {Finding} finding @param {Finding[]} known this node's cluster findings
 */
function isAbout(reporter, finding, known) {
  const similar = known.filter(({ code }) => code === finding.code);
  const same = similar.filter(({ text }) => text === finding.text);
  return !similar.length || (same.length ? same : similar).some(({ machine }) => machine === reporter.id);
}
