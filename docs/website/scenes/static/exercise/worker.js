// The web worker that runs the checker, see ../../exercise.py.
//
//   from the page   [chapter, source, last failure, language]
//   to the page     { loaded }, { searched }, { claim }, { story }, { isDone }, { failure }

import { startPython } from "../python.js";

const started = startPython("checker.zip").then((python) => python.pyimport("minikafka.docs.website.scenes.exercise"));

onmessage = async ({ data }) => {
  try {
    const { check } = await started;
    postMessage({ searched: 0 });
    for (const event of check(...data)) postMessage(JSON.parse(event));
    postMessage({ isDone: true });
  } catch (error) {
    postMessage({ failure: String(error).trim().split("\n").at(-1) });
  }
};
