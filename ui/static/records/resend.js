// The buttons that resend dead letters.

import { actionButton } from "../actions.js";
import { path, send } from "../api.js";
import { t } from "../language.js";

/** Resends the dead letters of one topic; calls `onResent` when some may have been resent. */
export class Resender {
  #path;
  #app;
  #onResent;

  constructor(topic, app, onResent) {
    this.#path = path`/api/topics/${topic}/resend`;
    this.#app = app;
    this.#onResent = onResent;
  }

  /** Return the button for all letters of the topic. */
  allButton() {
    return this.#button(t("resendAll"), () => ({
      question: t("resendAll"),
      action: t("continue"),
      fields: [{ name: "error", label: t("errorContains"), hint: t("errorHint") }],
      submit: ({ error }) => this.#plan({ error: error.trim() || null }),
    }));
  }

  /** Return the button for one letter. */
  button({ partition, offset, dead_letter: letter }) {
    return this.#button(t("resendTo", letter.topic), () => this.#plan({ partition, offset }));
  }

  #button(text, change) {
    return Boolean(this.#app.cluster?.can_write) && actionButton(text, change);
  }

  /** Count the letters, and ask whether to resend these. */
  async #plan(selection) {
    const plan = await send("POST", this.#path, { ...selection, dry_run: true });
    if (!plan.resent) return { warnings: [[t("nothingResent"), ...skipped(plan)].join(" ")] };
    return {
      question: t("resendQuestion", plan.resent, plan.topics.join(", ")),
      notes: skipped(plan),
      action: t("resend"),
      submit: async () => {
        const shown = { ...selection, topic_id: plan.topic_id, ends: plan.ends };
        const result = await send("POST", this.#path, shown).finally(this.#onResent);
        if (!result.resent) return { warnings: [[t("nothingResent"), ...skipped(result)].join(" ")] };
        return { done: t("resendResult", result.resent), warnings: skipped(result) };
      },
    };
  }
}

/** Return a sentence for each reason why letters are left out. */
function skipped(result) {
  return ["already_resent", "cancelled", "without_original"].filter((name) => result[name]).map((name) => t(`skipped.${name}`, result[name]));
}
