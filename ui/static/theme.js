// Light and dark: the system's setting, until the reader chooses.

import { local } from "./storage.js";

const KEY = "minikafka.theme";
const system = matchMedia("(prefers-color-scheme: dark)");

apply(local.get(KEY));

/** Return "light" or "dark". */
export function currentTheme() {
  return document.documentElement.dataset.theme ?? (system.matches ? "dark" : "light");
}

/** Use a theme, and remember it if it differs from the system's. */
export function chooseTheme(name) {
  const isSystem = name === (system.matches ? "dark" : "light");
  local.set(KEY, isSystem ? null : name);
  apply(isSystem ? null : name);
}

function apply(name) {
  if (name) document.documentElement.dataset.theme = name;
  else delete document.documentElement.dataset.theme;
}
