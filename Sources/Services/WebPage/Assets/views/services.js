import { badge, card, heading, literal, searchField } from "../components.js";
import { html } from "../dom.js";
import { listed } from "../format.js";
import { table } from "../table.js";

let query = "";

/** @param {import("../mesh.js").Mesh} mesh */
export function servicesView({ status, self }) {
  const services = (status.services ?? []).filter(({ id, names }) => [id, ...names].join(" ").includes(query));
  return [
    heading("Services", `The Kubernetes Services and Ingresses that ${self.name} resolves.`,
      searchField("Filter Services", query, (text) => { query = text; })),
    card("All Services", servicesTable(services, query ? "No Service matches."
      : "To publish a Service, run `kubectl expose deployment NAME --port 80 --type LoadBalancer`.")),
  ];
}

/** @param {NonNullable<Status["services"]>} services @param {string} [emptyText] */
export function servicesTable(services, emptyText) {
  return table("Services", services, (s) => `${s.kind} ${s.id}`, [
    { title: "Object", cell: (s) => [s.id, badge(s.kind)], order: (s) => s.id },
    { title: "Names", cell: (s) => s.names.map((name) => html("p", {}, literal(name))) },
    { title: "Addresses", cell: (s) => literal(listed(s.addresses)) },
    { title: "Ports", cell: (s) => listed(s.ports) },
    { title: "Ready machines", cell: (s) => s.readyMachines && (listed(s.readyMachines) || badge("None", "bad")) },
  ], emptyText);
}
