// Runs pack.py in Pyodide: node pack.mjs RUNTIME FOLDER
//
// It reads FOLDER/sources.zip, and writes scenes.zip and python_stdlib.zip beside it.

import { readFileSync, writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

const [runtime, folder] = process.argv.slice(2);
const { loadPyodide } = await import(pathToFileURL(`${runtime}/pyodide.mjs`));
const pyodide = await loadPyodide();
pyodide.FS.writeFile("/scenes.zip", readFileSync(`${folder}/sources.zip`));
try {
  pyodide.runPython(`
    import sys
    library = next(each for each in sys.path if each.endswith(".zip"))
    sys.path.append("/scenes.zip")
    from minikafka.docs.website.scenes.pack import compile_archive, try_scenes
    try_scenes()
    compile_archive("/scenes.zip", "/tmp/scenes.zip")
    compile_archive(library, "/tmp/python_stdlib.zip")
  `);
} catch (error) {
  console.error(error.message); // Node.js would print the whole minified runtime.
  process.exit(1);
}
for (const name of ["scenes.zip", "python_stdlib.zip"]) {
  writeFileSync(`${folder}/${name}`, pyodide.FS.readFile(`/tmp/${name}`));
}
