import { canEdit, request, Resource } from "../api.js";
import { badge, button, card, finding, heading, literal, loaded, qrPicture } from "../components.js";
import { field, openDialog, textInput, toast, valueOf } from "../dialog.js";
import { html } from "../dom.js";
import { ago, bytes } from "../format.js";
import { table } from "../table.js";
import { configuration, generateKeys } from "../wireguard.js";

/** @type {Resource<Guest[]>} */
const guests = new Resource("/v1/guests");
/** A hostname, an IPv4 address or an IPv6 address in brackets, and an optional port. */
const endpointPattern = String.raw`([A-Za-z0-9.\-]+|\[[0-9A-Fa-f:]+\])(:[0-9]{1,5})?`;

/** @param {import("../mesh.js").Mesh} mesh */
export function guestsView(mesh) {
  return [
    heading("Guests", "Phones and laptops that connect with the standard WireGuard app.",
      canEdit() && button("Add guest", () => addGuest(mesh.status.node), "primary")),
    loaded(guests, (all) => card("All guests", table("Guests", all, (g) => g.publicKey, [
      { title: "Name", cell: (g) => [g.name, g.allowExit && badge("Exit allowed")] },
      { title: "Address", cell: (g) => literal(g.ipv4 ?? g.ipv6) },
      { title: "Connects through", cell: (g) => g.member ?? badge("Never connected") },
      { title: "Last handshake", cell: (g) => ago(g.lastHandshakeSeconds) },
      { title: "Transferred", cell: (g) => g.rxBytes !== undefined && bytes(g.rxBytes + (g.txBytes ?? 0)) },
      { title: "Added by", cell: (g) => g.addedBy },
      { title: "", cell: (g) => canEdit() && button("Remove", () => removeGuest(g.name), "small", g.name) },
    ], "There are no guests yet. A new guest gets a QR code to scan."))),
  ];
}

/** @param {Status["node"]} node */
function addGuest(node) {
  openDialog("Add a guest", [
    field("Name", textInput("name", { required: true, maxlength: 63, placeholder: "phone" }),
      "The guest's hostname in the mesh: letters, digits and hyphens."),
    field("Endpoint (optional)",
      textInput("endpoint", { pattern: endpointPattern, placeholder: "vpn.example.org:41641" }),
      "Where the guest reaches this machine. The default is the machine's own address."),
    node.exit && html("label", { class: "check" }, html("input", { type: "checkbox", name: "exit" }),
      "Let the guest reach the Internet through this machine"),
  ], {
    label: "Add guest",
    async run(form) {
      const { privateKey, publicKey } = generateKeys();
      /** @type {GuestAccess} */
      const access = await request("POST", guests.path,
        { name: valueOf(form, "name"), publicKey, allowExit: form.has("exit") });
      const host = valueOf(form, "endpoint");
      const port = access.endpoints[0]?.split(":").at(-1) ?? node.port;
      guests.refresh();
      // The form must close first, or it would take the focus back.
      setTimeout(() => showConfiguration(access, privateKey, host && (/:\d+$/.test(host) ? host : `${host}:${port}`)));
    },
  });
}

/** @param {GuestAccess} access @param {string} privateKey @param {string} endpoint empty for the node's own */
function showConfiguration(access, privateKey, endpoint) {
  const { guest, endpoints } = access;
  const text = configuration(access, privateKey, endpoint || (endpoints[0] ?? ""));
  const download = () => {
    const href = URL.createObjectURL(new Blob([text]));
    html("a", { href, download: `${guest.name}.conf` }).click();
    setTimeout(() => URL.revokeObjectURL(href), 10000);
  };
  const warnings = [
    !endpoint && access.isLocal && `${endpoints[0] ?? "This machine"} is reachable only from its local network. ` +
      "For remote access, forward that UDP port on your router, and use the router's name as the endpoint.",
  ];
  openDialog(`Connect ${guest.name}`, [
    html("p", { class: "muted" },
      "Scan the code with the WireGuard app. The private key is not stored, so you see it only once."),
    qrPicture(text) ?? finding("warning", "The configuration is too long for a QR code. Download it instead."),
    warnings.map((warning) => warning && html("div", { class: "notice warning" }, finding("warning", warning))),
    html("details", {}, html("summary", {}, "Show the configuration"), html("pre", {}, text)),
  ], undefined, button("Download", download));
}

/** @param {string} name */
function removeGuest(name) {
  openDialog(`Remove ${name}?`, html("p", {}, "The guest is disconnected, and its configuration stops working."), {
    label: "Remove guest",
    isDestructive: true,
    async run() {
      await request("DELETE", `${guests.path}/${encodeURIComponent(name)}`);
      await guests.refresh();
      toast(`Removed ${name}.`);
    },
  });
}
