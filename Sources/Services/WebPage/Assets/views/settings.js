import { canEdit, request, Resource } from "../api.js";
import { badge, button, card, finding, heading, literal, loaded } from "../components.js";
import { choice, field, openDialog, textInput, toast, valueOf } from "../dialog.js";
import { html } from "../dom.js";
import { capitalized, listed } from "../format.js";
import { table } from "../table.js";

/** @type {Resource<Config>} */
const ownConfig = new Resource("/v1/config", 10);
/**
 * An option belongs to the last group that matches its name.
 * @type {[string, RegExp][]}
 */
const groups = [["Node", /./],
  ["Discovery and paths", /^(peer|advertise|transport|dht|mdns|relay|birthday|metered)/],
  ["Routing", /route|exit|network/], ["DNS", /^dns/]];
const [booleans, switches] = [["true", "false"], ["on", "off"]];
/** @type {Record<string, string[] | undefined>} options without an entry take any text */
const choices = {
  mdns: booleans,
  metered: booleans,
  "cluster-network": booleans,
  "offer-exit": booleans,
  "dns-query-log": booleans,
  "route-masquerade": switches,
  "birthday-punching": ["auto", "on", "off"],
  "renew-certificates": switches,
  transport: ["auto", "tcp", "tls"],
  "cluster-ports": ["auto", "open", "closed"],
  "load-balancer": ["all", "class"],
  "exit-fallback": ["block", "direct"],
  "dns-integration": ["auto", "off", "resolved", "resolvconf", "file"],
  "log-level": ["trace", "debug", "info", "notice", "warning", "error", "critical"],
};
const unset = "Not set here";

/** @param {import("../mesh.js").Mesh} mesh */
export function settingsView(mesh) {
  return [
    heading("Settings", `The options of ${mesh.self.name}. ` +
      (canEdit() ? "Changes apply at once, and persist across restarts." : "This session cannot change them.")),
    loaded(ownConfig, (model) => optionCards(model, ownConfig)),
  ];
}

/** @param {Config} model @param {Resource<Config>} config receives the changes */
export function optionCards({ options, notes }, config) {
  return [
    notes.map((note) => html("div", { class: "notice warning" }, finding("warning", note))),
    groups.map(([title]) => card(title,
      options.filter(({ name, live }) => live &&
        groups.filter(([, pattern]) => pattern.test(name)).at(-1)?.[0] === title)
        .map((option) => setting(option, config)))),
    card("Options that require a restart",
      table("Options", options.filter((o) => !o.live && (o.values || o.restartPending)), (o) => o.name, [
        { title: "Option", cell: (o) => o.name },
        { title: "Value", cell: value },
        { title: "Source", cell: (o) => o.location ?? capitalized(o.source) },
      ], "All of these options have their default values.")),
  ];
}

/** @param {NodeOption} option */
function value({ values, defaultValue, restartPending }) {
  return [
    values ? literal(listed(values) || "none") : html("span", { class: "muted" }, `Default: ${defaultValue}`),
    restartPending && badge("Restart pending", "warning"),
  ];
}

/** @param {NodeOption} option @param {Resource<Config>} config */
function setting(option, config) {
  return html("div", { class: "setting", "data-key": option.name },
    html("div", {}, html("strong", {}, option.name),
      html("small", { class: "note" }, option.help?.split(". ")[0] + ".")),
    html("div", {}, value(option)),
    canEdit() && button("Edit", () => edit(option, config), "small", option.name));
}

/** @param {NodeOption} option @param {Resource<Config>} config */
function edit({ name, values = [], isList, help, source }, config) {
  const offered = choices[name];
  const control = offered
    ? choice("value", [...new Set([unset, ...offered, ...values])], values[0])
    : isList ? html("textarea", { name: "value", rows: 4, spellcheck: "false" }, values.join("\n"))
      : textInput("value", { value: values[0] });
  const hint = offered ? "" : `${isList ? "Enter one value per line. " : ""}Leave empty to remove the saved value.`;
  openDialog(`Edit ${name}`, [
    html("p", { class: "muted" }, help),
    field("Value", control, hint),
    source !== "set" && source !== "default" && html("p", { class: "muted" }, `A saved value overrides the ${source}.`),
  ], {
    label: "Save",
    async run(form) {
      const lines = valueOf(form, "value").split("\n").map((line) => line.trim()).filter((line) => line &&
        line !== unset);
      /** @type {{restartRequired: string[]}} */
      const result = await request("POST", config.path, lines.length ? { set: { [name]: lines } } : { unset: [name] });
      await config.refresh();
      toast(result.restartRequired.includes(name) ? `Saved ${name}. Restart the node to apply it.` : `Saved ${name}.`);
    },
  });
}
