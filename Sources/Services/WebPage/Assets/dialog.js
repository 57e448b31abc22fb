// Modal dialogs. They are outside the view, so that a refresh never disturbs what you type.

import { button, errorNotice } from "./components.js";
import { html } from "./dom.js";

/** @typedef {import("./dom.js").Content} Content */

/**
 * @param {string} title @param {Content} body
 * @param {{label: string, isDestructive?: boolean, staysOpen?: boolean,
 *   run: (form: FormData) => Promise<void>}} [action] if it throws, the dialog shows the error
 * @param {Content} [otherButtons]
 */
export function openDialog(title, body, action, otherButtons) {
  const problem = html("div");
  const dialog = html("dialog", { "aria-label": title });
  const form = html("form", { class: "stack" }, html("h2", {}, title), body, problem,
    html("footer", {}, otherButtons, button(action ? "Cancel" : "Done", () => dialog.close()),
      action && html("button", { class: `button ${action.isDestructive ? "danger" : "primary"}` }, action.label)));
  dialog.append(form);
  dialog.onclose = () => dialog.remove();
  form.onsubmit = async (event) => {
    event.preventDefault();
    if (form.hasAttribute("aria-busy")) return;
    form.setAttribute("aria-busy", "true");
    problem.replaceChildren();
    try {
      await action?.run(new FormData(form));
      if (!action?.staysOpen) dialog.close();
    } catch (error) {
      problem.replaceChildren(errorNotice(/** @type {import("./api.js").RequestError} */ (error)));
    }
    form.removeAttribute("aria-busy");
  };
  document.body.append(dialog);
  dialog.showModal();
}

/** @param {string} label @param {HTMLElement} control @param {Content} [hint] */
export function field(label, control, hint) {
  return html("label", { class: "field" }, html("span", {}, label), control, hint && html("small", {}, hint));
}

/** @param {string} name @param {import("./dom.js").Attributes} attributes */
export function textInput(name, attributes) {
  return html("input", { name, autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
}

/** @param {string} name @param {string[]} choices @param {string} [selected] */
export function choice(name, choices, selected) {
  return html("select", { name }, choices.map((value) => html("option", { selected: value === selected }, value)));
}

/** @param {FormData} form @param {string} name */
export function valueOf(form, name) {
  return String(form.get(name) ?? "").trim();
}

/**
 * Confirms a change.
 * @param {string} text
 */
export function toast(text) {
  const message = html("p", {}, text);
  document.getElementById("toast")?.replaceChildren(message);
  setTimeout(() => message.remove(), 5000);
}
