// "Try it" above the picture. The server runs the experiment (ui/experiments.py), so it survives a reload.

import { Polled, send } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { chapterLink, report } from "../parts.js";

const PATH = "/api/experiment";
const CHAPTER = 5;
/** Kafka's partitioner sends these keys to three different partitions out of three. */
const KEYS = ["alice", "dave", "carol"];

/** The buttons and the instructions of the experiment with keys. */
export class Experiments {
  #app;
  #selection;
  #producers;
  #current;
  #pending = 0;
  #last = Promise.resolve();

  constructor(app, selection, producers) {
    this.#app = app;
    this.#selection = selection;
    this.#producers = producers;
    this.#current = new Polled((previous) => {
      const topic = this.#current.value?.topic;
      if (topic !== previous?.topic) selection.choose({ topic: topic ?? "" });
      app.redraw();
    });
  }

  load() {
    return this.#current.update(PATH);
  }

  render() {
    const current = this.#current.value;
    const partition = this.#selection.partitions.find((each) => each.topic === current?.topic);
    // Unlike `disabled`, `aria-disabled` lets a button keep the keyboard's focus.
    const button = (text, isEnabled, action) => (
      h("button", { "aria-disabled": isEnabled ? null : "true", onclick: () => isEnabled && this.#run(action) }, text)
    );
    return h("section", { key: "try", class: "try buttons", "aria-busy": String(this.#pending > 0) },
      h("h2", null, t("tryIt")),
      current?.topic
        ? [button(t("try.writeKeys", KEYS), partition, () => this.#writeKeys(partition)), button(t("try.end"), true, () => send("DELETE", PATH))]
        : button(t("try.keys"), true, () => send("POST", PATH)),
      this.#pending > 0 && h("small", { class: "quiet" }, t("try.busy")),
      h("a", { key: "flow", href: "#/flow" }, t("try.flow")));
  }

  instructions() {
    return Boolean(this.#current.value?.topic) && h("p", { key: "instructions", class: "instructions" }, t("try.keys.text"), " ", chapterLink(CHAPTER));
  }

  async #writeKeys(partition) {
    for (const key of KEYS) {
      if (!await this.#producers.write(partition, key, "apples")) return;
    }
  }

  /** Carry out the reader's clicks one after the other. */
  #run(action) {
    this.#pending += 1;
    this.#app.redraw();
    this.#last = this.#last.then(async () => {
      await report(action());
      await this.load();
      this.#pending -= 1;
      this.#app.reload();
    });
  }
}
