// Every change that the reader makes to the cluster: its button, its questions and its result.
//
//   actionButton(t("delete"), () => ({
//     question: t("deleteQuestion", name),
//     action: t("delete"),
//     submit: async () => {
//       await send("DELETE", url);
//       return { done: t("deleted", name), goTo: "#/topics" };
//     },
//   }))
//
// A change is a function that may send requests. It throws an Error, or returns one of these:
//
//   nothing                      the page itself shows the result
//   { done, warnings, goTo }     a sentence, a list of warnings, and the next address; all are optional
//   { question, notes, fields, action, refusal, submit }
//                                a dialog (see dialog.js), whose `submit` is the next change

import { Dialog } from "./dialog.js";
import { h } from "./dom.js";
import { t } from "./language.js";
import { errorState, state } from "./parts.js";

const MAX_ERRORS = 3;

let app = null;
/** Counts the views that were shown, so that a slow change knows whether the reader has left. */
let visit = 0;
let dialog = null;
/** The results and errors above the page, as { kind, text } or { kind, error }. */
let shown = [];
/** The result that the next view shows. */
let carried = [];
let hasActed = false;

// After the first half of a double click, another button may be under the pointer: that of the next
// row, of a dialog, or of the opposite action.
for (const name of ["mousedown", "click"]) {
  addEventListener(name, (event) => {
    hasActed &&= event.detail > 1;
    if (!hasActed || event.target.closest("[data-repeats]")) return;
    event.preventDefault();
    event.stopPropagation();
  }, { capture: true });
}

/** Close the dialog and the messages of the previous view. `current` is the App. */
export function enterView(current) {
  dialog?.close();
  [app, shown, carried] = [current, carried, []];
  visit += 1;
}

/**
 * A button for a change. It does nothing while that runs, or if `attributes` has `aria-disabled`. With
 * `data-repeats`, each click counts, however quickly it follows the last one.
 */
export function actionButton(text, change, attributes = {}) {
  // Unlike `disabled`, the ARIA attributes let a button keep the keyboard's focus.
  const onclick = async (event) => {
    const button = event.currentTarget;
    if (button.matches("[aria-busy]:not([data-repeats]), [aria-disabled]")) return;
    button.setAttribute("aria-busy", "true");
    await act(() => change(event));
    button.removeAttribute("aria-busy");
  };
  return h("button", { ...attributes, onclick }, text);
}

/** Run a change, report its outcome, and read the page again. Returns whether it has succeeded. */
export async function act(change, onError = showError) {
  const start = visit;
  hasActed = true;
  try {
    const outcome = await change() ?? {};
    if (!outcome.question) finish(outcome, start === visit);
    else if (start === visit) ask(outcome);
    return true;
  } catch (error) {
    onError(error);
    return false;
  } finally {
    app?.redraw();
    app?.reload();
  }
}

/** Return the results and errors. They stay until the next change succeeds, or the view changes. */
export function messages() {
  const close = (message) => {
    shown = shown.filter((each) => each !== message);
    app.redraw();
  };
  return h("div", { key: "messages", class: "messages", role: "status" }, shown.map((each) => (
    h("div", { class: `message ${each.kind}`, role: each.error && "alert" },
      each.error ? errorState(each.error) : state(each.kind, each.text),
      h("button", { class: "plain", onclick: () => close(each) }, t("close")))
  )));
}

function ask(form) {
  const opened = new Dialog(form, (values) => act(async () => {
    const outcome = await form.submit(values);
    const isWanted = opened.isOpen || !outcome?.question;
    opened.close();
    return isWanted ? outcome : null;
  }, (error) => (opened.isOpen ? opened.refuse(error) : showError(error))));
  dialog?.close();
  dialog = opened;
}

function finish({ done, warnings = [], goTo }, isSameView) {
  shown = [...(done ? [{ kind: "ok", text: done }] : []), ...warnings.map((text) => ({ kind: "warning", text }))];
  if (!goTo || !isSameView) return;
  carried = shown;
  location.hash = goTo;
}

function showError(error) {
  const others = shown.filter((each) => each.error && each.error.message !== error.message);
  shown = [...others, { kind: "error", error }].slice(-MAX_ERRORS);
}
