// "Try it" above the picture. The server runs the experiment (ui/experiments.py), so it survives a reload.

import { actionButton } from "../actions.js";
import { Polled, send } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { chapterLink } from "../parts.js";
import { allLinks } from "../views/nodes.js";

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
    const change = (method) => async () => {
      await send(method, PATH);
      await this.load();
    };
    return h("section", { key: "try", class: "try buttons" },
      h("h2", null, t("tryIt")),
      current?.topic
        ? [
          actionButton(t("try.writeKeys", KEYS), () => this.#writeKeys(partition), { key: "write", "aria-disabled": !partition && "true" }),
          actionButton(t("try.end"), change("DELETE"), { key: "end" }),
        ]
        // The same key lets the keyboard's focus pass to the button that writes.
        : actionButton(t("try.keys"), change("POST"), { key: "write" }),
      allLinks(this.#app),
      h("a", { key: "flow", href: "#/flow" }, t("try.flow")));
  }

  instructions() {
    return Boolean(this.#current.value?.topic) && h("p", { key: "instructions", class: "instructions" }, t("try.keys.text"), " ", chapterLink(CHAPTER));
  }

  async #writeKeys(partition) {
    for (const key of KEYS) await this.#producers.write(partition, key, "apples");
  }
}
