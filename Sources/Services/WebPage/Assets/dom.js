// Views build plain elements, and `update` copies the differences into the document, which keeps
// focus, selection and scroll positions. A string always becomes a text node, never markup.

/** @typedef {Node | string | false | null | undefined} Child */
/** @typedef {Child | (Child | Child[])[]} Content */
/** @typedef {Record<string, string | number | boolean | undefined | ((event: any) => void)>} Attributes */

/** Control characters are invisible, or reorder the text around them. */
const controls = /(?![\n\t])[\p{Cc}\p{Bidi_Control}]/gu;
const handlers = ["onclick", "oninput", "onchange", "onkeydown", "onfocus", "onblur",
  "onpointerenter", "onpointerleave"];

/**
 * @template {Element} T
 * @param {T} element @param {Attributes} attributes @param {Content[]} content
 */
function fill(element, attributes, content) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) Reflect.set(element, name, value);
    else if (value !== false && value !== undefined) {
      element.setAttribute(name, value === true ? "" : String(value));
    }
  }
  for (const child of content.flat(2)) {
    if (child) element.append(typeof child === "string" ? child.replace(controls, "\ufffd") : child);
  }
  return element;
}

/**
 * Creates an HTML element.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag @param {Attributes} attributes @param {Content[]} content
 */
export function html(tag, attributes = {}, ...content) {
  return fill(document.createElement(tag), attributes, content);
}

/**
 * Creates an SVG element.
 * @param {string} tag @param {Attributes} attributes @param {Content[]} content
 */
export function svg(tag, attributes = {}, ...content) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, content);
}

/**
 * Makes `shown` equal to `next`. A child with `data-key` keeps its element when others come and go.
 * @param {Element} shown @param {Element} next
 */
export function update(shown, next) {
  for (const name of shown.getAttributeNames()) {
    if (!next.hasAttribute(name)) shown.removeAttribute(name);
  }
  for (const { name, value } of Array.from(next.attributes)) {
    if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  for (const name of handlers) {
    const handler = Reflect.get(next, name);
    if (Reflect.get(shown, name) !== handler) Reflect.set(shown, name, handler);
  }
  const previous = keyed(shown);
  const wanted = keyed(next);
  for (const [key, child] of previous) if (!wanted.has(key)) child.remove();
  let position = shown.firstChild;
  for (const [key, child] of wanted) {
    const kept = previous.get(key) ?? child;
    if (kept === position) position = kept.nextSibling;
    else shown.insertBefore(kept, position);
    if (kept === child) continue;
    if (kept instanceof Element && child instanceof Element) update(kept, child);
    else if (kept.nodeValue !== child.nodeValue) kept.nodeValue = child.nodeValue;
  }
}

/** @param {Element} parent */
function keyed(parent) {
  /** @type {Map<string, ChildNode>} */
  const children = new Map();
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const child of Array.from(parent.childNodes)) {
    const kind = `${child.nodeName} ${child instanceof Element ? child.getAttribute("data-key") : ""}`;
    const count = (counts.get(kind) ?? 0) + 1;
    counts.set(kind, count);
    children.set(`${count} ${kind}`, child);
  }
  return children;
}

/** Asks the application to render the current view again. */
export function redraw() {
  window.dispatchEvent(new Event("redraw"));
}
