import { Resource } from "../api.js";
import { button, card, finding, heading, loaded } from "../components.js";
import { html, redraw } from "../dom.js";
import { counted, since } from "../format.js";

/** @type {Resource<DoctorReport>} the probes take seconds, so they are not repeated often */
const report = new Resource("/v1/doctor", 60);
/** @type {{level: string, title: string, tone: Tone}[]} by a finding's kind, or else its level */
const groups = [
  { level: "problem", title: "Problems", tone: "bad" },
  { level: "waiting", title: "Waiting for other machines", tone: "warning" },
  { level: "starting", title: "Starting", tone: "warning" },
  { level: "note", title: "Notes", tone: "neutral" },
  { level: "detail", title: "Details", tone: "neutral" },
  { level: "good", title: "Passed", tone: "good" },
];

/** @param {Diagnostic} entry */
function groupOf({ level, kind }) {
  return groups.some((group) => group.level === kind) ? kind : level;
}

/** @param {Diagnostic} entry */
function instructions({ fix, steps }) {
  return steps?.map(({ condition, action }, index) =>
    (condition ? `${condition}, ` : index > 0 ? "otherwise, " : "") + action) ?? fix;
}

/** @param {DoctorReport} model @param {string} name */
export function findingCards({ findings }, name) {
  return [
    !findings.some((entry) => ["problem", "waiting", "starting"].includes(groupOf(entry) ?? "")) &&
      html("div", { class: "notice good" }, finding("good", `${name} is healthy.`)),
    ...groups.map(({ level, title, tone }) => {
      const rows = findings.filter((entry) => groupOf(entry) === level);
      return rows.length > 0 && card(title,
        rows.map((entry) => finding(tone, `${entry.section}: ${entry.text}`, instructions(entry), entry.code)),
        html("small", {}, counted(rows.length, "check")));
    }),
  ];
}

/** @param {import("../mesh.js").Mesh} mesh */
export function diagnosticsView(mesh) {
  const body = loaded(report, (model) => findingCards(model, mesh.self.name));
  return [
    heading("Diagnostics", report.pending ? "Running the checks…" : `Checked ${since(report.time)}.`,
      button("Run again", () => { report.refresh(); redraw(); })),
    body,
  ];
}
