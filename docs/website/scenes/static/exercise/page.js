// An exercise, at index.html?chapter=9&part=1&language=en: an editor, a button, and the checker's story.
// A chapter has this page in a frame for each part. They all edit one file, which is in localStorage.

import { canRun, fitIntoPage } from "../frame.js";
import { h, render } from "../ui/dom.js";
import { Editor } from "./editor.js";
import files from "./files.js";
import { storyView } from "./story.js";
import texts from "./texts.js";

/** The checker ends the reader's loops itself. This limit between its reports is for calls that block. */
const PATIENCE_MS = 15_000;

const query = new URLSearchParams(location.search);
const chapter = Object.hasOwn(files, query.get("chapter")) ? Number(query.get("chapter")) : 9;
const language = query.get("language") === "ko" ? "ko" : "en";
const words = texts[language];
const file = files[chapter];
const CODE = `minikafka.${file.name}`;
const LAST_FAILURE = `${CODE}.last-failure`;
/** Tells the other frames that a check has begun, whose result replaces theirs. */
const checks = new BroadcastChannel(CODE);

let worker = null;
let watchdog = null;
let isSaved = true;
/** The latest check: { source, claims, loaded, searched, story, at, problem, isRunning, isDone }. */
let run = { claims: [] };

function load(key) {
  try {
    return localStorage.getItem(key);
  } catch {
    isSaved = false;
    return null;
  }
}

function save(key, text) {
  try {
    localStorage.setItem(key, text);
  } catch {
    isSaved = false;
    update();
  }
}

/** Python starts with the first edit, so that it is ready for the first check. */
function startWorker() {
  if (worker || !canRun) return;
  worker = new Worker(new URL("worker.js", import.meta.url), { type: "module" });
  worker.onerror = ({ message }) => stop(words.hasFailed(message ?? "worker.js"));
  worker.onmessage = ({ data }) => run.isRunning && receive(data);
}

function edit(text) {
  save(CODE, text);
  startWorker();
  update();
}

function check() {
  if (run.isRunning || !canRun) return;
  run = { source: editor.text, claims: [], isRunning: true };
  checks.postMessage(null);
  startWorker();
  worker.postMessage([chapter, editor.text.toWellFormed(), load(LAST_FAILURE) ?? "", language]);
  update();
}

function receive({ failure, claim, ...news }) {
  if (failure) return stop(words.hasFailed(failure));
  clearTimeout(watchdog);
  if (!news.loaded && !news.isDone) watchdog = setTimeout(() => stop(words.stuck), PATIENCE_MS);
  if (claim) run.claims.push(claim);
  if (news.story?.schedule) save(LAST_FAILURE, news.story.schedule);
  return update({ ...news, at: 1, isRunning: !news.isDone });
}

function stop(problem) {
  clearTimeout(watchdog);
  if (worker) {
    worker.onmessage = null;
    worker.onerror = (error) => error.preventDefault(); // Python fails if it is ended in the middle of a call.
    worker.terminate();
  }
  worker = null;
  update({ problem, isRunning: false });
}

/** End the latest check, and remove its result. */
function forgetCheck() {
  if (run.isRunning) stop();
  run = { claims: [] };
  update();
}

function showPart() {
  editor.scrollTo(`--- Part ${query.get("part")}`);
}

function reset() {
  if (!confirm(words.confirmReset)) return;
  editor.replace(file.source);
  forgetCheck();
  showPart();
}

function download() {
  const href = `data:text/x-python;charset=utf-8,${encodeURIComponent(editor.text.toWellFormed())}`;
  Object.assign(document.createElement("a"), { href, download: file.name }).click();
}

function update(changes) {
  const { source, claims, loaded, searched, story, at, problem, isRunning, isDone } = Object.assign(run, changes);
  // A result belongs to the checked code. The steps of a failure stay, because they help to correct it.
  const isChecked = source === editor.text;
  const activity = searched === undefined ? words.loading : words.searching;
  render(document.getElementById("result"),
    h("div", { class: "controls" },
      h("button", { class: "main", disabled: !canRun, onclick: isRunning ? () => stop(words.stopped) : check },
        isRunning ? words.stop : words.check),
      h("button", { onclick: download }, words.download),
      h("button", { onclick: reset }, words.reset),
      isRunning && [h("progress", { value: searched ?? loaded, "aria-label": activity }), h("small", null, activity)]),
    h("p", { class: isSaved ? "small quiet" : "broken" }, isSaved ? words.note : words.notSaved),
    h("div", { role: "status" },
      isChecked && claims.map((claim) => h("p", { class: "holds" }, h("b", null, "ok "), claim)),
      isChecked && isDone && !story && h("p", { class: "holds complete" }, h("b", null, words.complete(chapter))),
      !canRun && h("p", { class: "broken" }, words.cannotRun),
      isChecked && problem && h("p", { class: "broken" }, problem),
      source !== undefined && !isChecked && h("p", { class: "changed" }, words.changed)),
    story && storyView(story, isChecked, at, (number) => update({ at: number }), words));
}

const editor = new Editor(document.querySelector(".editor"), { onChange: edit, onSubmit: check });
editor.text = load(CODE) ?? file.source;
addEventListener("storage", ({ key, newValue }) => {
  if (key !== CODE || newValue === null) return;
  editor.text = newValue;
  showPart();
  // The reader works in another frame now, and each Python takes much memory.
  stop(run.isRunning ? words.stopped : run.problem);
  if (newValue === file.source) forgetCheck();
});
checks.onmessage = forgetCheck;
document.documentElement.lang = language;
document.querySelector("label").textContent = file.name;
fitIntoPage(document.querySelector("main"));
update();
showPart();
