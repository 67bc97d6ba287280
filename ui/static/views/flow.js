// The page Flow: a burst of records waits in a topic, and a group drains it. The site shows the same view.
//
//   ../flow/story.js   the sentence, and the next button      ../flow/stage.js   the picture and the counts
//   ../flow/chart.js   the backlog over time                  ui/flow/control.py the requests

import { actionButton } from "../actions.js";
import { Polled, send } from "../api.js";
import { h } from "../dom.js";
import { chart } from "../flow/chart.js";
import { figures, stage } from "../flow/stage.js";
import { describe, nextAction } from "../flow/story.js";
import { currentLanguage, t } from "../language.js";
import { loading, sentence } from "../parts.js";
import { changeNode, hasMajority, obstacleIn, withRunningLeader } from "./nodes.js";

const PATH = "/api/flow";
const UPDATE_MS = 250;
const MAX_NODE_BUTTONS = 5;
const NODE_ACTIONS = { running: "kill", paused: "resume", unavailable: "start" };
/** The sentences whose figure soon stops changing. A screen reader must get the last one. */
const RESULTS = ["repeated", "lost"];
/** What the picture shows before the start. */
const NO_RUN = {
  rate: 30, work_ms: 20, room: Infinity, waited_s: 0, time_s: 0, sent: 0, done: 0, twice: 0, lost: 0,
  partitions: Array(3).fill({ end: 0, position: 0, committed: 0, member: null }),
  members: [], history: [], events: [], tried: [],
};

/** The view at #/flow. */
export class FlowView {
  #app;
  #flow;
  #timer;
  #isStarting = false;
  #usesKeyboard = false;
  /** The sentence for screen readers, as { name, language, text }. Running figures are not updated, or it would never end. */
  #spoken = {};

  get title() {
    return t("flow");
  }

  /** Whether there is a state to draw. */
  get isReady() {
    return Boolean(this.#flow.value);
  }

  constructor(app) {
    this.#app = app;
    this.#flow = new Polled(app.redraw);
    // A hidden page does not ask, so the server pauses the producer after a minute.
    this.#timer = setInterval(() => document.hidden || this.load(), UPDATE_MS);
  }

  async load() {
    await this.#flow.update(PATH);
  }

  close() {
    clearInterval(this.#timer);
  }

  render() {
    const { cluster } = this.#app;
    const title = h("h1", { class: "unseen" }, t("flow"));
    if (!this.isReady || !cluster) return [title, loading(this.#app)];
    const { value: { run, limits, is_allowed: isAllowed }, error } = this.#flow;
    const canChange = isAllowed && cluster.can_write && !error;
    const isLive = Boolean(run && !run.error);
    const button = buttons(canChange && isLive, canChange && nextAction(run, limits), (...change) => this.#send(...change));
    const [name, values, tone] = error ? ["outdated", {}, "bad"]
      : isAllowed ? describe(run, limits, obstacleIn(cluster), hasMajority(cluster)) : ["foreign"];
    const [what, why, advice] = t(`flow.say.${name}`, values);
    const text = [what, [why, canChange && advice].filter(Boolean).join(" ")];
    const language = currentLanguage();
    if (this.#spoken.name !== name || this.#spoken.language !== language || RESULTS.includes(name)) {
      this.#spoken = { name, language, text };
    }
    const shown = run ? { ...run, partitions: run.partitions.map((each) => withRunningLeader(each, cluster)) } : NO_RUN;
    queueMicrotask(this.#keepFocus);
    return [title, h("div", { key: "flow", class: isLive && !error ? "flow" : "flow resting" },
      h("div", { class: "headline" },
        h("p", { class: `say ${tone ?? ""}`, "data-say": name }, h("b", null, text[0]), " ",
          h("span", null, name === "stopped" ? sentence(run.error) : text[1])),
        h("p", { class: "unseen", role: "status" }, this.#spoken.text.join(" ")),
        canChange && name === "stopped" && button("end", t("flow.end"), { key: "end", needsRun: false }),
        // One element for both, so that it keeps the keyboard's focus.
        canChange && button(isLive ? "end" : "start", t(this.#isStarting ? "flow.starting" : isLive ? "flow.end" : "flow.start"), {
          isEnabled: !this.#isStarting && !run?.is_ending, key: "switch", needsRun: false,
        })),
      picture(shown, limits, button, this.#nodes(canChange)))];
  }

  /** A button for each node, which kills it or brings it back. A reader who may not do that still sees its state. */
  #nodes(canChange) {
    const { cluster } = this.#app;
    if (!cluster.nodes.some((node) => node.is_ours) || cluster.nodes.length > MAX_NODE_BUTTONS) return null;
    return h("div", { class: "nodes" }, h("p", null, t(canChange ? "flow.nodes" : "nodes")), cluster.nodes.map((node) => {
      const action = NODE_ACTIONS[node.state];
      const label = `${t(canChange ? action : `state.${node.state}`)}: ${t("node", node.id)}`;
      return actionButton(node.id, () => changeNode(node, action, this.#app), {
        key: node.id, class: node.state, title: label, "aria-label": label, "aria-disabled": canChange ? null : "true",
      });
    }));
  }

  /** If the focused button has left the picture with its member, the focus moves to the button below the members. */
  #keepFocus = () => {
    if (this.#usesKeyboard && document.activeElement === document.body) document.querySelector(".bench .add")?.focus();
  };

  async #send(action, body, { detail: clicks }) {
    this.#usesKeyboard = clicks === 0;
    this.#isStarting ||= action === "start";
    this.#app.redraw();
    try {
      await send("POST", `${PATH}/${action}`, body);
      await this.load();
    } finally {
      this.#isStarting &&= action !== "start";
    }
  }
}

/** Draw a state without working buttons, for the site before its cluster runs. */
export function stillFlow(run, limits) {
  return h("div", { class: "flow" }, picture({ ...NO_RUN, ...run }, limits, buttons(true, null, () => {}), null));
}

function picture(run, limits, button, nodes) {
  return [stage(run, limits, button, nodes), figures(run, chart(run, limits.burst))];
}

/** Return the function that draws a button; the one for the action `next` is highlighted. */
function buttons(canChange, next, onClick) {
  return (action, text, { body, label, key, isEnabled = true, isSuggested = true, repeats = false, needsRun = true } = {}) => {
    const isOn = isEnabled && (canChange || !needsRun);
    return actionButton(text, (event) => onClick(action, body, event), {
      key,
      class: isOn && isSuggested && action === next ? `${action} next` : action,
      "aria-label": label,
      "data-repeats": repeats,
      "aria-disabled": isOn ? null : "true",
    });
  };
}
