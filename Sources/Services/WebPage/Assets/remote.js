// Requests to other machines. The node forwards them over the mesh, with this machine's rights.

import { Resource } from "./api.js";

/** A browser opens six connections to a server, and the status needs one of them. */
const concurrentRequests = 4;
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
  const pending = [...resources.values()].filter((other) => other.pending).length;
  return pending < concurrentRequests ? wanted.read() : wanted.value;
}

/**
 * The problems that `doctor` finds on a machine; undefined until it has responded.
 * @param {string} id
 */
export function reportedProblems(id) {
  try {
    return readInTurn(remote(id).doctor)?.findings.filter(({ level }) => level === "problem")
      .map(({ section, text }) => `${section}: ${text}`);
  } catch (_) {
    return [malformed];
  }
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
