// Which partitions the picture shows: the reader's choice, and the answer of /api/picture for it.

import { Polled } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { checkbox, select, sentence, state } from "../parts.js";

/** A page of partitions: of all topics or one, and on all nodes or on `node`. */
export class Selection {
  #app;
  #answer;
  #choice;

  /** `onChange` runs whenever there is a new answer. */
  constructor(app, onChange, node = "") {
    this.#app = app;
    this.#answer = new Polled(onChange);
    this.#choice = { topic: "", internal: false, page: 0, node };
  }

  get partitions() {
    return this.#answer.value?.partitions ?? [];
  }

  get query() {
    return new URLSearchParams(this.#choice);
  }

  load() {
    return this.#answer.update(`/api/picture?${this.query}`);
  }

  /** Change `topic`, `internal` or `page`. */
  choose(change) {
    this.#choice = { ...this.#choice, page: 0, ...change };
    this.#app.reload();
  }

  controls() {
    const { topics = [], topic } = this.#answer.value ?? {};
    const options = [["", t("cluster.allTopics", topics.length)], ...topics.map((name) => [name, name])];
    const onchange = ({ target }) => this.choose({ topic: target.value });
    // With this key, a new view does not inherit the ticked box of the previous one.
    return h("div", { key: this, class: "choice" },
      topics.length > 1 && select({ key: "topic", "aria-label": t("cluster.choice"), onchange }, options, topic ?? ""),
      checkbox(t("internalTopics"), (internal) => this.choose({ internal })));
  }

  /** Say what the picture leaves out, or why it is empty or outdated. */
  notes() {
    const { value, error } = this.#answer;
    return h("div", { class: "notes" },
      error && h("p", null, state("warning", h("span", null, t("cluster.outdated"), " ", sentence(error.message)))),
      !value && !error && h("p", null, t("loading")),
      value?.total === 0 && h("p", null, value.topics.length ? t("cluster.noReplicas")
        : [t("noTopics"), " ", this.#app.cluster.can_write && h("a", { href: "#/topics" }, t("createTopic"))]),
      value?.total > this.partitions.length && this.#pager(value));
  }

  #pager({ first, total, page, partitions }) {
    const last = first + partitions.length;
    return h("nav", { key: "pager", class: "pager", "aria-label": t("partitions") },
      h("button", { disabled: page === 0, onclick: () => this.choose({ page: page - 1 }) }, t("previous")),
      h("button", { disabled: last === total, onclick: () => this.choose({ page: page + 1 }) }, t("next")),
      t("cluster.leftOut", partitions.length, total, page + 1));
  }
}
