// A question with fields, which keeps its input until the change has succeeded. `actions.js` opens it.

import { create, h, render } from "./dom.js";
import { number, t } from "./language.js";
import { errorState, select, state, wrappable } from "./parts.js";

/** Also with the separators that the page prints. */
const WHOLE_NUMBER = /^(\d+|\d{1,3}(,\d{3})+)$/;

/**
 * A modal form: { question, notes, fields, action, refusal }. `notes` are the paragraphs below the
 * question, and the last two name the buttons.
 *
 * A field is { name, label, value, hint, type, isLong, options, when, parse }. `when` gets the texts
 * of all fields by name, and returns whether this one applies. `parse` gets its own text and all
 * texts, and returns the value or throws an Error for the reader.
 */
export class Dialog {
  #form;
  #onSubmit;
  #element;
  #texts;
  /** What is wrong with the fields, by name. */
  #problems = {};
  #error = null;
  #isBusy = false;

  /** `onSubmit` gets the values by name, and returns a promise. */
  constructor(form, onSubmit) {
    this.#form = { notes: [], fields: [], refusal: t("cancel"), ...form };
    this.#onSubmit = onSubmit;
    this.#texts = Object.fromEntries(this.#form.fields.map(({ name, value, options }) => (
      [name, String(value ?? options?.[0][0] ?? "")]
    )));
    this.#element = create(h("dialog", { "aria-label": form.question, onclose: () => this.close() }));
    this.#draw();
    document.body.append(this.#element);
    this.#element.showModal();
  }

  get isOpen() {
    return this.#element.open;
  }

  close() {
    this.#element.close();
    this.#element.remove();
  }

  /** Show why the change has failed. */
  refuse(error) {
    this.#error = error;
  }

  get #fields() {
    return this.#form.fields.filter(({ when }) => !when || when(this.#texts));
  }

  #draw() {
    const { question, notes, action, refusal } = this.#form;
    const oninput = ({ target }) => {
      this.#texts[target.name] = target.value;
      delete this.#problems[target.name];
      this.#draw();
    };
    render(this.#element, h("form", { novalidate: true, oninput, onsubmit: (event) => this.#submit(event) },
      h("p", { class: "question" }, wrappable(question)),
      notes.map((note) => note && h("div", { class: "note" }, note)),
      this.#fields.map((field) => this.#field(field)),
      this.#error && h("div", { key: "error", class: "message error", role: "alert" }, errorState(this.#error)),
      h("div", { key: "buttons", class: "buttons" },
        h("button", { type: "button", onclick: () => this.close() }, this.#isBusy ? t("close") : refusal),
        h("button", { class: "main", "aria-busy": this.#isBusy && "true" }, action))));
  }

  #field({ name, label, hint, type, isLong, options }) {
    const [text, problem] = [this.#texts[name], this.#problems[name]];
    const attributes = { name, spellcheck: "false", "aria-invalid": problem && "true" };
    const input = options ? select({ name }, options, text)
      : isLong ? h("textarea", attributes, text) : h("input", { ...attributes, type, step: type && 1, value: text });
    return h("label", { key: `field ${name}` }, label, input,
      hint && h("small", null, hint),
      problem && h("span", { role: "alert" }, state("error", problem)));
  }

  async #submit(event) {
    event.preventDefault();
    if (this.#isBusy) return;
    const values = {};
    [this.#problems, this.#error] = [{}, null];
    for (const { name, parse = (text) => text } of this.#fields) {
      try {
        values[name] = parse(this.#texts[name], this.#texts);
      } catch (error) {
        this.#problems[name] = error.message;
      }
    }
    this.#isBusy = !Object.keys(this.#problems).length;
    this.#draw();
    if (this.#isBusy) await this.#onSubmit(values);
    this.#isBusy = false;
    this.#draw();
    this.#element.querySelector("[aria-invalid]")?.focus();
    this.#element.querySelector(".message")?.scrollIntoView({ block: "nearest" });
  }
}

/** Return the `parse` of a field for a whole number in this range. */
export function wholeNumber(min, max = Number.MAX_SAFE_INTEGER) {
  return (text) => {
    const value = WHOLE_NUMBER.test(text.trim()) ? Number(text.replaceAll(",", "")) : NaN;
    if (value >= min && value <= max) return value;
    throw new Error(t("needsNumber", number(min), max < Number.MAX_SAFE_INTEGER && number(max)));
  };
}

/** The `parse` of a field that must not be empty. */
export function required(text) {
  if (!text.trim()) throw new Error(t("needsText"));
  return text.trim();
}
