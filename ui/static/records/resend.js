// The buttons that resend dead letters.

import { path, send } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { ask, confirm, report, state } from "../parts.js";

/** Resends the dead letters of one topic; calls `onResent` when some may have been resent. */
export class Resender {
  #path;
  #app;
  #onResent;
  /** The name of the text for the request that is running. */
  #activity = null;
  #result = null;
  #isClosed = false;

  constructor(topic, app, onResent) {
    this.#path = path`/api/topics/${topic}/resend`;
    this.#app = app;
    this.#onResent = onResent;
  }

  /** Ask no more questions, because the reader has left the page. */
  close() {
    this.#isClosed = true;
  }

  /** Return the button for all letters of the topic. */
  allButton() {
    return this.#button(t("resendAll"), () => this.#resendAll());
  }

  /** Return the button for one letter. */
  button({ partition, offset, dead_letter: letter }) {
    return this.#button(t("resendTo", letter.topic), () => this.#resend({ partition, offset }, 1));
  }

  /** Return what is running, or the last result. */
  status() {
    if (this.#activity) return h("span", { class: "quiet" }, t(this.#activity));
    const result = this.#result;
    return result && state("ok", t("resendResult", result.resent, result.already_resent, result.cancelled));
  }

  #button(text, onclick) {
    return Boolean(this.#app.cluster?.can_write) && h("button", { disabled: Boolean(this.#activity), onclick }, text);
  }

  async #resendAll() {
    const answer = await ask(t("resendAll"), t("continue"), [
      { name: "error", label: t("errorContains"), hint: t("errorHint") },
    ]);
    if (!answer) return;
    const selection = { error: answer.error || null };
    const plan = await this.#send("counting", { ...selection, dry_run: true });
    if (plan?.resent) await this.#resend(selection, plan.resent);
    else this.#show(plan);
  }

  async #resend(selection, count) {
    if (this.#isClosed || !await confirm(t("resendQuestion", count), t("resend"))) return;
    const result = await this.#send("resending", selection);
    if (!this.#isClosed) this.#onResent();
    this.#show(result);
  }

  async #send(activity, body) {
    this.#activity = activity;
    this.#show(null);
    const result = await report(send("POST", this.#path, body));
    this.#activity = null;
    this.#app.redraw();
    return result;
  }

  #show(result) {
    this.#result = result;
    this.#app.redraw();
  }
}
