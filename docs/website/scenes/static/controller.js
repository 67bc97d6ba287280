// The scene of the controller: the nodes, which of them is elected, and their events.

import { h } from "./ui/dom.js";
import { t } from "./ui/language.js";
import { EventsView, eventItem } from "./ui/views/events.js";
import { allLinks, controllerBadge, countVoters, hasController, hasMajority, nodeActions, nodeState } from "./ui/views/nodes.js";

const SHOWN_EVENTS = 8;
const STILL = {
  controller_id: 2,
  voters: [1, 2, 3],
  nodes: [{ id: 1, state: "unavailable" }, { id: 2, state: "running" }, { id: 3, state: "running" }],
};

export const controllerScene = {
  kind: "partition",
  still: () => cards({ cluster: STILL }),
  createView(app) {
    const source = new EventsView({
      redraw() {
        app.redraw();
        app.reload(); // The cards must not lag behind the events.
      },
    });
    return {
      render: () => h("section", { class: "stage" },
        h("div", { class: "sentence" }, h("p", { "aria-live": "polite" }, describe(app.cluster))),
        cards(app),
        allLinks(app),
        h("h2", null, t("events")),
        h("ol", { class: "events" }, source.events.filter(isAboutElection).slice(0, SHOWN_EVENTS).map(eventItem))),
    };
  },
};

/** The events about partitions that follow an election would push it off the screen. */
function isAboutElection({ area, text }) {
  return area === "controller" || (area === "cluster" && text.includes("controller"));
}

function describe(cluster) {
  const voters = countVoters(cluster);
  if (!voters.areEnough) return t("noMajority", voters);
  if (!hasMajority(cluster)) return t("noLinks");
  return hasController(cluster) ? t("isController", cluster.controller_id, voters) : t("electing");
}

function cards(app) {
  const { cluster } = app;
  return h("div", { class: "cards voters" }, cluster.nodes.map((node) => (
    h("article", { class: "card", key: node.id },
      h("h3", null, t("node", node.id), controllerBadge(node, cluster)),
      h("p", null, nodeState(node)),
      nodeActions(node, app))
  )));
}
