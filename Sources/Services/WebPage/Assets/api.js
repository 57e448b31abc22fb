// The session and the requests to the node. The token is in local storage, which, unlike a cookie,
// is private to this port.

import { redraw } from "./dom.js";

/** An error response of the node, or a failure to reach it. */
export class RequestError extends Error {
  /** @param {string} message @param {string} fix @param {string} [kind] such as `refused` */
  constructor(message, fix, kind) {
    super(message);
    this.fix = fix;
    this.kind = kind;
  }
}

/** Why there is no session, after a login or a session was rejected. */
export let signOutReason = "";

/** @returns {{token: string, access: "full" | "read-only"} | null} */
export function session() {
  return JSON.parse(localStorage.getItem("session") ?? "null");
}

export function canEdit() {
  return session()?.access === "full";
}

/**
 * @param {string} method @param {string} path @param {object} [body]
 * @returns {Promise<any>}
 */
export async function request(method, path, body) {
  const token = session()?.token;
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), path === "/v1/status" ? 8000 : 60000);
  let response, result;
  try {
    response = await fetch(path, {
      method,
      headers: token ? { authorization: `Bearer ${token}` } : {},
      body: body && JSON.stringify(body),
      credentials: "omit",
      signal: timeout.signal,
    });
    result = await response.json();
  } catch (_) {
    throw new RequestError("the node is not responding",
      "if it has restarted or the session has expired, run `edgevpn-swift ui` for a new login URL");
  } finally {
    clearTimeout(timer);
  }
  if (response.ok) return result;
  if (response.status === 401) {
    signOutReason = result.error;
    // A used login URL does not end a session that still works.
    if (path !== "/session" && token === session()?.token) localStorage.removeItem("session");
    redraw();
  }
  throw new RequestError(result.error, result.fix, result.kind);
}

/** @param {string} code */
export async function logIn(code) {
  localStorage.setItem("session", JSON.stringify(await request("POST", "/session", { code })));
}

export async function logOut() {
  await request("DELETE", "/session").catch(() => {});
  localStorage.removeItem("session");
  location.reload();
}

/**
 * The latest response of a route. It is requested only while a view shows it.
 * @template T
 */
export class Resource {
  /** @param {string} path @param {number} seconds how long a response stays current */
  constructor(path, seconds = 5, method = "GET") {
    this.method = method;
    this.path = path;
    this.seconds = seconds;
    /** @type {T | undefined} */
    this.value = undefined;
    /** @type {RequestError | undefined} */
    this.error = undefined;
    this.time = 0;
    this.pending = 0;
  }

  /** Returns the latest response, and requests a newer one if it is old. */
  read(seconds = this.seconds) {
    if (!this.pending && Date.now() - this.time > seconds * 1000) this.refresh();
    return this.value;
  }

  async refresh() {
    this.pending += 1;
    try {
      this.value = await request(this.method, this.path);
      this.error = undefined;
    } catch (error) {
      this.error = /** @type {RequestError} */ (error);
    }
    this.pending -= 1;
    this.time = Date.now();
    redraw();
  }
}
