// The web worker in the place of the web UI's server: `fetch` and `EventSource` as messages.

/** A web worker with a cluster. */
export class Connection {
  #worker = new Worker(new URL("worker.js", import.meta.url), { type: "module" });
  /** The functions that wait for replies, by the id of the request. */
  #receivers = new Map();
  #count = 0;

  /** `onLoad` gets the share of the start that is done, and `onFailure` why the cluster has ended. */
  constructor(onLoad, onFailure) {
    const fail = (reason) => {
      this.#worker.terminate();
      onFailure(reason);
    };
    this.#worker.onerror = ({ message }) => fail(message ?? "worker.js");
    this.#worker.onmessage = ({ data: { loaded, failure, replies = [] } }) => {
      if (loaded) onLoad(loaded);
      if (failure) fail(failure);
      for (const reply of replies) {
        this.#receivers.get(reply.id)?.(reply);
        if (reply.status) this.#receivers.delete(reply.id);
      }
    };
  }

  /** Stop the time of the cluster, or let it pass again. */
  pause(isPaused) {
    this.#worker.postMessage({ isPaused });
  }

  fetch = (path, { method, body }) => new Promise((resolve) => {
    this.#send(method, path, body, ({ status, text }) => resolve(new Response(text, { status })));
  });

  openStream = (url) => {
    const source = new EventTarget();
    let isOpen = false;
    const id = this.#send("GET", url.pathname, undefined, ({ event, text }) => {
      if (!event) return source.onerror();
      if (!isOpen) source.onopen();
      isOpen = true;
      return source.dispatchEvent(new MessageEvent(event, { data: text }));
    });
    source.close = () => {
      this.#receivers.delete(id);
      this.#worker.postMessage({ cancel: id });
    };
    return source;
  };

  #send(method, path, body, receive) {
    const id = ++this.#count;
    this.#receivers.set(id, receive);
    this.#worker.postMessage({ request: [id, method, path, body ?? "{}"] });
    return id;
  }
}
