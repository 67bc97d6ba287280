// The scene with the page Flow of the web UI.

import { FlowView, stillFlow } from "./ui/views/flow.js";

/** The limits and a state of /api/flow, for the picture before the click. */
const LIMITS = { rates: [], work_times_ms: [], burst: 3000, members: 4 };
const STILL = {
  time_s: 60,
  sent: 4800,
  done: 2950,
  partitions: [[985, 900], [960, 910], [1005, 930]].map(([position, committed], index) => (
    { end: 1600, position, committed, member: index + 1 }
  )),
  members: [1, 2, 3].map((number) => ({ number, state: "running", has_joined: true, pace: 50 })),
  history: [[0, 0], [29.5, 0], [30, 3000], [52, 2600], [60, 1850]],
  events: [{ kind: "burst", time_s: 30 }, { kind: "add", member: 3, time_s: 52 }],
};

export const flowScene = {
  kind: "flow",
  still: () => stillFlow(STILL, LIMITS),
  createView(app) {
    const view = new FlowView(app);
    return { render: () => view.isReady && view.render() };
  },
};
