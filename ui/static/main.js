// The frame of the page: its header, and the views by address.

import { messages } from "./actions.js";
import { EMPTY_NAME, takeToken } from "./api.js";
import { App } from "./app.js";
import { h, render } from "./dom.js";
import { chooseLanguage, currentLanguage, t } from "./language.js";
import { errorState, state } from "./parts.js";
import { chooseTheme, currentTheme } from "./theme.js";
import { EventsView } from "./views/events.js";
import { FlowView } from "./views/flow.js";
import { GroupView, GroupsView } from "./views/groups.js";
import { LiveView } from "./views/live.js";
import { NodeView, OverviewView } from "./views/overview.js";
import { QueueView, QueuesView } from "./views/queues.js";
import { TopicView } from "./views/topic.js";
import { TopicsView } from "./views/topics.js";

const SECTIONS = ["overview", "flow", "live", "topics", "groups", "queues", "events"];
const LANGUAGES = { en: ["한국어", "ko"], ko: ["English", "en"] };

const app = new App(redraw);

/** Return the view of an address such as #/topics/orders. */
function viewAt(parts) {
  const [section = "overview", ...names] = parts;
  if (section === "flow") return new FlowView(app);
  if (section === "live") return new LiveView(app, names);
  if (section === "topics") return names.length ? new TopicView(app, names) : new TopicsView(app);
  if (section === "groups") return names.length ? new GroupView(app, names) : new GroupsView(app);
  if (section === "queues") return names.length ? new QueueView(app, names) : new QueuesView(app);
  if (section === "events") return new EventsView(app);
  if (section === "nodes") return new NodeView(app, names);
  return new OverviewView(app);
}

function addressParts() {
  const parts = location.hash.replace(/^#\/?|\?.*/g, "").split("/").filter(Boolean);
  return parts.map((part) => (part === EMPTY_NAME ? "" : part.replace(/(%[\da-f]{2})+/gi, decoded)));
}

/** In an address that was typed, as in #/groups/50%fee, a percent sign may stand for itself. */
function decoded(escapes) {
  try {
    return decodeURIComponent(escapes);
  } catch {
    return escapes;
  }
}

function navigate() {
  takeToken();
  app.show(() => viewAt(addressParts()));
  scrollTo(0, 0);
}

function redraw() {
  const { view, error, cluster } = app;
  const page = document.documentElement;
  // Chromium computes the styles of all elements again when `lang` is set, even to the same value.
  if (page.lang !== currentLanguage()) page.lang = currentLanguage();
  document.title = [view.title, "minikafka"].filter(Boolean).join(" · ");
  render(document.getElementById("header"), ...header());
  render(
    document.getElementById("main"),
    cluster?.read_only && !error && h("p", { key: "read-only", class: "read-only" }, state("warning", t(`error.${cluster.read_only}`))),
    h("div", { key: "notice", role: "status", class: "notice" }, error && errorState(error)),
    messages(),
    ...view.render(),
  );
}

function header() {
  const [section = "overview"] = addressParts();
  const [languageName, language] = LANGUAGES[currentLanguage()];
  const isDark = currentTheme() === "dark";
  return [
    h("a", { class: "skip", href: "#main", onclick: skip }, t("skip")),
    h("a", { class: "brand", href: "#/" }, "minikafka"),
    h("nav", { "aria-label": t("sections") }, SECTIONS.map((name) => (
      h("a", { href: `#/${name}`, "aria-current": name === section ? "page" : null }, t(name))
    ))),
    h("div", { class: "switches" },
      h("button", {
        class: "plain",
        lang: language,
        onclick: () => {
          chooseLanguage(language);
          redraw();
        },
      }, languageName),
      h("button", {
        class: "plain",
        onclick: () => {
          chooseTheme(isDark ? "light" : "dark");
          redraw();
        },
      }, t(isDark ? "light" : "dark"))),
  ];
}

function skip(event) {
  event.preventDefault();
  document.getElementById("main").focus();
}

addEventListener("hashchange", navigate);
navigate();
