// Requests to the server of this page. Their URLs are relative, because a proxy may serve the page below a path.

import { session } from "./storage.js";

/** Behind a proxy, the pages of several clusters share one storage. */
const TOKEN = `minikafka.token:${location.pathname}`;
const RECONNECT_MS = 1000;
/** Stands for the group "" in the address of a view. In any other name, this character is encoded. */
export const EMPTY_NAME = "$";

/** The way to the server, and the address of a chapter. A page without an HTTP server replaces them. */
export const server = {
  fetch: (path, options) => fetch(`.${path}`, options),
  openStream: (url) => new EventSource(`.${url.pathname}${url.search}`),
  chapterUrl: (chapter, language) => `tutorials/${chapter}?language=${language}`,
};

/** Keep the token that the URL carries, and remove it from the address bar. `&view=live` opens #/live. */
export function takeToken() {
  const { token, view } = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
  if (!token) return;
  session.set(TOKEN, token);
  history.replaceState(null, "", view ? `#/${view}` : location.pathname);
}

/** Return the JSON value at a path; throws an Error with the sentence of the server, and maybe its `code`. */
export async function get(path, signal) {
  return JSON.parse(await request("GET", path, undefined, signal));
}

/** The latest answers to `poll`, by path. */
const answers = new Map();

/** Return the JSON value at a path, which is the same object as before if nothing has changed. */
export async function poll(path) {
  const text = await request("GET", path);
  if (answers.get(path)?.text !== text) answers.set(path, { text, value: JSON.parse(text) });
  return answers.get(path).value;
}

/** A value that the page polls without waiting for it, because a silent node can delay it for seconds. */
export class Polled {
  /** The latest answer; it stays after an error. */
  value = null;
  error = null;
  #onChange;
  #pending = null;

  constructor(onChange) {
    this.#onChange = onChange;
  }

  /** Request the value, unless a request for this path is pending. The answer to an earlier path is dropped. */
  async update(path) {
    if (this.#pending?.path === path) return;
    const pending = { path };
    this.#pending = pending;
    const [value, error] = await poll(path).then((found) => [found, null], (reason) => [this.value, reason]);
    if (this.#pending !== pending) return;
    const previous = this.value;
    const isNew = value !== previous || error !== this.error;
    [this.value, this.error, this.#pending] = [value, error, null];
    if (isNew) this.#onChange(previous);
  }
}

/** Send a change with the token. */
export async function send(method, path, body) {
  try {
    return JSON.parse(await request(method, path, JSON.stringify(body ?? {})));
  } catch (error) {
    throw Object.assign(error, { isChange: !body?.dry_run });
  }
}

/** A browser would remove the names "." and ".." from a path. So these, and the empty name, become a parameter. */
function withSafeName(path) {
  const [, start, name, end, query] = path.match(/^(\/api\/(?:groups|queues|configs\/group)\/)(\.{0,2})(\/[^?]*)?(?:\?(.*))?$/) ?? [];
  return start ? `${start}-${end ?? ""}?group=${name}&${query ?? ""}` : path;
}

async function request(method, path, body, signal) {
  const headers = { "X-Minikafka-Token": session.get(TOKEN) ?? "" };
  // With the id, the server recognizes a change that the browser has sent again by itself.
  if (body) Object.assign(headers, { "Content-Type": "application/json", "X-Minikafka-Change": String(Math.random()) });
  let refusal;
  try {
    const response = await server.fetch(withSafeName(path), { method, headers, body, signal });
    const text = await response.text();
    if (response.ok) return text;
    refusal = JSON.parse(text); // The error page of a proxy is not JSON.
  } catch (error) {
    refusal = { error: error.message, code: "NO_SERVER" };
  }
  throw Object.assign(new Error(refusal.error), { code: refusal.code });
}

/**
 * Receive Server-Sent Events, whose names are the keys of `handlers`, until `close` of the returned
 * object is called. `findPath` returns the path for each connection, and `onChange` gets whether the
 * connection is open.
 *
 * The page disconnects while it is hidden, because a browser opens only 6 connections to a server.
 */
export function listen(findPath, handlers, onChange = () => {}) {
  let source = null;
  let timer = null;
  const close = () => {
    source?.close();
    clearTimeout(timer);
  };
  const open = () => {
    close();
    if (document.hidden) return;
    const url = new URL(withSafeName(findPath()), location.href);
    url.searchParams.set("token", session.get(TOKEN) ?? "");
    source = server.openStream(url);
    for (const [name, handler] of Object.entries(handlers)) {
      source.addEventListener(name, (event) => handler(JSON.parse(event.data)));
    }
    source.onopen = () => onChange(true);
    source.onerror = () => {
      // The browser itself does not reconnect after an error of the server.
      close();
      timer = setTimeout(open, RECONNECT_MS);
      onChange(false);
    };
  };
  document.addEventListener("visibilitychange", open);
  open();
  return {
    close() {
      document.removeEventListener("visibilitychange", open);
      close();
    },
  };
}

/** Return a path with encoded names: path`/api/topics/${name}`. */
export function path(texts, ...names) {
  const empty = texts[0].startsWith("#") ? EMPTY_NAME : "";
  return texts.reduce((start, text, index) => start + (encodeURIComponent(names[index - 1]) || empty) + text);
}
