import { editPolicy } from "../admin.js";
import { canEdit, request, Resource } from "../api.js";
import { badge, button, card, finding, heading, literal, loaded, prose } from "../components.js";
import { field, openDialog, textInput, valueOf } from "../dialog.js";
import { html } from "../dom.js";
import { ago, compareNames, listed } from "../format.js";
import { table } from "../table.js";

/** @type {Resource<Access>} */
const access = new Resource("/v1/access", 10);

/** @param {import("../mesh.js").Mesh} mesh */
export function accessView(mesh) {
  return [
    heading("Access policy", "Which machines may connect to which.",
      canEdit() && access.value && button("Edit policy", () => editPolicy(access.value?.policy?.yaml ?? "")),
      button("Check a connection", () => checkConnection(mesh.self.name))),
    loaded(access, (model) => model.policy ? policyCards(model, model.policy)
      : html("div", { class: "notice neutral" }, finding("neutral", "No policy is in force, so all traffic is allowed.",
        "to restrict traffic, write a policy file and run `edgevpn-swift access apply FILE`"))),
  ];
}

/** @param {Access} model @param {Policy} policy */
function policyCards({ machines, guests, denials }, policy) {
  const everyone = [
    ...machines.map((m) => ({ name: m.hostname ?? m.id, groups: m.groups })),
    ...guests.map((g) => ({ name: g.name ?? g.publicKey, groups: g.groups })),
  ].map(({ name, groups }) => ({ name, groups: groups.length ? groups : ["No group"] }));
  const groupNames = [...new Set([...Object.keys(policy.groups), ...everyone.flatMap(({ groups }) => groups)])];
  /** @param {string} group */
  const members = (group) => everyone.filter(({ groups }) => groups.includes(group)).map(({ name }) => name);
  return [
    !policy.readable && html("div", { class: "notice bad" },
      finding("bad", "This release cannot read the policy, so the node denies all traffic.", "upgrade the node")),
    card("Rules", table("Rules", policy.rules, (rule) => String(rule.line), [
      { title: "From", cell: (rule) => rule.from.join(", ") },
      { title: "To", cell: (rule) => rule.to.join(", ") },
      {
        title: "Allow",
        cell: (rule) => html("div", { class: "badges" }, rule.allow.map((service) => badge(service, "good"))),
      },
      { title: "Line", cell: (rule) => String(rule.line), isNumber: true },
    ], "The policy has no rules."), html("small", {}, `Version ${policy.version}`)),
    card("Recently denied on this machine",
      table("Denials", denials, (d) => [d.direction, d.source, d.destination, d.service].join(" "), [
      { title: "From", cell: (d) => d.sourceName ?? literal(d.source), isName: true },
      { title: "To", cell: (d) => d.destinationName ?? literal(d.destination), isName: true },
      { title: "Service", cell: (d) => d.service && badge(d.service, "bad") },
      { title: "Reason", cell: (d) => [prose(d.text), d.fix && html("small", { class: "note" }, prose(d.fix))] },
      { title: "Last seen", cell: (d) => ago(d.lastSeenSeconds), isNumber: true },
    ], "Nothing has been denied.")),
    html("div", { class: "columns" },
      card("Groups", table("Groups", groupNames, (group) => group, [
        { title: "Group", cell: (group) => group },
        { title: "Members", cell: (group) => listed(members(group).sort(compareNames), 12) },
      ], "The policy has no groups.")),
      card("Policy file", html("pre", {}, policy.yaml))),
  ];
}

/** @param {string} hostname */
function checkConnection(hostname) {
  const result = html("div", { "aria-live": "polite" });
  openDialog("Check a connection", [
    field("From", textInput("from", { required: true, value: hostname }), "A machine, a guest, a group or an address."),
    field("To", textInput("to", { required: true })),
    field("Service", textInput("service", { required: true, placeholder: "tcp/22" })),
    result,
  ], {
    label: "Check",
    staysOpen: true,
    async run(form) {
      result.replaceChildren();
      const path = ["from", "to", "service"].map((name) => encodeURIComponent(valueOf(form, name))).join("/");
      /** @type {{allowed: boolean, text: string, fix?: string}} */
      const { allowed, text, fix } = await request("GET", `/v1/access/explain/${path}`);
      const tone = allowed ? "good" : "bad";
      result.append(html("div", { class: `notice ${tone}` },
        finding(tone, `${allowed ? "Allowed" : "Denied"}: ${text}`, fix)));
    },
  });
}
