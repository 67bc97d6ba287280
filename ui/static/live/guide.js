// The text beside the picture: experiments for the reader, and why no record is lost.
//
// The reader clicks, and the page explains. The explanation of an experiment appears with its result.

import { actionButton } from "../actions.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { chapterLink } from "../parts.js";
import { changeNode, countVoters, linkButtons } from "../views/nodes.js";
import { hasOffsets } from "./steps.js";

/** The time until the leader has answered the last fetch of a frozen follower, which would get the record. */
const LAST_FETCH_MS = 1200;

/** The experiments: `result` is the kind of step that ends one, and `chapter` explains more. */
const EXPERIMENTS = [
  { name: "failover", result: "elect", chapter: 8 },
  { name: "early", result: "lose", chapter: 5 },
  { name: "behind", result: "leave", chapter: 8 },
];

/** The experiments with one partition. */
export class Guide {
  #app;
  #ledger;
  #open;
  #finished = new Set();

  constructor(ledger, app, open = EXPERIMENTS[0].name) {
    this.#open = open;
    this.#ledger = ledger;
    this.#app = app;
  }

  /** Show the explanation if a new step is the result of an experiment. */
  notice({ kind, values, state: { records, check } }) {
    const isLoss = kind === "check"
      ? records.some(({ isEarly }, index) => isEarly && check.fates[index] === "lost")
      : kind === "abandon" && values.acks === 1;
    const result = isLoss ? "lose" : kind;
    const finished = EXPERIMENTS.find((each) => each.result === result);
    if (!finished || this.#finished.has(finished.name)) return;
    // A replica also leaves in the other experiments.
    if (kind === "leave" && this.#open !== finished.name) return;
    // The second experiment has an election too, but its result follows.
    if (kind === "elect" && (values.losesEarly || !values.isClean)) return;
    this.#finished.add(finished.name);
    this.#open = finished.name;
  }

  /** Return the experiments, or only an explanation if no node could take over or the reader cannot stop nodes. */
  render(state, canExperiment) {
    if (state.replicas.length === 1) {
      const text = t("oneCopyText", state.replicas[0]);
      return [h("h2", null, t("oneCopy")), h("p", null, text), h("p", null, t("oneCopyHint"))];
    }
    if (!canExperiment) return [h("h2", null, t("why")), this.#reasons(state)];
    return [
      h("h2", null, t("tryIt")),
      h("ol", { class: "experiments" }, EXPERIMENTS.map((each) => this.#experiment(each, state))),
    ];
  }

  #experiment({ name, chapter }, state) {
    const isOpen = this.#open === name;
    const links = name === "behind" ? this.#links(state) : [];
    const instructions = [
      h("dt", null, t("try.do")),
      h("dd", null, t(`try.${name}.do`, links.length > 0),
        name === "early" && this.#earlyButton(state),
        links.length > 0 && linkButtons(links, this.#app)),
      h("dt", null, t("try.watch")),
      h("dd", null, t(`try.${name}.watch`)),
    ];
    return h("li", { key: name },
      h("button", { class: "plain", "aria-expanded": String(isOpen), onclick: () => this.#toggle(name) },
        t(`try.${name}`)),
      isOpen && h("dl", null,
        this.#finished.has(name) && [
          h("dt", { key: "why", class: "why" }, t(name === "failover" ? "why" : "try.why")),
          h("dd", { key: "reason", class: "reason" },
            name === "failover" ? this.#reasons(state) : t(`try.${name}.why`, state.isr),
            h("p", { class: "small" }, chapterLink(chapter))),
        ],
        instructions));
  }

  #earlyButton(state) {
    return actionButton(t("writeEarly"), () => this.#writeEarly(state));
  }

  /** One click does both, because a leader that is alone accepts records only for a few seconds. */
  async #writeEarly({ leader, replicas }) {
    const followers = this.#app.cluster.nodes.filter(({ id, state }) => (
      id !== leader && replicas.includes(id) && state === "running"
    ));
    await Promise.all(followers.map((node) => changeNode(node, "pause", this.#app)));
    if (followers.length) await new Promise((resolve) => { setTimeout(resolve, LAST_FETCH_MS); });
    await this.#ledger.write(1);
  }

  /** The links between the leader and a follower. A node that loses the controller leaves at once, so neither is that. */
  #links({ leader, replicas }) {
    const { controller_id: controller } = this.#app.cluster;
    const pairs = replicas.filter((node) => node !== leader).map((node) => [Math.min(node, leader), Math.max(node, leader)]);
    return leader === null ? [] : pairs.filter((pair) => !pair.includes(controller));
  }

  #toggle(name) {
    this.#open = this.#open === name ? null : name;
    this.#app.redraw();
  }

  /** Why no record is lost, with the values of the moment. */
  #reasons(state) {
    const { leader, isr, watermark, down } = state;
    const followers = isr.filter((node) => node !== leader && !down.includes(node));
    const canElect = countVoters(this.#app.cluster, leader).areEnough;
    return h("ol", { class: "reasons" },
      h("li", null, h("strong", null, t("why1")), " ", t("why1Text", isr)),
      h("li", null, h("strong", null, t("why2")), " ", t("why2Text", leader, followers, canElect)),
      h("li", null, h("strong", null, t("why3")), " ", t("why3Text", hasOffsets(state) ? watermark : null)));
  }
}
