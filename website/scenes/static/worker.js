// The web worker: it loads Python, and lets the time of ../server.py pass like the real one.
//
//   from the page   { request: [id, method, url, body] }, { cancel: id }, { isPaused }
//   to the page     { loaded: share of the files }, { replies }, { failure }

const SLICE_MS = 40;
/** After a longer pause, or on a slow computer, the cluster does not catch up. */
const MAX_SLICE_MS = 200;
/** Closed connections have large buffers in few objects, which Python would collect much too late. */
const COLLECT_SLICES = 50;
const FILES = {
  "pyodide.asm.mjs.gzip": "text/javascript",
  "pyodide.asm.wasm.gzip": "application/wasm",
  "python_stdlib.zip.gzip": "application/zip",
  "scenes.zip.xz": "application/x-xz",
};
const RUNTIME = new URL("runtime/", import.meta.url).href;

const download = fetch;
const messages = [];
let isPaused = false;
let loaded = 0;

onmessage = ({ data }) => messages.push(data);
start().then(run).catch((error) => postMessage({ failure: String(error) }));

/** Return the `Server`, and Python's garbage collector, which skips what the imports have created. */
async function start() {
  const [script, wasm, library, scenes] = await Promise.all(Object.entries(FILES).map(load));
  const { loadPyodide } = await import(`${RUNTIME}pyodide.mjs`);
  // Pyodide has options for its other files, but fetches this one itself.
  self.fetch = async (url) => (String(url).endsWith(".wasm") ? new Response(wasm) : download(url));
  const pyodide = await loadPyodide({
    indexURL: RUNTIME,
    stdLibURL: URL.createObjectURL(library),
    createPyodideModule: (await import(URL.createObjectURL(script))).default,
  });
  pyodide.FS.writeFile("/scenes.zip.xz", new Uint8Array(await scenes.arrayBuffer()));
  return pyodide.runPython(`
    import gc, lzma, pathlib, sys
    pathlib.Path("/scenes.zip").write_bytes(lzma.decompress(pathlib.Path("/scenes.zip.xz").read_bytes()))
    sys.path.append("/scenes.zip")
    import minikafka.website.scenes.stand_ins
    from minikafka.website.scenes.server import Server
    gc.freeze()
    Server(), gc.collect
  `);
}

async function load([name, type]) {
  const response = await download(RUNTIME + name);
  if (!response.ok) throw new Error(`${response.url}: status ${response.status}`);
  const stream = name.endsWith(".gzip") ? response.body.pipeThrough(new DecompressionStream("gzip")) : response.body;
  const content = await new Response(stream, { headers: { "Content-Type": type } }).blob();
  // The last share is for the start of the cluster.
  postMessage({ loaded: ++loaded / (Object.keys(FILES).length + 1) });
  return content;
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
