// The live picture of one partition: records on their way, and what happens when a node fails.

import { act, actionButton } from "../actions.js";
import { get, listen, path, send } from "../api.js";
import { h, render } from "../dom.js";
import { t, time } from "../language.js";
import { Guide } from "../live/guide.js";
import { Ledger } from "../live/ledger.js";
import { Layout, picture } from "../live/picture.js";
import { Player } from "../live/player.js";
import { Readers } from "../live/readers.js";
import { tally } from "../live/records.js";
import { errorState, select, state as sign } from "../parts.js";
import { allLinks, canControl, countVoters, hasMajority, nodeActions } from "./nodes.js";

const SPEEDS = { slow: 2500, normal: 900, fast: 120 };
/** Steps that change more than the place of a record need more time to read. */
const LONG_STEPS = { stop: 2, elect: 3, abandon: 3, truncate: 2 };
const MIN_DELAY_MS = 5000;
const HISTORY_STEPS = 4;
/** The topics in the list of choices; the pages of all topics have a link to their picture. */
const MAX_CHOICES = 100;
const EXAMPLE = "live-example";

/** The player, the ledger and the guide of each partition, which stay when the reader leaves the view. */
const visited = new Map();

/** The picture at #/live[/TOPIC/PARTITION]. */
export class LiveView {
  #app;
  #topic;
  #partition;
  #topics = null;
  #player;
  #speed;
  #experiment;
  #hasLinks;
  #isPaused = false;
  #isSteady = false;
  #width = 0;
  #rem = 16;
  #source = null;
  #isOpen = false;
  #isDetailed = true;
  #error = null;
  #ledger;
  #guide;
  #readers = null;
  /** The last report of the partition. */
  #reported = null;
  #cluster = null;
  #returned = [];
  #isClosed = false;
  #timers = {};
  #resize;

  get title() {
    return t("live");
  }

  /**
   * `speed` is a key of SPEEDS, and `experiment` names the one that is open at first. `hasLinks` adds
   * the buttons for links, for a page without the overview.
   */
  constructor(app, [topic, partition = "0"], { speed = "slow", experiment, hasLinks = false } = {}) {
    this.#app = app;
    this.#speed = speed;
    this.#experiment = experiment;
    this.#hasLinks = hasLinks;
    this.#topic = topic;
    this.#partition = Number(partition);
    this.#resize = new ResizeObserver(() => this.#measure());
    this.#resize.observe(document.getElementById("main"));
    addEventListener("keydown", this.#onKey);
    if (topic) this.#watch();
  }

  close() {
    this.#isClosed = true;
    this.#source?.close();
    this.#resize.disconnect();
    removeEventListener("keydown", this.#onKey);
    Object.values(this.#timers).forEach(clearTimeout);
  }

  async load() {
    this.#readers?.update(); // Without waiting: a frozen coordinator must not delay the states of the nodes.
    if (this.#topics?.length) return; // Read the list only once: /api/topics also reads all sizes.
    const address = location.hash;
    const topics = await get("/api/topics");
    this.#topics = topics.filter((each) => !each.is_internal);
    const [first] = this.#topics.filter((each) => each.name === EXAMPLE).concat(this.#topics);
    const hasLeft = location.hash !== address;
    if (!this.#topic && first && !hasLeft) location.replace(path`#/live/${first.name}/0`);
  }

  render() {
    return [
      h("div", { class: "title" }, h("h1", null, t("live")), this.#topic && this.#choice()),
      !this.#topic && this.#topics?.length === 0 && this.#beginning(),
      ...this.renderLive(),
      !this.#error && h("p", { key: "lead", class: "lead" }, t("liveLead")),
    ];
  }

  /** Whether the first state of the partition has arrived. */
  get hasPicture() {
    return Boolean(this.#player?.current);
  }

  /** Return the picture with its guide and its groups. */
  renderLive() {
    this.#noticeNodes();
    const step = this.#player?.current;
    return [
      h("div", { role: "status" }, this.#error && errorState(this.#error)),
      step && h("div", { class: "live" },
        h("section", { class: "stage" }, this.#stage(step)),
        h("section", { class: "guide" }, this.#guide.render(step.state, this.#canKill))),
      step && this.#readers.render(),
    ];
  }

  /** Draw what a step changes; the rest of the page may have a thousand topics. */
  #drawStep() {
    const { current } = this.#player;
    const [stage, guide] = document.querySelectorAll(".live > section");
    if (!stage) return; // A scene shows its still picture until it knows the nodes.
    render(stage, this.#stage(current));
    render(guide, this.#guide.render(current.state, this.#canKill));
  }

  #choice() {
    const topics = this.#topics ?? [];
    const topic = topics.find(({ name }) => name === this.#topic);
    const names = new Set([this.#topic, ...topics.slice(0, MAX_CHOICES).map(({ name }) => name)]);
    const go = (name, partition) => { location.hash = path`#/live/${name}/${partition}`; };
    return h("div", { class: "bar" },
      h("label", null, t("topic"), select(
        { onchange: (event) => go(event.target.value, 0) },
        [...names].sort().map((name) => [name, name]), this.#topic,
      )),
      h("label", null, t("partition"), select(
        { onchange: (event) => go(this.#topic, event.target.value) },
        Array.from({ length: topic?.partitions ?? this.#partition + 1 }, (_, index) => [index, index]),
        this.#partition,
      )));
  }

  /** For a cluster without topics: create one. */
  #beginning() {
    const create = async () => {
      const replicas = Math.min(this.#app.cluster.nodes.length, 3);
      const topic = {
        name: EXAMPLE,
        partitions: 1,
        replication_factor: replicas,
        configs: { "min.insync.replicas": String(Math.min(replicas, 2)) },
      };
      await send("POST", "/api/topics", topic);
      return { goTo: path`#/live/${EXAMPLE}/0` };
    };
    return h("p", null, t("noTopics"), " ", this.#app.cluster?.can_write
      && actionButton(t("createExample"), create, { class: "main" }));
  }

  #stage(step) {
    const { state } = step;
    return [
      h("div", { class: "sentence", "data-step": step.number },
        h("p", { "aria-live": this.#speed === "fast" ? "off" : "polite" },
          this.#describe(step)),
        h("small", { class: "quiet" }, this.#remarks(step).join(" · ")),
        h("div", { role: "status" }, state.lacksMajority && sign("warning", t("lacksMajority")))),
      this.#controls(),
      this.#width > 0 && picture(state, new Layout(this.#width, this.#rem, this.#canKill), (node) => this.#nodeControls(node)),
      state.records.length > 0 && this.#counts(tally(state)),
      this.#hasLinks && allLinks(this.#app),
      !this.#isDetailed && h("p", { key: "notDetailed" }, sign("warning", t("notDetailed"))),
      h("ol", { class: "history", "aria-label": t("history") }, this.#history()),
    ];
  }

  get #canKill() {
    return canControl(this.#app.cluster);
  }

  /** What the reader should know about the step on screen, besides its sentence. */
  #remarks({ state }) {
    const delay = this.#player.delay;
    return [
      this.#isPaused && t("isPaused"),
      time(state.time),
      delay > MIN_DELAY_MS && t("delayed", Math.round(delay / 1000)),
      state.is_sampled && t("sampled"),
    ].filter(Boolean);
  }

  /** The previous steps: a click returns to one of them. */
  #history() {
    return this.#player.before(HISTORY_STEPS).map((step, index) => h("li", { key: step.number },
      h("button", { class: "plain", onclick: () => this.#move(() => this.#player.back(index + 1)) },
        this.#describe(step))));
  }

  /** Return the sentence of a step. */
  #describe({ kind, values }) {
    return t(`step.${kind}`, { canWrite: this.#app.cluster?.can_write ?? true, ...values });
  }

  /** What had happened to the records of this page at a step. */
  #counts({ acknowledged, waiting, failed, deleted, lost, found, checked }) {
    const others = Object.entries({ ledgerDeleted: deleted, ledgerWaiting: waiting, ledgerFailed: failed });
    const result = lost ? sign("error", t("ledgerLost", lost, acknowledged))
      : checked > 0 && sign("ok", found === acknowledged ? t("ledgerAll", found) : t("ledgerNone", checked));
    return h("div", { key: "ledger", class: "ledger" },
      h("p", null, h("i", { class: "own" }), t("ledger", acknowledged),
        others.map(([name, count]) => count > 0 && [" ", t(name, count)])),
      result && h("p", null, result),
      h("button", { key: "check", onclick: () => this.#ledger.look() }, t("checkRecords")));
  }

  #controls() {
    const { can_write: canWrite } = this.#app.cluster ?? {};
    return h("div", { class: "bar controls" },
      h("div", { class: "group", role: "group", "aria-label": t("playback") },
        h("button", { "aria-disabled": !this.#player.canGoBack && "true", onclick: () => this.#back() }, t("stepBack")),
        h("button", { onclick: () => this.#pause(!this.#isPaused) }, t(this.#isPaused ? "play" : "pauseView")),
        h("button", { onclick: () => this.#forward() }, t("stepForward")),
        select({
          "aria-label": t("speed"),
          onchange: (event) => {
            this.#speed = event.target.value;
            this.#play();
          },
        }, Object.keys(SPEEDS).map((name) => [name, t(`speed.${name}`)]), this.#speed)),
      canWrite && h("div", { class: "group end" },
        // It is never busy: the reader may write more records while one waits.
        h("button", { class: "main", onclick: () => act(() => this.#write()) }, t("writeRecord")),
        h("button", { "aria-pressed": String(this.#isSteady), onclick: () => act(() => this.#writeSteadily()) },
          t(this.#isSteady ? "stopWriting" : "writeSteadily"))));
  }

  #nodeControls(id) {
    const node = this.#app.cluster?.nodes.find((each) => each.id === id);
    return node && nodeActions(node, this.#app, () => this.#showNode(id));
  }

  #watch() {
    const name = path`/api/topics/${this.#topic}`;
    this.#readers = new Readers(this.#topic, this.#partition, this.#app.redraw);
    this.#recall();
    this.#source = listen(() => `${name}/partitions/${this.#partition}/live`, {
      state: (found) => this.#add(found),
    }, (isOpen) => {
      this.#isOpen = isOpen;
      if (isOpen) {
        [this.#isDetailed, this.#error] = [true, null];
        this.#app.redraw();
      } else this.#readOffsets();
    });
    this.#wait();
  }

  /**
   * Continue with the steps and the records of an earlier visit, if there was one. A topic that was
   * deleted and created again has another id, and begins without them.
   */
  #recall(topicId = null) {
    const name = path`/api/topics/${this.#topic}`;
    const key = `${name}/${this.#partition}`;
    let visit = visited.get(key);
    if (!visit || (visit.topicId && topicId && visit.topicId !== topicId)) {
      const ledger = new Ledger(name, this.#partition);
      visit = { player: new Player(), ledger, guide: new Guide(ledger, this.#app, this.#experiment) };
      visited.set(key, visit);
    }
    visit.topicId ??= topicId;
    ({ player: this.#player, ledger: this.#ledger, guide: this.#guide } = visit);
    this.#ledger.onChange = () => this.#isClosed || this.#update();
  }

  /** Apache Kafka does not report each step, but where the partition is. */
  async #readOffsets() {
    try {
      const { topic_id, partitions } = await get(path`/api/topics/${this.#topic}`);
      // The stream has returned meanwhile, and has newer states; or the reader has left the view.
      if (this.#isOpen || this.#isClosed) return;
      const found = partitions[this.#partition];
      if (!found) throw new Error(`topic '${this.#topic}' has no partition ${this.#partition}`);
      const { leader, leader_epoch: epoch, replicas, isr, start_offset: start, end_offset: end } = found;
      [this.#isDetailed, this.#error] = [false, null];
      if (end !== null || leader === null) {
        const ends = end === null ? {} : Object.fromEntries(isr.map((node) => [node, end]));
        this.#add({ topic_id, leader, epoch, replicas, isr, start, ends, flushed: end, watermark: end, time: Date.now() });
      }
      this.#app.redraw();
    } catch (error) {
      if (this.#isOpen) return;
      // The frame of the page reports that the server does not respond.
      this.#error = error.code === "NO_SERVER" ? null : error;
      this.#app.redraw();
    }
  }

  #add(found) {
    const [previous, player] = [this.#reported, this.#player];
    const [replicas, isr] = [found.replicas, found.isr].map((ids) => ids.toSorted((a, b) => a - b));
    this.#reported = { ...found, replicas, isr };
    this.#recall(found.topic_id);
    this.#update(found.time, previous?.isr);
    this.#ledger.notice(this.#player.latest);
    if (!previous || player !== this.#player) {
      this.#app.redraw();
      this.#measure();
    }
  }

  /** Give the player all that is known now: the partition, the nodes, and the records of this page. */
  #update(time = Date.now(), previousIsr = this.#reported?.isr) {
    if (!this.#reported) return;
    const { records, check } = this.#ledger;
    this.#player.add({ ...this.#reported, ...this.#nodes(previousIsr), records, check, time });
  }

  /** Show what has happened to nodes and links, even if the partition does not change. */
  #noticeNodes() {
    if (!this.#reported || this.#app.cluster === this.#cluster) return;
    const isNew = ([name, value]) => JSON.stringify(value) !== JSON.stringify(this.#player.latest[name]);
    if (Object.entries(this.#nodes(this.#reported.isr)).some(isNew)) this.#update();
  }

  #nodes(previousIsr) {
    const { cluster } = this.#app;
    return {
      down: this.#stopped(this.#reported.replicas, this.#reported.isr, previousIsr),
      links: cluster?.links ?? [],
      voters: countVoters(cluster),
      lacksMajority: Boolean(cluster) && !hasMajority(cluster),
    };
  }

  /** Return the replicas whose nodes do not run. */
  #stopped(replicas, isr, previousIsr) {
    this.#cluster = this.#app.cluster;
    const nodes = this.#cluster?.nodes ?? [];
    const stopped = replicas.filter((id) => nodes.some((node) => node.id === id && node.state !== "running"));
    // The answers about the nodes may be some seconds old, but a replica that joins the others runs.
    this.#returned = stopped.filter((id) => (
      isr.includes(id) && (this.#returned.includes(id) || !previousIsr.includes(id))
    ));
    return stopped.filter((id) => !this.#returned.includes(id));
  }

  /** Show the next step, and wait as long as the speed says. */
  #play() {
    if (this.#isPaused) return;
    try {
      this.#showNext();
    } finally {
      this.#wait(); // An error in one step must not end the picture.
    }
  }

  #showNext() {
    let isNew = this.#next(true);
    if (!isNew && this.#player.isAtEnd && this.#isSteady && !this.#ledger.isWaiting && !document.hidden) {
      this.#ledger.write().catch(() => {}); // A step shows the failure.
      isNew = this.#next();
    }
    // Before a leader has reported, the only step is replaced by each state.
    if (isNew || this.#player.current?.number === 0) this.#drawStep();
  }

  #wait() {
    clearTimeout(this.#timers.play);
    const factor = LONG_STEPS[this.#player.current?.kind] ?? 1;
    this.#timers.play = setTimeout(() => this.#play(), SPEEDS[this.#speed] * factor);
  }

  #back() {
    this.#move(() => this.#player.back());
  }

  #forward() {
    this.#move(() => this.#next());
  }

  /** Go to the next step; returns false if there is none yet. */
  #next(isPatient = false) {
    this.#player.combineRecords(this.#ledger.end);
    if (!this.#player.forward(isPatient)) return false;
    this.#guide.notice(this.#player.current);
    return true;
  }

  /** Pause, and show another step. */
  #move(change) {
    change();
    this.#pause(true);
  }

  /** Go to the step at which the reader has stopped or started a node. The steps after it are its results. */
  #showNode(id) {
    if (this.#isClosed) return; // A node takes a while to start.
    const isDown = this.#player.latest.down.includes(id);
    this.#player.toNewest();
    while (this.#player.current.state.down.includes(id) !== isDown && this.#next());
    this.#isPaused = false;
    this.#wait();
    this.#app.redraw();
  }

  /** Write a record, and show that at once unless the picture is behind. */
  #write() {
    const wasAtEnd = this.#player.isAtEnd;
    const written = this.#ledger.write();
    if (wasAtEnd && this.#next()) {
      this.#drawStep();
      this.#wait();
    }
    return written;
  }

  #pause(isPaused) {
    this.#isPaused = isPaused;
    this.#play();
    this.#app.redraw();
  }

  #onKey = ({ key, target, altKey, ctrlKey, metaKey }) => {
    if (!this.hasPicture || altKey || ctrlKey || metaKey || target.closest("select, input")) return;
    if (key === "ArrowLeft") this.#back();
    else if (key === "ArrowRight") this.#forward();
  };

  /** Write a record whenever all steps of the previous one were shown. */
  #writeSteadily() {
    this.#isSteady = !this.#isSteady;
  }

  /** Fit the picture into the page. */
  #measure() {
    const width = document.querySelector(".sentence")?.clientWidth ?? 0;
    if (width === this.#width) return;
    this.#width = width;
    this.#rem = parseFloat(getComputedStyle(document.documentElement).fontSize);
    this.#app.redraw();
  }
}
