// A story of the checker: the nodes after one step, and the list of all steps.

import { h } from "../ui/dom.js";

/**
 * `isCurrent` says whether the story is about the code in the editor. `at` is the number of the step that is
 * shown, and `goTo(number)` shows another.
 */
export function storyView(story, isCurrent, at, goTo, words) {
  const { title, legend, steps, problem, hint } = story;
  const verdict = h("div", isCurrent ? { class: "broken", role: "alert" } : { class: "earlier" },
    !isCurrent && h("p", null, words.earlier),
    h("p", null, h("strong", null, problem)), hint && h("p", null, `${words.hint} ${hint}`));
  if (!steps.length) return verdict;
  const move = (by) => goTo(Math.max(0, Math.min(at + by, steps.length - 1)));
  const onkeydown = ({ key }) => {
    if (key === "ArrowLeft" || key === "ArrowRight") move(key === "ArrowLeft" ? -1 : 1);
  };
  return h("section", { onkeydown },
    h("p", null, isCurrent && h("strong", null, title), " ", h("span", { class: "quiet" }, legend)),
    verdict,
    h("div", { class: "tale" },
      h("div", null,
        h("div", { class: "controls" },
          h("button", { onclick: () => move(-1), "aria-disabled": at === 0 && "true" }, words.back),
          h("button", { onclick: () => move(1), "aria-disabled": at === steps.length - 1 && "true" }, words.forward),
          h("small", null, `${at} / ${steps.length - 1}`)),
        picture(steps[at], steps[Math.max(at - 1, 0)], story.colors),
        h("p", { class: "caption", "aria-live": "polite" }, at > 0 && steps[at].text)),
      h("ol", { class: "moves" }, steps.slice(1).map(({ text, printed }, index) => h("li", null,
        h("button", { onclick: () => goTo(index + 1), "aria-current": index + 1 === at && "step" },
          h("b", null, index + 1), h("span", null, text, printed.map((line) => h("code", null, `> ${line}`)))))))));
}

/** A row for each node, so that equal offsets are above each other, and an arrow for the message. */
function picture({ nodes, arrow }, before, colors) {
  const [from, to] = arrow.map((name) => nodes.findIndex((node) => node.name === name));
  return h("div", { class: "replicas" },
    nodes.map((node, row) => nodeView(node, before.nodes[row], row, colors)),
    arrow.length > 0 && h("div", {
      class: `flight ${from < to ? "downwards" : "upwards"}`,
      style: { "grid-row": `${2 * Math.min(from, to) + 2} / ${2 * Math.max(from, to) + 2}` },
    }));
}

function nodeView({ name, role, facts, log, safe_end: safeEnd }, before, row, colors) {
  const fact = (text) => text && h([before.role, ...before.facts].includes(text) ? "span" : "mark", null, text);
  const record = (text, offset) => [
    h("span", { style: { background: colors[parseInt(text, 10) % colors.length] } }, text),
    offset + 1 === safeEnd && h("i"),
  ];
  return h("div", { class: `replica ${role === "leader" ? "in-charge" : ""}`, style: { "grid-row": `${2 * row + 1} / span 2` } },
    h("div", { class: "fields" }, h("b", null, name), [role, ...facts].map(fact)),
    log && h("div", { class: "entries" },
      log.map(record), before.log?.filter((each) => !log.includes(each)).map((each) => h("del", null, each))));
}
