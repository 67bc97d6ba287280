// A scene, at index.html?scene=NAME&language=en: a still picture until the click, and then a cluster.
// The page is usually in a frame, which takes its height.

import chapters from "./chapters.js";
import { Connection } from "./connection.js";
import { controllerScene } from "./controller.js";
import { flowScene } from "./flow.js";
import { canRun, fitIntoPage } from "./frame.js";
import { partitionScenes } from "./partition.js";
import texts from "./texts.js";
import { messages } from "./ui/actions.js";
import { send, server } from "./ui/api.js";
import { App } from "./ui/app.js";
import { h, render } from "./ui/dom.js";
import { addTexts, chooseLanguage, currentLanguage, t } from "./ui/language.js";
import { state } from "./ui/parts.js";

/** A scene has the `kind` of its cluster, `still(width)` for its picture, and `createView(app)`. */
const SCENES = { ...partitionScenes, controller: controllerScene, workers: flowScene };

/** After this time, a download may hang. It may also be slow, so the start continues. */
const SLOW_START_MS = 20_000;

const query = new URLSearchParams(location.search);
const name = Object.hasOwn(SCENES, query.get("scene")) ? query.get("scene") : "failover";
const scene = SCENES[name];
const main = document.getElementById("main");

let app = null;
/** The share of the start that is done; null before the click. */
let loaded = null;
let isSlow = false;
let failure = null;

async function start() {
  [loaded, failure] = [0, null];
  redraw();
  setTimeout(() => {
    isSlow = true;
    redraw();
  }, SLOW_START_MS);
  const connection = new Connection((share) => {
    loaded = share;
    redraw();
  }, fail);
  Object.assign(server, { fetch: connection.fetch, openStream: connection.openStream, chapterUrl });
  try {
    await send("POST", `/api/scene/${scene.kind}`);
  } catch (error) {
    fail(error.message);
    return;
  }
  pauseWhileUnseen(connection);
  app = new App(redraw);
  app.show(() => scene.createView(app));
}

function fail(reason) {
  failure = reason;
  redraw();
}

/** Spend no battery on a cluster that is out of sight. */
function pauseWhileUnseen(connection) {
  let isInView = true;
  const update = () => connection.pause(document.hidden || !isInView);
  document.addEventListener("visibilitychange", update);
  new IntersectionObserver((changes) => {
    isInView = changes.at(-1).isIntersecting;
    update();
  }).observe(main);
}

function chapterUrl(chapter, language) {
  return `../tutorials/${language === "ko" ? "ko/" : ""}${chapters[chapter]}.html`;
}

function redraw() {
  const content = failure === null && app?.cluster && app.view.render();
  render(main, content ? h("div", { key: "running" }, messages(), content) : poster());
}

function poster() {
  return h("section", { key: "poster", class: "stage poster" },
    h("div", { class: "invite" }, h("p", null, t(`scene.${name}`)), h("div", { role: "status" }, action())),
    h("div", { inert: true }, scene.still(main.querySelector(".invite")?.clientWidth ?? 0)));
}

function action() {
  if (!canRun) return state("warning", t("cannotRun"));
  const reload = h("button", { onclick: () => location.reload() }, t("reload"));
  if (failure !== null) return [state("error", t("hasFailed", failure.trim().split("\n").at(-1))), reload];
  if (loaded !== null) {
    const progress = h("progress", { value: loaded, "aria-label": t("starting") });
    return [progress, h("small", null, t(isSlow ? "isSlow" : "starting")), isSlow && reload];
  }
  return [h("button", { class: "main", onclick: start }, t("startCluster")), h("small", null, t("startNote"))];
}

addTexts(texts);
if (Object.hasOwn(texts, query.get("language"))) chooseLanguage(query.get("language"));
document.documentElement.lang = currentLanguage();
fitIntoPage(main);
redraw();
addEventListener("resize", redraw);
redraw(); // Now the width of the picture is known.
