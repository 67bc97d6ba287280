// The scenes with the live picture of the web UI. They differ in the experiment that is open at first.

import { h } from "./ui/dom.js";
import { t } from "./ui/language.js";
import { Layout, picture } from "./ui/live/picture.js";
import { LiveView } from "./ui/views/live.js";

const TOPIC = "orders";
/** A state of the partition, as in ui/live/steps.js. */
const HEALTHY = {
  leader: 1,
  replicas: [1, 2, 3],
  isr: [1, 2, 3],
  down: [],
  links: [],
  ends: { 1: 17, 2: 17, 3: 16 },
  flushed: 17,
  watermark: 16,
  delivered: 16,
  epoch: 0,
  epochs: [[0, 0]],
  logs: {},
  writes: Array.from({ length: 16 }, (_, offset) => ({ offset, epoch: 0 })),
};
const AFTER_FAILOVER = { ...HEALTHY, leader: 2, isr: [2, 3], down: [1], ends: { 1: 14, 2: 17, 3: 16 } };
const AFTER_LOSS = { ...AFTER_FAILOVER, ends: { 1: 17, 2: 16, 3: 16 }, flushed: 16, abandoned: 17 };

export const partitionScenes = {
  replication: scene(HEALTHY, { experiment: "behind", speed: "slow" }),
  failover: scene(AFTER_FAILOVER, { experiment: "failover", speed: "normal" }),
  "lost-records": scene(AFTER_LOSS, { experiment: "early", speed: "normal" }),
};

function scene(stillState, options) {
  const rem = () => parseFloat(getComputedStyle(document.documentElement).fontSize);
  return {
    kind: "partition",
    still: (width) => width > 0 && picture(stillState, new Layout(width, rem(), false), () => null),
    createView(app) {
      const view = new LiveView(app, [TOPIC], { ...options, hasLinks: true });
      return { render: () => view.hasPicture && [view.renderLive(), h("p", { class: "legend" }, t("liveLead"))] };
    },
  };
}
