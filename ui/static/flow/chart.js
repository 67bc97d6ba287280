// The backlog over the last minute, with the learner's steps on its line.

import { h, svg } from "../dom.js";
import { number, t } from "../language.js";

const [MIN_SPAN_S, MAX_SPAN_S] = [20, 60];
const MARKED = ["burst", "add", "stop", "crash"];
/** In percent of the chart: labels that are closer than this would overlap. */
const [LABEL_WIDTH, LABEL_HEIGHT] = [32, 9];

/** Draw the history of a run; the top of the chart is at least `step` records, and a multiple of it. */
export function chart({ history, events, time_s: now }, step) {
  const span = Math.min(Math.max(now, MIN_SPAN_S), MAX_SPAN_S);
  const recent = history.filter(([time]) => time >= now - span);
  const top = step * Math.max(Math.ceil(Math.max(...recent.map(([, records]) => records)) / step - 0.1), 1);
  const place = ([time, records]) => ({ x: 100 - (now - time) * 100 / span, y: 100 - records * 100 / top });
  const points = recent.map(place);
  const line = points.map(({ x, y }) => `${x.toFixed(2)},${y.toFixed(2)}`).join(" ");
  const marks = events.filter(({ kind, time_s: time }) => MARKED.includes(kind) && time >= now - span).flatMap((event) => {
    // A burst reaches the log a moment after the click.
    const sample = event.kind === "burst" ? peakAfter(recent, event.time_s) : recent.findLast(([time]) => time <= event.time_s);
    return sample ? [{ ...event, ...place(sample) }] : [];
  });
  return h("div", { class: "chart", role: "img", "aria-label": t("flow.chart") },
    h("div", { class: "plot" },
      // The label of a burst takes this place while it passes.
      !marks.some(({ kind, x }) => kind === "burst" && x < LABEL_WIDTH / 2) && h("span", { key: "top", class: "top" }, number(top)),
      svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" }, points.length > 0 && [
        svg("polygon", { points: `${points[0].x},100 ${line} ${points.at(-1).x},100` }),
        svg("polyline", { points: line }),
      ]),
      marks.map((each, index) => mark(each, marks.slice(index + 1)))),
    h("p", { class: "axis" }, h("span", null, t("flow.ago", Math.round(span))), h("span", null, t("flow.now"))));
}

function peakAfter(history, from) {
  const samples = history.filter(([time]) => time >= from && time <= from + 1.5);
  return samples.reduce((best, each) => (each[1] > best[1] ? each : best), samples[0]);
}

/** A dot with a label. Of two labels that would overlap, the later one stays. */
function mark({ kind, member, time_s: time, x, y }, later) {
  // The line falls to the right, so a label is above it on the right, or below it on the left.
  // The longest labels take almost half of the chart.
  const hasRoom = x < (kind === "burst" ? LABEL_WIDTH : 50);
  const isCovered = kind !== "burst" && later.some((each) => each.x - x < LABEL_WIDTH && Math.abs(each.y - y) < LABEL_HEIGHT);
  return h("span", {
    key: `${kind} ${time}`,
    class: `step ${kind} ${hasRoom ? "right" : "left"} ${y > 90 ? "low" : ""}`,
    style: { left: `${x}%`, top: `${y}%` },
  }, !isCovered && h("b", null, t(`flow.mark.${kind}`, member)));
}
