// Starts Python in a web worker, from the files in runtime/.

const FILES = {
  "pyodide.asm.mjs.gzip": "text/javascript",
  "pyodide.asm.wasm.gzip": "application/wasm",
  "python_stdlib.zip.gzip": "application/zip",
};
const RUNTIME = new URL("runtime/", import.meta.url).href;

const download = fetch;

/** Return Pyodide, with an archive such as "scenes.zip" on its path. Posts { loaded: share of the files }. */
export async function startPython(archive) {
  const files = Object.entries({ ...FILES, [`${archive}.xz`]: "application/x-xz" });
  let loaded = 0;
  const [script, wasm, library, packed] = await Promise.all(files.map(async (file) => {
    const content = await load(...file);
    postMessage({ loaded: ++loaded / (files.length + 1) }); // The last share is for the start.
    return content;
  }));
  const { loadPyodide } = await import(`${RUNTIME}pyodide.mjs`);
  // Pyodide has options for its other files, but fetches this one itself.
  self.fetch = async (url) => (String(url).endsWith(".wasm") ? new Response(wasm) : download(url));
  const pyodide = await loadPyodide({
    indexURL: RUNTIME,
    stdLibURL: URL.createObjectURL(library),
    createPyodideModule: (await import(URL.createObjectURL(script))).default,
    env: { PYTHONHASHSEED: "0" }, // A stored failure must repeat after a reload.
  });
  pyodide.FS.writeFile("/packed", new Uint8Array(await packed.arrayBuffer()));
  pyodide.runPython(`
    import lzma, pathlib, sys
    pathlib.Path("/${archive}").write_bytes(lzma.decompress(pathlib.Path("/packed").read_bytes()))
    sys.path.append("/${archive}")
  `);
  return pyodide;
}

async function load(name, type) {
  const response = await download(RUNTIME + name);
  if (!response.ok) throw new Error(`${response.url}: status ${response.status}`);
  const stream = name.endsWith(".gzip") ? response.body.pipeThrough(new DecompressionStream("gzip")) : response.body;
  return new Response(stream, { headers: { "Content-Type": type } }).blob();
}
