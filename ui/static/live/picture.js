// Draws a partition: a row for the producers, one for each replica, and one for the consumers.
//
//   producers   [12 ✓][13 …]
//   node 1      [12  ][13  ]     the leader
//   node 2      [12  ]     |
//   consumers   [12  ]     | high watermark
//
// A box is one record. It appears in the row that it comes from, and moves to its own. A dot marks
// the records that the reader has written, ✕ those that the leader lacks, and ✓ those whose response is known.

import { h, svg } from "../dom.js";
import { number, t } from "../language.js";
import { state as sign } from "../parts.js";
import { divergence, isReplaced, knownWrites, storedOn } from "./records.js";
import { hasOffsets } from "./steps.js";

const MAX_DIGITS = 6;

/** Sizes in rem. */
const NARROW = 44;
const BOX = { width: 3.1, gap: 0.4, height: 2.1 };
const WIDE_ROW = { height: 3.4, top: 0.65, left: 9.5, halfCaption: 15.5 };
const NARROW_ROW = { height: 5.8, top: 2.95, left: 0.5, halfCaption: 5 };
const CONTROLS = 8.5;
const CAPTION = 1.6;

/**
 * The sizes of a picture in pixels, which follow the size of the text. `hasControls` leaves room for
 * buttons beside the names of the nodes.
 */
export class Layout {
  constructor(width, rem, hasControls) {
    const [isNarrow, pixels] = [width < NARROW * rem, (size) => Math.round(size * rem)];
    const row = isNarrow ? NARROW_ROW : WIDE_ROW;
    this.width = width;
    this.isNarrow = isNarrow;
    this.rowHeight = pixels(row.height);
    this.top = pixels(row.top);
    this.left = pixels(row.left + (hasControls && !isNarrow ? CONTROLS : 0));
    this.boxWidth = pixels(BOX.width);
    this.boxHeight = pixels(BOX.height);
    this.gap = pixels(BOX.gap);
    this.caption = pixels(CAPTION);
    this.halfCaption = pixels(row.halfCaption);
    /** How many boxes fit into a row. */
    this.columns = Math.max(Math.floor((width - this.left) / (this.boxWidth + this.gap)), 3);
  }
}

/** Return the picture of a state. */
export function picture(state, layout, controls) {
  const { width, columns, rowHeight } = layout;
  const end = Math.max(...Object.values(state.ends), state.watermark);
  const first = Math.max(end - columns + 1, state.start ?? 0);
  const x = (offset) => layout.left + (offset - first) * (layout.boxWidth + layout.gap);
  const rows = rowsOf(state);
  const bottom = rows.length * rowHeight;
  const height = bottom + layout.caption;
  const classes = `picture ${layout.isNarrow ? "narrow" : ""}`;
  return h("div", { key: "picture", class: classes, style: { height: `${height}px` } },
    svg("svg", { width, height, role: "img", "aria-label": summary(state) },
      rows.map((each, index) => each.node !== undefined && svg("rect", {
        key: `band-${each.key}`,
        class: `band ${each.isLeader ? "leads" : ""} ${state.lacksMajority ? "stalled" : ""}`,
        x: 0.5,
        y: index * rowHeight + 2.5,
        width: width - 1,
        height: rowHeight - 5,
        rx: 8,
      })),
      rows.map((each, index) => svg("g", { key: each.key, "data-row": each.key },
        remark(each, first, state, layout, index * rowHeight + layout.top),
        svg("g", { key: "boxes", class: each.isDown ? "down" : null }, boxesOf(each, first, columns, state).map((box) => (
          drawBox(box, layout, { x: x(box.offset), y: index * rowHeight + layout.top, from: (each.source - index) * rowHeight })
        ))))),
      // Until a leader has reported its offsets, the high watermark is unknown.
      // The line stays left of the boxes if it is further behind.
      hasOffsets(state)
        && watermark(x(Math.max(state.watermark, first)) - layout.gap / 2, state.watermark, bottom, layout)),
    rows.map((each, index) => h("div", {
      key: each.key,
      class: "row",
      style: { top: `${index * rowHeight}px`, height: `${rowHeight}px` },
    }, label(each, state), each.node !== undefined && controls(each.node))));
}

/** The rows; `source` is the index of the row that records come from, and `end` is undefined if it is unknown. */
function rowsOf(state) {
  const { leader, replicas, ends, flushed, delivered, confirmed = {}, abandoned = 0, watermark: committed } = state;
  const leaderRow = replicas.indexOf(leader) + 1;
  const end = ends[leader] ?? committed;
  return [
    { key: "producers", end: Math.max(end, abandoned), done: delivered, source: 0 },
    ...replicas.map((node, index) => ({
      key: `node-${node}`,
      node,
      end: ends[node],
      done: node === leader ? flushed : confirmed[node] ?? ends[node],
      isLeader: node === leader && !state.down.includes(node),
      isDown: state.down.includes(node),
      source: node === leader ? 0 : leaderRow || index + 1,
    })),
    { key: "consumers", end: delivered, done: delivered, source: leaderRow || replicas.length + 1 },
  ];
}

/** Name the records that have no boxes, where the reader would miss them. */
function remark({ key, node, end, done }, first, { start = 0 }, { left, gap, boxHeight, isNarrow }, y) {
  const text = (top, content) => svg("text", { key: "remark", class: "remark", x: left, y: top }, content);
  // On a narrow screen, the name of the row is above the boxes.
  if (key === "producers") {
    return first > 0 && !isNarrow && text(y - gap, first > start ? t("earlier", start) : t("deletedBefore", start));
  }
  if (node === undefined) return null;
  if (end === undefined) return text(y + boxHeight * 0.65, t("unknownRecords"));
  return end > 0 && end <= first && end !== start
    && text(y + boxHeight * 0.65, done < end ? t("unknownRecords") : t("hasRecords", end));
}

function boxesOf({ key, node, end = 0, done }, first, columns, state) {
  const { ends, leader, flushed, watermark: committed, records = [] } = state;
  const range = { from: first, to: Math.min(end, first + columns) };
  const writes = knownWrites(state);
  const stored = storedOn(state, writes, range, node);
  const foreignFrom = key === "producers" ? ends[leader] : key === "consumers" ? Infinity : divergence(state, node);
  return Array.from({ length: Math.max(range.to - first, 0) }, (_, index) => {
    const offset = first + index;
    const isAbandoned = offset >= foreignFrom;
    const record = key === "producers" && isAbandoned
      ? writes.find((each) => each.offset === offset && isReplaced(each, state))
      : stored.find((each) => each.offset === offset);
    return {
      key: `${key}-${offset}`,
      offset,
      isDone: offset < done || (key === "producers" && offset < flushed && record?.isEarly),
      isCommitted: offset < committed && !isAbandoned,
      isAbandoned,
      isKnown: Boolean(record),
      isOwn: records.includes(record),
      row: key,
    };
  });
}

function drawBox({ key, offset, isDone, isCommitted, isAbandoned, isKnown, isOwn, row }, { boxWidth, boxHeight }, { x, y, from }) {
  const classes = ["box", isDone ? "done" : "pending", isCommitted && "committed", isAbandoned && "abandoned"];
  const mark = isAbandoned ? "✕" : row === "producers" && (isDone ? isKnown && "✓" : "…");
  const text = mark ? withSign(offset, mark) : shorten(offset);
  return svg("g", { key, class: "place", style: { transform: `translate(${x}px, ${y}px)` } },
    svg("g", {
      class: classes.filter(Boolean).join(" "),
      style: { "--from": `${from}px` },
      onanimationend: endAnimation,
    },
      svg("rect", { width: boxWidth, height: boxHeight, rx: 5 }),
      isOwn && svg("circle", { key: "own", class: "own", cx: boxWidth - 2, cy: 2, r: 5.5 }),
      svg("text", { x: boxWidth / 2, y: boxHeight / 2 }, text)));
}

/** Browsers may repeat finished animations when the page changes its size. */
function endAnimation(event) {
  event.currentTarget.style.animation = "none";
}

/** Keep the last digits of a long offset. */
function shorten(offset) {
  const text = String(offset);
  return text.length > MAX_DIGITS ? `…${text.slice(1 - MAX_DIGITS)}` : text;
}

/** Return an offset, if it is short, with a sign. */
function withSign(offset, sign) {
  return `${offset < 1000 ? `${offset} ` : ""}${sign}`;
}

/** The line from the first replica to the consumers, with a caption that stays inside the picture. */
function watermark(x, offset, bottom, { width, isNarrow, rowHeight, top, caption, halfCaption }) {
  const middle = Math.max(Math.min(x, width - halfCaption), halfCaption);
  // On a narrow screen, names and buttons are above the boxes of each row, and the line leaves them out.
  const from = rowHeight - 2 + (isNarrow ? top : 0);
  const text = t(isNarrow ? "watermark" : "watermarkMeaning", number(offset));
  return svg("g", { key: "watermark", class: "watermark" },
    svg("g", { style: { transform: `translateX(${x}px)` } },
      svg("line", { y1: from, y2: bottom, "stroke-dasharray": isNarrow && `${rowHeight - top} ${top}` }),
      svg("path", { d: `M-5 ${from - 6}h10l-5 7z` })),
    svg("text", {
      y: bottom + caption - 6, "text-anchor": "middle", style: { transform: `translateX(${middle}px)` },
    }, text));
}

function label({ key, node, isLeader, isDown }, { isr, leader, links, lacksMajority }) {
  if (node === undefined) {
    return h("div", { class: "label" }, h("strong", null, t(key)), h("small", null, t(`${key}Role`)));
  }
  const isCutOff = links.some((link) => link.includes(node) && link.includes(leader));
  const [kind, role] = isDown ? ["error", "stopped"]
    : isLeader ? [lacksMajority ? "warning" : "ok", "leader"]
    : !isr.includes(node) ? ["warning", "notInSync"]
    : isCutOff ? ["warning", "cutOff"]
    : ["ok", "inSync"];
  return h("div", { class: "label" }, h("strong", null, t("node", node)), sign(kind, t(role)));
}

/** The picture in one sentence, for screen readers. */
function summary(state) {
  const { leader, isr, down, watermark: committed } = state;
  return t("pictureSummary", down.includes(leader) ? null : leader, isr, number(hasOffsets(state) ? committed : null));
}
