// The web worker: it loads Python, and lets the time of ../server.py pass like the real one.
//
//   from the page   { request: [id, method, url, body] }, { cancel: id }, { isPaused }
//   to the page     { loaded: share of the files }, { replies }, { failure }

import { startPython } from "./python.js";

const SLICE_MS = 40;
/** After a longer pause, or on a slow computer, the cluster does not catch up. */
const MAX_SLICE_MS = 200;
/** Closed connections have large buffers in few objects, which Python would collect much too late. */
const COLLECT_SLICES = 50;

const messages = [];
let isPaused = false;

onmessage = ({ data }) => messages.push(data);
start().then(run).catch((error) => postMessage({ failure: String(error) }));

/** Return the `Server`, and Python's garbage collector, which skips what the imports have created. */
async function start() {
  const pyodide = await startPython("scenes.zip");
  return pyodide.runPython(`
    import gc
    import minikafka.docs.website.scenes.stand_ins
    from minikafka.docs.website.scenes.server import Server
    gc.freeze()
    Server(), gc.collect
  `);
}

async function run([server, collectGarbage]) {
  const { request, cancel, advance } = server;
  let before = performance.now();
  for (let slice = 1; ; slice += 1) {
    await new Promise((resolve) => { setTimeout(resolve, before + SLICE_MS - performance.now()); });
    for (const message of messages.splice(0)) {
      if (message.request) request(...message.request);
      else if (message.cancel) cancel(message.cancel);
      else ({ isPaused } = message);
    }
    const now = performance.now();
    const replies = isPaused ? [] : JSON.parse(advance(Math.min(now - before, MAX_SLICE_MS) / 1000));
    before = now;
    if (replies.length) postMessage({ replies });
    if (!isPaused && slice % COLLECT_SLICES === 0) collectGarbage();
  }
}
