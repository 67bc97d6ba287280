// Records as a list: one line for each, and everything else on demand.

import { h } from "../dom.js";
import { number, size, t, time } from "../language.js";

const PREVIEW_CHARACTERS = 200;
const LINE_BYTES = 16;
/** Binary formats such as Protocol Buffers are often valid UTF-8, but have other control characters than text. */
const CONTROL = /[\x00-\x08\x0b\x0c\x0e-\x1a\x1c-\x1f\x7f]/;
/** A shorter text would be in the hex dump or the Base64 of most binary records. */
const HEX_SEARCH = /^\s*[\da-f]{2}(\s+[\da-f]{2})+\s*$/;
const MIN_BASE64_SEARCH = 8;

/** The texts of each content by the name of their form: a hex dump takes long to make. */
const texts = new WeakMap();

/** The list of a topic, which remembers the open records and their chosen forms. */
export class RecordList {
  #redraw;
  #resender;
  /** For each open record, the chosen forms by the name of the content. */
  #open = new Map();

  constructor(redraw, resender) {
    this.#redraw = redraw;
    this.#resender = resender;
  }

  render(rows, isBusy) {
    // If one record has a key or an error, all get this column, so that they match the headings.
    const columns = { key: rows.some((row) => row.key), error: rows.some((row) => row.dead_letter) };
    const hasDates = rows.some((row) => time(row.timestamp).includes(" "));
    return h("div", { class: `record-list${hasDates ? " with-dates" : ""}` },
      rows.length > 0 && headings(columns),
      h("ul", { key: "rows", class: "records", "aria-busy": String(isBusy) }, rows.map((row) => this.#item(row, columns))));
  }

  #item(row, columns) {
    const key = `${row.partition}:${row.offset}`;
    const forms = this.#open.get(key);
    const letter = row.dead_letter;
    const ontoggle = ({ target }) => {
      if (target.open) this.#open.set(key, forms ?? {});
      else this.#open.delete(key);
      this.#redraw();
    };
    return h("li", { key, class: row.transaction }, h("details", { open: Boolean(forms), ontoggle },
      h("summary", null,
        h("span", { class: "place" }, `${row.partition} : ${number(row.offset)}`),
        h("time", { class: "time quiet minor" }, time(row.timestamp)),
        columns.key && h("b", { class: "key" }, row.key && preview(row.key)),
        columns.error && h("span", { class: letter ? "failure" : "failure minor" }, letter?.error),
        h("span", { class: `${row.value ? "value" : "quiet"}${letter ? " minor" : ""}` },
          row.value ? preview(row.value) : t(letter ? "noCopy" : "tombstone")),
        row.is_cut && h("small", { class: "quiet" }, t("recordIsCut")),
        row.transaction && h("span", { class: "badge behind" }, t(`transaction.${row.transaction}`)),
        letter?.is_resent && h("span", { class: "badge" }, t("wasResent")),
        letter?.is_cancelled && h("span", { class: "badge" }, t("wasCancelled"))),
      forms && row.transaction && h("p", { class: "quiet" }, t(`transactionMeaning.${row.transaction}`)),
      forms && letter && !letter.is_resent && !letter.is_cancelled && !row.transaction && h("p", null, this.#resender.button(row)),
      forms && this.#fields(row, forms)));
  }

  #fields(row, forms) {
    const field = (term, name, content) => [
      h("dt", null, term), h("dd", null, content ? this.#content(content, name, forms) : "–"),
    ];
    return h("dl", { key: "fields", class: "record" },
      row.key && field(t("key"), "key", row.key),
      row.value && field(t("value"), "value", row.value),
      row.headers.map(([name, value], index) => field(name, index, value)),
      row.more_headers > 0
        && [h("dt", null, "…"), h("dd", { class: "quiet" }, t("moreHeaders", row.more_headers))],
      h("dt", null, t("time")), h("dd", null, time(row.timestamp)),
      h("dt", null, t("size")), h("dd", null, size(row.size_bytes)));
  }

  #content(content, name, forms) {
    if (!texts.has(content)) texts.set(content, textsOf(content));
    const choices = Object.keys(texts.get(content));
    const form = choices.includes(forms[name]) ? forms[name] : choices[0];
    const choose = (choice) => () => {
      forms[name] = choice;
      this.#redraw();
    };
    return [
      h("pre", { tabindex: 0, class: form === "hex" && "hex" }, texts.get(content)[form]),
      choices.length > 1 && h("div", { class: "forms" }, choices.map((choice) => (
        h("button", { class: "plain", "aria-pressed": String(choice === form), onclick: choose(choice) }, choice)
      ))),
      content.size_bytes && h("small", { class: "quiet" }, t("cut", size(content.size_bytes))),
    ];
  }
}

function headings(columns) {
  return h("div", { key: "headings", class: "headings" },
    h("span", { class: "place" }, `${t("partition")} : ${t("offset")}`),
    h("span", { class: "time minor" }, t("time")),
    columns.key && h("span", { class: "key" }, t("key")),
    columns.error && h("span", { class: "failure" }, t("errorHeading")),
    h("span", { class: columns.error ? "value minor" : "value" }, t("value")));
}

/** Return whether the key, the value or a header of a record has a text, which is in lower case; as ui/content.py does. */
export function contains(row, text) {
  const contents = [row.key, row.value, ...row.headers.flatMap(([name, value]) => [{ text: name }, value])];
  const inOneLine = (each) => each.trim().replace(/\s+/g, " ").toLowerCase();
  const formsOf = (content) => [
    new TextDecoder().decode(bytesOf(content)), content.json, content.decoded,
    HEX_SEARCH.test(text) && CONTROL.test(content.text ?? "\0") && hex(bytesOf(content)), text.length >= MIN_BASE64_SEARCH && content.base64,
  ];
  return contents.filter(Boolean).flatMap(formsOf).some((form) => form && inOneLine(form).includes(inOneLine(text)));
}

/** Return the forms in which a content can be shown, the most readable one first. */
function textsOf(content) {
  const { text, json, base64, decoded } = content;
  if (decoded !== undefined) return { JSON: decoded, hex: hexDump(bytesOf(content)) };
  if (base64 !== undefined) return { ...(json && { msgpack: json }), hex: hexDump(bytesOf(content)), base64 };
  return CONTROL.test(text) ? { hex: hexDump(bytesOf(content)), "UTF-8": text } : { "UTF-8": json ?? text };
}

/** Return the start of a content in one line. */
function preview(content) {
  if (content.decoded !== undefined) return content.decoded.replace(/\s+/g, " ").slice(0, PREVIEW_CHARACTERS);
  // The formatted JSON has the letters that `json.dumps` writes as escapes.
  const text = ((content.text?.includes("\\u") && content.json) || (content.text ?? content.json))?.slice(0, 2 * PREVIEW_CHARACTERS);
  if (text !== undefined && !CONTROL.test(text)) return text.replace(/\s+/g, " ").slice(0, PREVIEW_CHARACTERS);
  return hex(bytesOf({ text, base64: content.base64?.slice(0, PREVIEW_CHARACTERS) })).slice(0, PREVIEW_CHARACTERS);
}

function bytesOf({ text, base64 }) {
  if (base64 === undefined) return new TextEncoder().encode(text);
  return Uint8Array.from(atob(base64), (each) => each.charCodeAt(0));
}

function hex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** Return lines with the position, 16 bytes and their ASCII characters, as `hexdump -C` does. */
function hexDump(bytes) {
  const lines = [];
  for (let begin = 0; begin < bytes.length; begin += LINE_BYTES) {
    const line = bytes.subarray(begin, begin + LINE_BYTES);
    const halves = [line.subarray(0, 8), line.subarray(8)].map((half) => hex(half).padEnd(23));
    const characters = String.fromCharCode(...line).replace(/[^ -~]/g, ".");
    lines.push(`${begin.toString(16).padStart(8, "0")}  ${halves.join("  ")}  |${characters}|`);
  }
  return lines.join("\n");
}
