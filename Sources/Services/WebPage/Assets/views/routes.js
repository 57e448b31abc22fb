import { badge, card, empty, facts, heading, literal, machineLink, stateBadge } from "../components.js";
import { html } from "../dom.js";
import { listed } from "../format.js";
import { table } from "../table.js";

/** @type {Record<string, [string, Tone]>} */
const states = {
  offered: ["Advertised", "good"],
  accepted: ["Active", "good"],
  detached: ["Cannot forward", "bad"],
  unreached: ["Unreachable", "bad"],
  refused: ["Rejected", "warning"],
  ignored: ["Not accepted", "neutral"],
};

/** @param {import("../mesh.js").Mesh} mesh */
export function routesView(mesh) {
  const { routes = [], exit } = mesh.status;
  /** @param {Route} route */
  const routers = ({ state, offeredBy }) =>
    [...new Set(state === "offered" || state === "detached" ? [mesh.self.name, ...offeredBy] : offeredBy)];
  return [
    heading("Routes", `The subnets and exit nodes that ${mesh.self.name} can reach through the mesh.`,
      html("a", { class: "button", href: "#/settings" }, "Routing settings")),
    card("Subnet routes", table("Subnet routes", routes, (r) => r.network, [
      {
        title: "Subnet",
        cell: (r) => [literal(r.network), r.lan && html("small", { class: "note" }, `Mapped to ${r.lan}`)],
      },
      {
        title: "State",
        cell: (r) => [badge(...states[r.state] ?? [r.state]), r.reason && html("small", { class: "note" }, r.reason)],
      },
      { title: "Active router", cell: (r) => r.carrier },
      { title: "Advertised by", cell: (r) => listed(routers(r)) },
      { title: "Accepted by", cell: (r) => listed(r.acceptedBy ?? (r.state === "accepted" ? [mesh.self.name] : [])) },
    ], "No machine advertises a subnet. To advertise one, set `route` on a machine in that subnet.")),
    html("div", { class: "columns" },
      card("Internet traffic", exit ? facts([
        ["Exit node", exit.node],
        ["State", exit.state === "carrying" ? badge("Active", "good") : badge("Not forwarding", "bad")],
        ["Reason", exit.reason],
        ["Families", exit.families.join(" and ")],
        ["If it fails", exit.fallback === "block" && !exit.bypassed ? "Traffic is blocked" : "Traffic leaves directly"],
      ]) : empty("Traffic leaves directly. To use an exit node, set `exit-node`.")),
      card("Exit nodes", table("Exit nodes", mesh.machines.filter((m) => m.peer.exit), (m) => m.id, [
        { title: "Name", cell: machineLink },
        { title: "State", cell: stateBadge },
        { title: "Families", cell: (m) => m.peer.exit?.join(" and ") },
      ], "No machine is an exit node."))),
  ];
}
