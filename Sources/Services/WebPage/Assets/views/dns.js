import { canEdit, request, Resource } from "../api.js";
import { badge, button, card, heading, literal, loaded, searchField } from "../components.js";
import { choice, field, openDialog, textInput, toast, valueOf } from "../dialog.js";
import { html } from "../dom.js";
import { table } from "../table.js";

/** @type {Resource<NameRecord[]>} */
const records = new Resource("/v1/names/records");
/** @type {Resource<{name: string, addresses: string[]}[]>} */
const hostnames = new Resource("/v1/names", 10);
const types = ["A", "AAAA", "CNAME", "TXT", "SRV", "MX"];
let query = "";

/** @param {import("../mesh.js").Mesh} mesh */
export function dnsView(mesh) {
  /** @param {string[]} texts */
  const isMatch = (...texts) => texts.join(" ").toLowerCase().includes(query.toLowerCase());
  return [
    heading("DNS", "Names that every machine in the mesh resolves. Only a record's owner can delete it.",
      searchField("Filter names", query, (text) => { query = text; }),
      canEdit() && button("Add record", addRecord, "primary")),
    loaded(records, (all) => card("Records", table("Records",
      all.filter((r) => isMatch(r.name, r.type, r.data)), (r) => [r.owner, r.name, r.type, r.data].join(" "), [
        { title: "Name", cell: (r) => [r.name, !r.served && badge("Not served", "warning")], order: (r) => r.name },
        { title: "Type", cell: (r) => badge(r.type), order: (r) => r.type },
        { title: "Value", cell: (r) => [literal(r.data), r.warning && html("small", { class: "note" }, r.warning)] },
        { title: "Owner", cell: (r) => mesh.nameOf(r.owner), order: (r) => mesh.nameOf(r.owner) },
        { title: "TTL", cell: (r) => `${r.ttl} s`, isNumber: true },
        {
          title: "",
          cell: (r) => canEdit() && r.owner === mesh.self.id &&
            button("Delete", () => deleteRecord(r), "small", r.name),
        },
      ], query ? "No record matches." : "No machine publishes a record yet."))),
    loaded(hostnames, (all) => card("Hostnames", table("Hostnames",
      all.filter((h) => isMatch(h.name, ...h.addresses)), (h) => h.name, [
        { title: "Name", cell: (h) => h.name },
        { title: "IPv4", cell: (h) => literal(h.addresses.find((address) => !address.includes(":"))) },
        { title: "IPv6", cell: (h) => literal(h.addresses.find((address) => address.includes(":"))) },
      ], "No hostname matches."))),
  ];
}

function addRecord() {
  openDialog("Add a DNS record", [
    field("Name", textInput("name", { required: true, placeholder: "grafana" }),
      "A name in the mesh's zone, @ or *.NAME."),
    field("Type", choice("type", types)),
    field("Value", textInput("data", { required: true, placeholder: "10.1.0.7" }), "As in a zone file."),
    field("TTL in seconds", textInput("ttl", { required: true, type: "number", min: 0, max: 86400, value: 20 })),
  ], {
    label: "Add record",
    async run(form) {
      const [name, type, data, ttl] = ["name", "type", "data", "ttl"].map((key) => valueOf(form, key));
      await request("POST", records.path, { name, type, data, ttl: Number(ttl) });
      await records.refresh();
      toast(`Published ${name}.`);
    },
  });
}

/** @param {NameRecord} record */
function deleteRecord({ name, type, data }) {
  openDialog(`Delete ${name}?`, html("p", {}, "Machines stop resolving ", literal(`${name} ${type} ${data}`), "."), {
    label: "Delete record",
    isDestructive: true,
    async run() {
      await request("DELETE", [records.path, ...[name, type, data].map(encodeURIComponent)].join("/"));
      await records.refresh();
      toast(`Deleted ${name}.`);
    },
  });
}
