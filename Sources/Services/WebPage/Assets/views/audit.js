import { Resource } from "../api.js";
import { badge, card, facts, finding, heading, literal, loaded, searchField } from "../components.js";
import { html } from "../dom.js";
import { ago, capitalized, date, listed, short } from "../format.js";
import { table } from "../table.js";

/** @type {Resource<AdminLog>} */
const log = new Resource("/v1/admin-log", 15);
/** @type {Resource<Trust>} */
const trust = new Resource("/v1/trust", 15);
let query = "";

/** @param {import("../mesh.js").Mesh} mesh */
export function auditView(mesh) {
  return [
    heading("Audit log", "Signed changes to the mesh. Admin keys never enter the browser, so use the command line."),
    loaded(trust, ({ alarms, owner, admins, tokenOpen, invitations, pending }) => [
      alarms.map(({ text, fix, code }) => html("div", { class: "notice bad" }, finding("bad", text, fix, code))),
      card("Trust", facts([
        ["Owner key", literal(owner)],
        ["Other admin keys", literal(listed(admins.map(short))) || "None"],
        ["Token", tokenOpen ? "Open: any machine that has the token can join" : "Closed"],
        ["Open invitations", String(invitations.filter(({ state }) => state === "open").length)],
        ["Waiting for admission", listed(pending.map((node) => `${short(node.id)} (${ago(node.lastSeenSeconds)})`))],
      ])),
    ]),
    loaded(log, ({ owner, entries }) => card("Entries", table("Entries",
      entries.filter((e) => `${e.kind} ${e.text} ${e.signer}`.toLowerCase().includes(query.toLowerCase())).reverse(),
      (e) => e.hash, [
        { title: "Change", cell: (e) => capitalized(e.text) },
        { title: "Kind", cell: (e) => badge(e.kind, e.kind === "revoke" || e.kind === "dismiss" ? "bad" : "neutral") },
        { title: "Signed by", cell: (e) => e.signer === owner ? "Owner" : mesh.nameOf(e.signer) },
        { title: "Date", cell: (e) => date(e.dateUnixSeconds), isNumber: true },
      ], query ? "No entry matches." : "The log is empty. Commands such as `invite` and `revoke` add entries."),
    searchField("Filter entries", query, (text) => { query = text; }))),
  ];
}
