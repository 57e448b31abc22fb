// The elements that views are made of.

import { html, redraw, svg } from "./dom.js";
import { capitalized, since } from "./format.js";
import { stateStyles } from "./mesh.js";
import { qrCode } from "./qr.js";

/** @typedef {import("./dom.js").Content} Content */
/** @typedef {import("./mesh.js").Machine} Machine */

const longestAddress = 39;
const circle = "M3 12a9 9 0 1 0 18 0a9 9 0 1 0-18 0";
/** Strokes on a grid of 24 by 24. */
const icons = {
  overview: "M4 4h7v9H4zM4 17h7v3H4zM15 4h5v4h-5zM15 12h5v8h-5z",
  machine: "M4 5h16v11H4zM8 20h8M12 16v4",
  server: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.1M8 17h.1",
  pulse: "M3 12h4l3-7 4 14 3-7h4",
  globe: `${circle}M3 12h18M12 3c-5 5-5 13 0 18c5-5 5-13 0-18`,
  route: "M4 8h15l-4-4M20 16H5l4 4",
  phone: "M7 3h10v18H7zM11 17.5h2",
  shield: "M12 3l8 3v6c0 4-3 7.5-8 9c-5-1.5-8-5-8-9V6z",
  log: "M6 3h12v18H6zM9.5 8h5M9.5 12h5M9.5 16h3",
  sliders: "M4 7h9M17 7h3M17 4v6M4 17h3M11 17h9M7 14v6",
  box: "M12 3l8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9",
  menu: "M4 7h16M4 12h16M4 17h16",
  good: `${circle}M8.5 12.5l2.5 2.5 4.5-5.5`,
  neutral: `${circle}M12 11v5M12 8v.1`,
  warning: "M12 4l9.5 16h-19zM12 10v4M12 17v.1",
  bad: `${circle}M12 7.5v5M12 16v.1`,
};

/** @typedef {keyof typeof icons} Icon */

/** @param {Icon} name */
export function iconPath(name) {
  return icons[name];
}

/** @param {Icon} name */
export function icon(name) {
  return svg("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: icons[name] }));
}

/** @param {Content} title @param {Content} description @param {Content[]} actions */
export function heading(title, description, ...actions) {
  return html("header", { class: "heading" },
    html("div", {}, html("h1", { tabindex: -1 }, title), html("p", {}, description)), ...actions);
}

/** @param {string} title @param {Content} body @param {Content[]} actions */
export function card(title, body, ...actions) {
  return html("section", { class: "card", "data-key": title },
    html("header", {}, html("h2", {}, title), ...actions), body);
}

/** @param {string} label @param {string} value @param {string} detail @param {Tone} [tone] @param {string} [href] */
export function statistic(label, value, detail, tone, href) {
  return html(href ? "a" : "div", { class: "card statistic", href },
    html("span", {}, label), html("strong", {}, value), html("small", { class: tone && `dot ${tone}` }, detail));
}

/** @param {string} text @param {Tone} tone */
export function badge(text, tone = "neutral") {
  return html("span", { class: `badge ${tone}` }, text);
}

/** @param {Machine} machine */
export function stateBadge({ state }) {
  return badge(stateStyles[state].label, stateStyles[state].tone);
}

/**
 * @param {string} label @param {() => void} action @param {string} style
 * @param {string} [subject] for screen readers
 */
export function button(label, action, style = "", subject) {
  return html("button", {
    type: "button", class: `button ${style}`, onclick: action, "aria-label": subject && `${label} ${subject}`,
  }, label);
}

/** @param {string | undefined} text an address, or a key or an ID, which may wrap */
export function literal(text) {
  return text && html("span", { class: `literal ${text.length > longestAddress ? "long" : ""}` }, text);
}

/**
 * Shows the parts between backticks as commands.
 * @param {string} text
 */
export function prose(text) {
  return text.split("`").map((part, index) => index % 2 ? html("code", {}, part) : part);
}

/** @param {string} id */
export function machineURL(id) {
  return `#/machines/${encodeURIComponent(id)}`;
}

/** @param {{id: string, name: string}} machine */
export function machineLink({ id, name }) {
  return html("a", { href: machineURL(id), class: "machine-link" }, name);
}

/** @param {Tone} tone @param {string} text @param {string | string[]} [fix] @param {string} [code] */
export function finding(tone, text, fix, code) {
  return html("div", { class: `finding ${tone}` }, icon(tone),
    html("div", {}, html("p", {}, prose(text)),
      [fix || []].flat().map((step) => html("p", { class: "fix" }, prose(capitalized(step))))),
    code && html("span", { class: "literal code" }, code));
}

/** @param {import("./problems.js").Problem} problem */
export function problemRow({ subject, reporter, text, fix, code }) {
  return finding("bad", `${reporter.name}${reporter === subject ? "" : " reports"}: ${text}`, fix, code);
}

/** @param {import("./api.js").RequestError} error */
export function errorNotice(error) {
  return html("div", { class: "notice bad", role: "alert" }, finding("bad", capitalized(error.message), error.fix));
}

/** @param {string} text */
export function empty(text) {
  return html("p", { class: "empty" }, prose(text));
}

/**
 * Renders a response, or why there is none.
 * @template T
 * @param {import("./api.js").Resource<T>} resource @param {(value: T) => Content} render
 */
export function loaded(resource, render) {
  const value = resource.read();
  return html("div", { class: "stack", "data-key": resource.path },
    resource.error && errorNotice(resource.error),
    value === undefined ? !resource.error && empty("Loading…") : render(value));
}

/**
 * Omits rows without a value.
 * @param {[string, Content][]} rows
 */
export function facts(rows) {
  return html("dl", { class: "facts" }, rows.filter(([, value]) => value).map(([name, value]) =>
    html("div", { "data-key": name }, html("dt", {}, name), html("dd", {}, value))));
}

/** @param {import("./mesh.js").MeshEvent[]} events */
export function eventList(events) {
  if (!events.length) return empty("No recent changes.");
  return html("ul", { class: "rows" }, events.map((event) =>
    html("li", { "data-key": `${event.id} ${event.time}` },
      html("span", { class: `dot ${event.tone}` }, machineLink(event), ` ${event.text}`),
      html("small", {}, since(event.time)))));
}

/** @param {string} label @param {string} value @param {(value: string) => void} onChange */
export function searchField(label, value, onChange) {
  return html("input", {
    type: "search", placeholder: label, "aria-label": label, value, spellcheck: "false",
    oninput: (event) => { onChange(event.target.value); redraw(); },
  });
}

/** @param {string} text */
export function qrPicture(text) {
  const rows = qrCode(text);
  return rows && svg("svg", {
    class: "qr", viewBox: `-4 -4 ${rows.length + 8} ${rows.length + 8}`, role: "img", "aria-label": "QR code",
  }, svg("path", { d: rows.flatMap((row, y) => row.map((isDark, x) => isDark ? `M${x} ${y}h1v1h-1z` : "")).join("") }));
}
