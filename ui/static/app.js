// The view on screen, and its regular update.

import { enterView } from "./actions.js";
import { poll } from "./api.js";

const UPDATE_MS = 2000;

/**
 * What all views share: the latest answer of /api/cluster, and functions to redraw the page and to
 * read everything again after a change.
 *
 * A view has `render()`, which returns its elements, and may have `close()` and `load()`, which is
 * called every 2 s while the page is visible. The page is drawn again if `load()` returns another
 * value than before.
 */
export class App {
  cluster = null;
  view = null;
  /** The error of the last update, or null. */
  error = null;
  #content = null;
  #timer = null;

  constructor(redraw) {
    this.redraw = redraw;
    document.addEventListener("visibilitychange", () => document.hidden || this.reload());
  }

  /** Replace the view by the one that `createView` returns. */
  show(createView) {
    this.view?.close?.();
    enterView(this);
    this.error = null;
    this.view = createView();
    this.redraw();
    this.reload();
  }

  /** Read everything again, and draw the page even if nothing has changed. */
  reload = async () => {
    this.#content = null;
    await this.#update();
  };

  /** Read the state of the cluster and of the view, then wait for the next update. */
  async #update() {
    clearTimeout(this.#timer);
    const current = this.view;
    let problem = null;
    // Without an answer, the page keeps the previous one.
    const keep = (previous) => (reason) => {
      problem = reason;
      return previous;
    };
    const found = await Promise.all([
      poll("/api/cluster").catch(keep(this.cluster)),
      current.load?.().catch(keep(this.#content)),
    ]);
    if (current !== this.view) return;
    clearTimeout(this.#timer);
    if (!document.hidden) this.#timer = setTimeout(() => this.#update(), UPDATE_MS);
    const shown = [this.cluster, this.#content, this.error];
    found.push(problem);
    if (found.every((value, index) => value === shown[index])) return;
    [this.cluster, this.#content, this.error] = found;
    this.redraw();
  }
}
