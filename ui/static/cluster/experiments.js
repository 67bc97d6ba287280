// "Try it" above the picture. The server runs the experiment (ui/experiments.py), so it survives a reload.

import { Polled, send } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { chapterLink, report } from "../parts.js";

const PATH = "/api/experiment";
/** The experiments, each with the chapter that explains more. */
const CHAPTERS = { keys: 5, members: 7 };
/** Kafka's partitioner sends these keys to three different partitions out of three. */
const KEYS = ["alice", "dave", "carol"];

/** The buttons and the instructions of the experiments. */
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
    return h("section", { key: "try", class: "try", "aria-busy": String(this.#pending > 0) },
      h("div", { class: "buttons" },
        h("h2", null, t("tryIt")),
        Object.keys(CHAPTERS).map((kind) => h("button", {
          "aria-pressed": String(kind === current?.kind),
          onclick: () => this.#run(() => this.#start(kind)),
        }, t(`try.${kind}`))),
        this.#pending > 0 && h("small", { class: "quiet" }, t("try.busy"))),
      current?.kind && this.#instructions(current));
  }

  #instructions({ kind, topic, members, max_members: maximum }) {
    const partition = this.#selection.partitions.find((each) => each.topic === topic);
    // Unlike `disabled`, `aria-disabled` lets a button keep the keyboard's focus.
    const button = (text, isEnabled, action) => (
      h("button", { "aria-disabled": isEnabled ? null : "true", onclick: () => isEnabled && this.#run(action) }, text)
    );
    return [
      h("p", null, t(`try.${kind}.text`), " ", chapterLink(CHAPTERS[kind])),
      h("div", { class: "buttons" },
        button(t("try.writeKeys", KEYS), partition, () => this.#writeKeys(partition)),
        button(t("try.addMember"), members.length < maximum, () => send("POST", `${PATH}/members`)),
        button(t("try.stopMember"), members.length > 0, () => send("DELETE", `${PATH}/members`)),
        button(t("try.end"), true, () => send("DELETE", PATH))),
    ];
  }

  async #start(kind) {
    if (kind !== this.#current.value?.kind) await send("POST", `${PATH}/start/${kind}`);
    // A laptop has just enough room for the buttons and the picture.
    document.querySelector(".try")?.scrollIntoView();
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
