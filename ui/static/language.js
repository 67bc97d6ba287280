// The texts of the page in the reader's language, and numbers and times in its format.

import { local } from "./storage.js";
import en from "./texts/en.js";
import enCluster from "./texts/en.cluster.js";
import enFlow from "./texts/en.flow.js";
import ko from "./texts/ko.js";
import koCluster from "./texts/ko.cluster.js";
import koFlow from "./texts/ko.flow.js";

const TEXTS = { en: { ...en, ...enCluster, ...enFlow }, ko: { ...ko, ...koCluster, ...koFlow } };
const KEY = "minikafka.language";
const UNITS = ["B", "kB", "MB", "GB", "TB"];
const SPANS = [["days", 86_400], ["hours", 3600], ["minutes", 60]];

/** The formatters by language and digits, because it takes much longer to create one than to use it. */
const formatters = new Map();

let language = local.get(KEY) ?? (navigator.language.startsWith("ko") ? "ko" : "en");

/** Return a text; `values` are the arguments of texts with values. */
export function t(name, ...values) {
  const text = TEXTS[language][name];
  return typeof text === "function" ? text(...values) : text;
}

/** Add the texts of another page: { en: {…}, ko: {…} }. */
export function addTexts(more) {
  for (const name in TEXTS) Object.assign(TEXTS[name], more[name]);
}

/** Return "en" or "ko". */
export function currentLanguage() {
  return language;
}

/** Change the language, and remember it. */
export function chooseLanguage(name) {
  language = name;
  local.set(KEY, name);
}

/** Format an integer with separators; "–" if it is unknown. */
export function number(value) {
  return value === null || value === undefined ? "–" : format(value, 0);
}

/** Format a size with a decimal unit. */
export function size(bytes) {
  if (bytes === null || bytes === undefined) return "–";
  const power = Math.min(Math.floor(Math.log10(Math.max(bytes, 1)) / 3), UNITS.length - 1);
  const value = bytes / 1000 ** power;
  const digits = power && value < 100 ? 1 : 0;
  return `${format(value, digits)} ${UNITS[power]}`;
}

/** Format a duration in the largest unit of which it has at least two. */
export function duration(ms) {
  if (ms === null || ms === undefined) return "–";
  const [unit, seconds] = SPANS.find(([, each]) => ms >= 2000 * each) ?? ["seconds", 1];
  return t(`span.${unit}`, number(ms / 1000 / seconds));
}

function format(value, maximumFractionDigits) {
  const key = `${language} ${maximumFractionDigits}`;
  if (!formatters.has(key)) formatters.set(key, new Intl.NumberFormat(language, { maximumFractionDigits }));
  return formatters.get(key).format(value);
}

/** Format a time of day with milliseconds; the date too if it is not today. */
export function time(ms) {
  if (ms === null || ms === undefined) return "–";
  const date = new Date(ms);
  const clock = `${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`;
  const text = `${clock}.${String(date.getMilliseconds()).padStart(3, "0")}`;
  return date.toDateString() === new Date().toDateString() ? text : `${day(date)} ${text}`;
}

function day(date) {
  return `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`;
}

function two(value) {
  return String(value).padStart(2, "0");
}
