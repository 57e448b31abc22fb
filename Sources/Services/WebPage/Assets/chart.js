// Line charts of a machine's recent history.

import { html, svg } from "./dom.js";
import { rate } from "./format.js";

/** @typedef {import("./mesh.js").Sample} Sample */
/** @typedef {{field: "rtt" | "received" | "sent", label: string}} Series */

/**
 * @param {Sample[]} samples oldest first
 * @param {Series[]} series
 * @param {(value: number | undefined) => string} format
 * @param {number} factor converts values to the unit that `format` shows
 */
export function chart(samples, series, format, factor = 1) {
  const latest = samples[samples.length - 1];
  const minutes = Math.max(1, Math.ceil((latest.time - samples[0].time) / 60000));
  const peak = Math.max(0, ...series.flatMap(({ field }) => samples.map((sample) => sample[field] ?? 0)));
  const power = 10 ** Math.floor(Math.log10(peak * factor || 1));
  const top = ([2, 4, 6, 10].find((step) => step * power >= peak * factor) ?? 10) * power / factor;
  const lines = series.map(({ field }, index) => {
    /** @type {string[][]} a missing value leaves a gap */
    const runs = [[]];
    for (const sample of samples) {
      const value = sample[field];
      const x = 100 - (latest.time - sample.time) / (minutes * 600);
      if (value === undefined) runs.push([]);
      else runs[runs.length - 1].push(`${x.toFixed(2)} ${(100 - 100 * value / top).toFixed(2)}`);
    }
    const drawn = runs.filter((run) => run.length);
    return svg("g", { class: `series-${index}` },
      svg("path", {
        class: "area",
        d: drawn.map((run) => `M${run[0].split(" ")[0]} 100L${run.join("L")}V100Z`).join(""),
      }),
      svg("path", { class: "line", d: drawn.map((run) => `M${run.join("L")}h0`).join("") }));
  });
  return html("figure", { class: "chart" },
    html("figcaption", {}, html("ul", { class: "legend" }, series.map(({ field, label }, index) =>
      html("li", { class: `series-${index}` }, label, html("strong", {}, format(latest[field])))))),
    html("div", { class: "axis" }, html("span", {}, peak ? format(top) : "No data"),
      peak > 0 && html("span", {}, `Peak ${format(peak)}`)),
    svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" },
      svg("path", { class: "grid", d: "M0 0H100M0 50H100M0 100H100" }), lines),
    html("div", { class: "axis" }, html("span", {}, `${minutes} min ago`), html("span", {}, "Now")));
}

/** @param {Sample[]} samples */
export function trafficChart(samples) {
  return chart(samples, [{ field: "received", label: "In" }, { field: "sent", label: "Out" }], rate, 8);
}
