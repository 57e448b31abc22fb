// Requests to other machines. The node forwards them over the mesh, with this machine's rights.

import { Resource } from "./api.js";

/** A browser opens six connections to a server, and the status needs one of them. */
const concurrentRequests = 4;
const retrySeconds = 6;
const malformed = "The machine sent a malformed response.";
/** @type {Map<string, Resource<any>>} by path */
const resources = new Map();

/** @param {string} id @param {string} route @param {number} seconds */
function resource(id, route, seconds, method = "GET") {
  const path = `/v1/machines/${encodeURIComponent(id)}/v1/${route}`;
  const found = resources.get(path) ?? new Resource(path, seconds, method);
  resources.set(path, found);
  return found;
}

/**
 * @param {string} id
 * @returns {{status: Resource<Status>, doctor: Resource<DoctorReport>, config: Resource<Config>, logs: Resource<Logs>}}
 */
export function remote(id) {
  return {
    status: resource(id, "status", 30),
    doctor: resource(id, "doctor", 120),
    config: resource(id, "config", 30),
    logs: resource(id, "logs", 10, "POST"),
  };
}

/**
 * Reads one of many resources. Each response redraws the view, which starts the next request.
 * @template T
 * @param {Resource<T>} wanted
 */
export function readInTurn(wanted) {
  const all = [...resources.values()];
  if (all.filter((other) => other.pending).length >= concurrentRequests) return wanted.value;
  if (!awaitsRepair(wanted)) return wanted.read();
  // A grant or a repair should show soon, but all retries together stay below one per second.
  return wanted.read(Math.min(wanted.seconds, Math.max(retrySeconds, all.filter(awaitsRepair).length)));
}

/** @param {Resource<any>} resource */
function awaitsRepair(resource) {
  const findings = resource.value?.findings;
  return isRefused(resource) || (Array.isArray(findings) && findings.some((entry) => entry?.level === "problem"));
}

/** @param {Resource<any>} resource */
export function isRefused({ error }) {
  return error?.kind === "refused";
}

/**
 * The problems that `doctor` finds on a machine; undefined unless its latest request succeeded.
 * @param {string} id
 * @returns {Finding[] | undefined}
 */
export function reportedProblems(id) {
  const { doctor } = remote(id);
  try {
    const problems = readInTurn(doctor)?.findings.filter(({ level }) => level === "problem");
    return doctor.error ? undefined : problems?.map(({ code, level, text, fix }) =>
      ({ code: String(code), level, text: String(text), fix: fix && String(fix) }));
  } catch (_) {
    return [{ code: "", level: "problem", text: malformed }];
  }
}

/** Has every report requested again when a view shows it. */
export function expireReports() {
  for (const found of resources.values()) found.time = 0;
}

/**
 * Another machine can send JSON of any shape, which must not stop the rest of the page.
 * @param {() => import("./dom.js").Content} render
 */
export function guarded(render) {
  try {
    return render();
  } catch (_) {
    return malformed;
  }
}
