// Parts that several views use: tables, states and errors.

import { path, server } from "./api.js";
import { h } from "./dom.js";
import { currentLanguage, number, t } from "./language.js";
import { translate } from "./translation.js";

const PAGE_ROWS = 25;
const SIGNS = { ok: "●", warning: "▲", error: "✕" };
/** A dot before a digit is in a number or an IP address. */
const BETWEEN_WORDS = /(?<=[\p{L}\d][_/(])(?=[\p{L}\d])|(?<=[\p{L}\d]\.)(?=\p{L})/u;

/**
 * A text whose names may wrap after ".", "_", "/" and "(". A browser takes `shop.tasks.send_mail` for one
 * word, and would break it wherever the line ends.
 */
export function wrappable(text) {
  return h("span", null, text.split(BETWEEN_WORDS).map((part, index) => [index > 0 && h("wbr"), part]));
}

/** A link to the page of a topic, a group or a queue; `section` is "topics", "groups" or "queues". */
export function nameLink(section, name, text = name) {
  return h("a", { href: path`#/${section}/${name}` }, wrappable(text || '""'));
}

/** A state with a sign, so that it is readable without colour. */
export function state(kind, text) {
  return h("span", { class: `state ${kind}` }, h("span", { "aria-hidden": "true" }, SIGNS[kind]), text);
}

/** A sentence of the cluster, which stays English if there is no other. */
export function sentence(text) {
  const translated = translate(text);
  return h("span", { lang: translated === text ? "en" : null }, translated);
}

/**
 * What an error of a request means, in the reader's language. If the server's sentence is technical, or
 * has no translation, the `code` of the error selects another text, and the sentence is folded away.
 */
export function errorState({ message, code = "other", isChange }) {
  const translated = (text) => (translate(text) === text ? null : translate(text));
  const meaning = !translated(message) && (t(`error.${code}`, isChange) ?? translated(code) ?? translated("UNKNOWN_SERVER_ERROR"));
  return h("div", { class: "explained" },
    state("error", meaning || sentence(message)),
    meaning && h("details", null, h("summary", null, t("errorDetails")), h("p", { lang: "en" }, message)));
}

/** Stands for content that has not arrived, unless the page already says why. */
export function loading(app) {
  return !app.error && h("p", { class: "quiet" }, t("loading"));
}

/** A link to a chapter of the tutorials in the reader's language. */
export function chapterLink(chapter) {
  return h("a", { href: server.chapterUrl(chapter, currentLanguage()) }, t("chapter", chapter));
}

/** A list of terms with their values, from pairs. */
export function facts(...pairs) {
  return h("dl", { class: "facts" }, pairs.map(([term, value]) => (
    h("div", null, h("dt", null, term), h("dd", null, value))
  )));
}

/**
 * A table that shows 25 rows at a time, with a search field if it has more.
 *
 * A column is { title, cell(row), value(row), isNumber, isMinor, kind }; `title` is the name of a text in
 * `texts`. Columns with a `value` can be sorted; a narrow screen leaves out minor ones. `kind` has the
 * CSS classes that give a column its width. `onChange` redraws the view.
 */
export class Table {
  #columns;
  #onChange;
  #order = null;
  #isDescending = false;
  #page = 0;
  #text = "";
  #textOf;

  constructor(columns, onChange, textOf = null) {
    this.#columns = columns;
    this.#onChange = onChange;
    this.#textOf = textOf;
  }

  /** Return the elements of the table; `keyOf` identifies a row. */
  render(rows, keyOf) {
    const found = this.#sort(this.#search(rows));
    const pages = Math.max(Math.ceil(found.length / PAGE_ROWS), 1);
    this.#page = Math.min(this.#page, pages - 1);
    const begin = this.#page * PAGE_ROWS;
    const shown = found.slice(begin, begin + PAGE_ROWS);
    return h("div", { class: "table" },
      h("div", { class: "bar" },
        this.#textOf && (rows.length > 8 || this.#text !== "") && this.#searchField(),
        pages > 1 && this.#pager(begin, shown.length, found.length, pages)),
      h("div", { class: "scroll" },
        h("table", null,
          h("thead", null, h("tr", { "data-label": t("sortBy") }, this.#columns.map((column) => this.#heading(column)))),
          h("tbody", null, shown.map((row) => (
            h("tr", { key: keyOf(row) }, this.#columns.map((column) => (
              h("td", { class: classOf(column), "data-label": t(column.title) }, column.cell(row))
            )))
          ))))),
      !found.length && h("p", { class: "quiet" }, t(rows.length ? "nothingFound" : "nothingYet")));
  }

  #search(rows) {
    const text = this.#text.toLowerCase();
    return text ? rows.filter((row) => this.#textOf(row).toLowerCase().includes(text)) : [...rows];
  }

  #sort(rows) {
    if (!this.#order) return rows;
    const { value } = this.#order;
    const sign = this.#isDescending ? -1 : 1;
    return rows.sort((a, b) => sign * compare(value(a), value(b)));
  }

  #heading(column) {
    const isOrder = this.#order === column;
    const direction = this.#isDescending ? "descending" : "ascending";
    return h("th", { class: classOf(column), scope: "col", "aria-sort": isOrder ? direction : null },
      column.value
        ? h("button", { class: "plain", onclick: () => this.#orderBy(column) }, t(column.title),
          h("span", { "aria-hidden": "true" }, isOrder ? (this.#isDescending ? " ↓" : " ↑") : ""))
        : t(column.title));
  }

  #orderBy(column) {
    this.#isDescending = this.#order === column ? !this.#isDescending : Boolean(column.isNumber);
    this.#order = column;
    this.#onChange();
  }

  #searchField() {
    return h("input", {
      type: "search",
      value: this.#text, // A table that had no rows for a while gets a new field.
      placeholder: t("search"),
      "aria-label": t("search"),
      oninput: (event) => {
        this.#text = event.target.value;
        this.#page = 0;
        this.#onChange();
      },
    });
  }

  #pager(begin, count, total, pages) {
    return h("nav", { class: "pager", "aria-label": t("pages") },
      h("button", { disabled: this.#page === 0, onclick: () => this.#turn(-1) }, t("previous")),
      h("span", null, t("range", number(begin + 1), number(begin + count), number(total))),
      h("button", { disabled: this.#page === pages - 1, onclick: () => this.#turn(1) }, t("next")));
  }

  #turn(step) {
    this.#page += step;
    this.#onChange();
  }
}

/** A column with the number in a field of the row; `options` replace parts of it. */
export function numberColumn(title, field, options = {}) {
  return {
    title,
    isNumber: true,
    value: (row) => row[field],
    cell: (row) => number(row[field]),
    ...options,
  };
}

function classOf(column) {
  return [column.isNumber && "number", column.isMinor && "minor", column.kind].filter(Boolean).join(" ") || null;
}

function compare(a, b) {
  return typeof a === "string" ? a.localeCompare(b) : (a ?? -1) - (b ?? -1);
}

/** A check box with its label; `onChange` gets whether it is checked. */
export function checkbox(text, onChange) {
  return h("label", { class: "check" },
    h("input", { type: "checkbox", onchange: ({ target }) => onChange(target.checked) }), text);
}

/** A drop-down list of [value, text] pairs. */
export function select(attributes, options, value) {
  return h("select", attributes, options.map(([each, text]) => (
    h("option", { value: each, selected: String(each) === String(value) }, text)
  )));
}
