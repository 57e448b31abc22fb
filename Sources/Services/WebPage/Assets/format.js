// Figures and sentences as people read them.

/** Stands for an unknown value. */
export const none = "–";

/** @param {number} value @param {string[]} units in steps of 1,000 */
function scaled(value, units) {
  let step = 0;
  for (; value >= 999.5 && step < units.length - 1; step += 1) value /= 1000;
  return `${value.toFixed(step > 0 && value < 9.95 ? 1 : 0)} ${units[step]}`;
}

/** @param {number | undefined} count */
export function bytes(count) {
  return count === undefined ? none : scaled(count, ["B", "kB", "MB", "GB", "TB"]);
}

/** @param {number | undefined} bytesPerSecond */
export function rate(bytesPerSecond) {
  if (bytesPerSecond === undefined) return none;
  return scaled(bytesPerSecond * 8, ["bit/s", "kbit/s", "Mbit/s", "Gbit/s"]);
}

/** @param {number | undefined} value */
export function milliseconds(value) {
  return value === undefined ? none : `${value.toFixed(value < 9.95 ? 1 : 0)} ms`;
}

/** @param {number | undefined} seconds */
export function ago(seconds) {
  if (seconds === undefined) return none;
  if (seconds < 90) return `${Math.max(0, Math.round(seconds))} s ago`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} min ago`;
  if (seconds < 172800) return `${Math.round(seconds / 3600)} h ago`;
  return `${Math.round(seconds / 86400)} days ago`;
}

/** @param {number} time in Unix milliseconds */
export function since(time) {
  return ago((Date.now() - time) / 1000);
}

/** @param {number | undefined} unixSeconds */
export function date(unixSeconds) {
  if (unixSeconds === undefined) return none;
  return new Date(unixSeconds * 1000)
    .toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" });
}

/** @param {number} count @param {string} noun */
export function counted(count, noun) {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** @param {string[]} names @param {number} limit */
export function listed(names, limit = 5) {
  const rest = names.length - limit;
  return names.slice(0, limit).join(", ") + (rest > 0 ? ` and ${rest} more` : "");
}

/** @param {string} text */
export function capitalized(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** @param {string} id a node ID or a key */
export function short(id) {
  return id.slice(0, 8);
}

/** Orders node-2 before node-10. */
export const compareNames = new Intl.Collator("en", { numeric: true }).compare;
